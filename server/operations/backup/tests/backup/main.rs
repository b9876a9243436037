//! Tests of the backup service against an in-memory bucket, with a clock that the test controls.

mod damage;
mod fixture;
mod ownership;
mod queryable;
mod restores;
