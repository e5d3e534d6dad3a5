//! What the agent reads from the API server, and what the agent reports.

pub(crate) mod api;
pub(super) mod meter;
pub(crate) mod probes;
pub(crate) mod reporter;
