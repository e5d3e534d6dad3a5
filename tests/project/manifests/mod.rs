//! Tests that the manifests match the program: flags, rules, permissions, names and metrics.

mod chart;
mod monitoring;
mod pod;
mod policies;
mod registration;
mod rights;
mod yaml;
