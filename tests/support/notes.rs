//! The answer of `tests/cluster/client`.

use serde::Deserialize;

/// What a client has noticed.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Notes {
    pub answered: u64,
    pub failed: Vec<String>,
    /// Watch events and leases.
    pub lost: Vec<String>,
    /// The longest time without an answer, in seconds.
    pub pause: f64,
    pub elections: u64,
}
