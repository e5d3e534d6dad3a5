//! What one part of a process contributes to `/readyz`.

use std::borrow::Cow;

/// The state of a readiness condition, with the reason unless it is met.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadyState {
    /// The condition is met.
    Good,
    /// Something needs attention, but the process stays ready.
    Degraded(Cow<'static, str>),
    /// The process isn't ready: the API server should send reviews to another replica.
    NotReady(Cow<'static, str>),
}
