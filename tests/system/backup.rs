//! Continuous backup and restore, with real processes, a directory and an S3 server.

mod destination;
mod failures;
mod history;
mod members;
mod recover;
mod workload;
