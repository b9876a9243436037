//! Tests of peer links over loopback, between stub members that record the messages they receive.

mod delivery;
mod faults;
mod harness;
mod refusals;
mod trouble;
mod vetting;
