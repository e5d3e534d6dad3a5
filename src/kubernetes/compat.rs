//! The released paths of the webhook's watch cache. The base must not depend on the webhook, so
//! this file only re-exports, and nothing in the crate uses these paths.

pub use crate::stored_etcds::{Etcds, Health, Metrics, watch};
