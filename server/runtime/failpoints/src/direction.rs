//! The `direction` field of the network traffic fail points.

use crate::fields::PointFields;
use quire_errors::Result;

/// The direction of traffic, from this node's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficDirection {
    In,
    Out,
}

/// The directions that a fail point applies to. `None` means both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TrafficDirections(Option<TrafficDirection>);

const CHOICES: &[(&str, TrafficDirections)] = &[
    ("in", TrafficDirections(Some(TrafficDirection::In))),
    ("out", TrafficDirections(Some(TrafficDirection::Out))),
    ("both", TrafficDirections(None)),
];

impl TrafficDirections {
    pub(crate) fn read(fields: &mut PointFields<'_>) -> Result<TrafficDirections> {
        Ok(fields.choice("direction", CHOICES)?.unwrap_or(TrafficDirections(None)))
    }

    pub(crate) fn include(self, direction: TrafficDirection) -> bool {
        self.0.is_none_or(|only| only == direction)
    }
}
