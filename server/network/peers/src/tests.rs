//! Tests of peer links over loopback, between stub members that record the messages they receive.

mod broken_links;
mod callback_verification;
mod delivery;
mod faults;
mod harness;
mod refusals;
