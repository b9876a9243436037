//! Decides whether an index scan returns documents in the requested sort order.

use quire_keys::FieldOrder;

/// One field of a scan's key order.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyField<'a> {
    pub(crate) path: &'a str,
    pub(crate) order: FieldOrder,
    /// True if all scanned keys have the same value in this field.
    pub(crate) fixed: bool,
    /// True if index order on this field equals sort order. False for a multikey field.
    pub(crate) sorts: bool,
    /// True if no two documents have the same value in this field.
    pub(crate) unique: bool,
}

/// Returns the scan direction that provides the sort order, if any. `Some(true)` means backward.
pub(crate) fn direction(keys: &[KeyField<'_>], sort: &[(String, i32)]) -> Option<bool> {
    let mut keys_left = keys.iter();
    let mut backwards: Option<bool> = None;
    for (path, wanted) in sort {
        if keys.iter().any(|key| key.path == path && key.fixed && key.sorts) {
            continue;
        }
        let key = keys_left.find(|key| !key.fixed)?;
        let ascending = match key.order {
            FieldOrder::Ascending => true,
            FieldOrder::Descending => false,
            FieldOrder::Hashed
            | FieldOrder::Terms
            | FieldOrder::Paths
            | FieldOrder::Sphere
            | FieldOrder::Plane
            | FieldOrder::Unknown => return None,
        };
        if key.path != path || !key.sorts {
            return None;
        }
        let against = ascending != (*wanted > 0);
        if *backwards.get_or_insert(against) != against {
            return None;
        }
        if key.unique {
            break;
        }
    }
    Some(backwards.unwrap_or(false))
}
