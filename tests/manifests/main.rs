//! Tests that the manifests match the program: flags, rules, permissions, names and metrics.
#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stderr,
    reason = "a test"
)]
#![allow(unreachable_pub, reason = "the crate is a test")]

#[cfg(test)]
mod chart;
#[cfg(test)]
mod monitoring;
#[cfg(test)]
mod pod;
#[cfg(test)]
mod policies;
#[cfg(test)]
mod registration;
#[cfg(test)]
mod rights;
#[cfg(test)]
mod yaml;
