//! What the agent reads from the API server, and what the agent reports.

pub mod api;
pub(super) mod meter;
pub mod probes;
pub mod reporter;
