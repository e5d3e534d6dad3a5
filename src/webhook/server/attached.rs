//! Readiness conditions, metrics and tasks that the caller adds to a server.

use std::pin::Pin;
use std::sync::Arc;
use std::time::SystemTime;
use std::{fmt, io};

use prometheus_client::registry::Registry;

use crate::base::util::ready_state::ReadyState;
use crate::webhook::audit::Recipient;

/// An additional readiness condition.
pub trait Condition: Send + Sync {
    /// Returns the name that `/readyz?verbose` shows.
    fn name(&self) -> &'static str;

    /// Returns the state at `now`, by the wall clock.
    fn state(&self, now: SystemTime) -> ReadyState;
}

/// Registers additional metrics.
pub(crate) type Measured = Arc<dyn Fn(&mut Registry) + Send + Sync>;

/// Additional readiness conditions, metrics and recipients of a server.
#[derive(Clone, Default)]
pub struct Attached {
    /// Conditions that `/readyz` checks.
    pub conditions: Vec<Arc<dyn Condition>>,
    /// Functions that register metrics.
    pub metrics: Vec<Measured>,
    /// Further destinations of the audit records.
    pub recipients: Vec<Arc<dyn Recipient>>,
}

impl fmt::Debug for Attached {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.conditions.iter().map(|condition| condition.name()).collect();
        formatter
            .debug_struct("Attached")
            .field("conditions", &names)
            .field("metrics", &self.metrics.len())
            .field("recipients", &self.recipients.len())
            .finish()
    }
}

/// The work of an additional task.
pub(crate) type Work = Pin<Box<dyn Future<Output = io::Result<()>> + Send>>;

/// An additional task, with its name. The task ends soon after the shutdown signal. If the task
/// ends earlier, the server drains and reports the name.
pub(super) type AttachedTask = (&'static str, Work);
