//! Scenarios on real clusters. Each one names the tier of `tests/run` that runs it.
//! `tests/cluster/README.md` explains more.
#![allow(unreachable_pub, reason = "the crate is a test")]

// Clippy recognizes helpers as test code only under this attribute.
#[cfg(test)]
mod druid;
#[cfg(test)]
#[path = "../support/etcds.rs"]
mod etcds;
#[cfg(test)]
mod harness;
#[cfg(test)]
mod scenarios;
#[cfg(test)]
#[path = "../support/seed.rs"]
mod seed;
#[cfg(test)]
#[path = "../support/mod.rs"]
mod support;
