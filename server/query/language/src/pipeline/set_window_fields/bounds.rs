//! The `window` option of a window function: document-based or range-based bounds.

use crate::Constants;
use crate::document::render;
use crate::expression::{Expression, TimeUnit, show};
use crate::sort::SortPattern;
use quire_bson::{Number, RawValue};
use quire_errors::{CommandError, Result};
use std::cmp::Ordering;
use std::sync::Arc;

#[derive(Clone, Copy, Debug)]
pub(super) enum WindowEdge {
    Unbounded,
    Current,
    /// An offset from the current document; negative means preceding.
    At(Number),
}

/// The inclusive bounds of a window.
#[derive(Clone, Debug)]
pub(super) enum WindowBounds {
    /// Bounds by document position.
    Documents([WindowEdge; 2]),
    /// Bounds by the value of the `sortBy` field, with a time unit for dates.
    Range([WindowEdge; 2], Option<TimeUnit>),
}

impl WindowBounds {
    pub(super) const ALL: WindowBounds =
        WindowBounds::Documents([WindowEdge::Unbounded, WindowEdge::Unbounded]);
    pub(super) const UNTIL_CURRENT: WindowBounds =
        WindowBounds::Documents([WindowEdge::Unbounded, WindowEdge::Current]);

    /// Returns a one-document window at the given offset.
    pub(super) fn only(by: i32) -> WindowBounds {
        WindowBounds::Documents([WindowEdge::At(Number::Int32(by)); 2])
    }

    /// Returns whether documents leave the window as it advances.
    pub(super) fn slides(&self) -> bool {
        let (WindowBounds::Documents([from, _]) | WindowBounds::Range([from, _], _)) = self;
        !matches!(from, WindowEdge::Unbounded)
    }

    /// Returns whether the window includes the current document.
    pub(super) fn has_current(&self) -> bool {
        let (WindowBounds::Documents(edges) | WindowBounds::Range(edges, _)) = self;
        let [from, to] = edges.map(|edge| match edge {
            WindowEdge::At(distance) => distance.compare(Number::Int32(0)),
            WindowEdge::Unbounded | WindowEdge::Current => Ordering::Equal,
        });
        from.is_le() && to.is_ge()
    }

    pub(super) fn is_all(&self) -> bool {
        matches!(self, WindowBounds::Documents([WindowEdge::Unbounded, WindowEdge::Unbounded]))
    }

    pub(super) fn parse(
        window: RawValue<'_>,
        sort: Option<&SortPattern>,
        constants: &Arc<Constants>,
    ) -> Result<WindowBounds> {
        let RawValue::Document(options) = window else {
            return reject("'window' field must be an object");
        };
        let [documents, range, unit] = ["documents", "range", "unit"].map(|name| options.get(name));
        let known = [documents, range, unit].iter().flatten().count();
        match (documents, range, unit) {
            (Some(_), Some(_), _) => {
                reject("Window bounds can specify either 'documents' or 'range', not both.")
            }
            (_, None, Some(_)) => {
                reject("Window bounds can only specify 'unit' with range-based bounds.")
            }
            _ if options.count() != known => reject(
                "'window' field can only contain 'documents' as the only argument or 'range' with \
                 an optional 'unit' field",
            ),
            (None, None, None) => Ok(WindowBounds::ALL),
            (Some(documents), None, None) => by_documents(documents, sort, constants),
            (None, Some(range), unit) => by_range(range, unit, sort, constants),
        }
    }
}

fn reject<T>(message: impl Into<String>) -> Result<T> {
    Err(CommandError::failed_to_parse(message))
}

fn by_documents(
    value: RawValue<'_>,
    sort: Option<&SortPattern>,
    constants: &Arc<Constants>,
) -> Result<WindowBounds> {
    let whole = |number: Option<Number>| match number.and_then(Number::to_exact_i32) {
        Some(whole) => Ok(Number::Int32(whole)),
        None => reject("Numeric document-based bounds must be an integer"),
    };
    let edges = edges("documents", value, constants, whole)?;
    let bounds = WindowBounds::Documents(edges);
    if sort.is_none() && !bounds.is_all() {
        return Err(CommandError::location(5_339_901, "Document-based bounds require a sortBy"));
    }
    Ok(bounds)
}

fn by_range(
    value: RawValue<'_>,
    unit: Option<RawValue<'_>>,
    sort: Option<&SortPattern>,
    constants: &Arc<Constants>,
) -> Result<WindowBounds> {
    let unit = match unit {
        None => None,
        Some(RawValue::String(name)) => Some(name),
        Some(_) => return reject("'unit' must be a string"),
    };
    let distance = |number: Option<Number>| match number {
        Some(number) if unit.is_none() => Ok(number),
        None if unit.is_none() => reject("Range-based bounds expression must be a number"),
        number => match number.and_then(Number::to_exact_i32) {
            Some(whole) => Ok(Number::Int32(whole)),
            None => reject("With 'unit', range-based bounds must be an integer"),
        },
    };
    let edges = edges("range", value, constants, distance)?;
    let unit = unit.map(TimeUnit::named).transpose()?;
    match sort.map(SortPattern::fields) {
        Some([(_, direction)]) if *direction > 0 => Ok(WindowBounds::Range(edges, unit)),
        Some([_]) => {
            Err(CommandError::location(8_947_401, "Range-based bounds require an ascending sortBy"))
        }
        _ => Err(CommandError::location(
            5_339_902,
            "Range-based bounds require sortBy a single field",
        )),
    }
}

/// Parses a two-element bounds array. `read` validates bounds other than `"unbounded"` and
/// `"current"`.
fn edges(
    name: &str,
    value: RawValue<'_>,
    constants: &Arc<Constants>,
    read: impl Fn(Option<Number>) -> Result<Number>,
) -> Result<[WindowEdge; 2]> {
    let array = value.as_array().filter(|array| array.count() == 2);
    let ends = array.and_then(|array| Some([array.nth(0)?.value(), array.nth(1)?.value()]));
    let Some([from, to]) = ends else {
        let shown = render::element(name, value);
        return reject(format!("Window bounds must be a 2-element array: {shown}"));
    };
    let edge = |value: RawValue<'_>| match value {
        RawValue::String("unbounded") => Ok(WindowEdge::Unbounded),
        RawValue::String("current") => Ok(WindowEdge::Current),
        RawValue::String(_) => reject("Window bounds must be 'unbounded', 'current', or a number."),
        _ => match Expression::parse_in_pipeline(value, constants)?.as_constant() {
            Some(constant) => {
                read(constant.as_ref().and_then(Number::from_bson)).map(WindowEdge::At)
            }
            None => reject("Window bounds expression must be a constant."),
        },
    };
    let edges = [edge(from)?, edge(to)?];
    let [from, to] = edges.map(|edge| match edge {
        WindowEdge::Unbounded => None,
        WindowEdge::Current => Some(Number::Int32(0)),
        WindowEdge::At(distance) => Some(distance),
    });
    match (from, to) {
        (Some(from), Some(to)) if from.compare(to).is_gt() => {
            let [from, to] = [from, to].map(|edge| show(Some(&edge.to_bson())));
            let text = format!("Lower bound must not exceed upper bound: [{from}, {to}]");
            Err(CommandError::location(5_339_900, text))
        }
        _ => Ok(edges),
    }
}
