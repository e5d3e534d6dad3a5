//! All facts by which the mechanisms decide. The facts are complete only once the target is shaped
//! and rendered.

use std::ops::Deref;

use serde_json::Value;

use super::derived::Derived;
use super::security::Security;
use crate::controller::problem::Problem;
use crate::controller::render::{Rendered, config};
use crate::etcd::Upgrade;
use crate::member::Config;

/// The derived facts, with the rendered objects of the final target. Dereferences to [`Derived`].
#[derive(Clone, Debug)]
pub(in crate::controller) struct Observed {
    pub(in crate::controller) derived: Derived,
    pub(in crate::controller) security: Security,
    pub(in crate::controller) rendered: Result<Vec<Rendered>, Problem>,
    /// The pod template of a StatefulSet that has to be changed.
    pub(in crate::controller) next_template: Option<Value>,
    /// Why no pod could be created from the next template. The present template stays meanwhile.
    pub(in crate::controller) refusal: Option<String>,
    /// The next `status.upgrade`.
    pub(in crate::controller) upgrade: Option<Upgrade>,
}

impl Deref for Observed {
    type Target = Derived;

    fn deref(&self) -> &Derived {
        &self.derived
    }
}

impl Observed {
    /// Returns the members' next configuration, unless nothing can be rendered.
    pub(in crate::controller) fn next_config(&self) -> Option<Config> {
        if self.rendered.is_err() {
            return None;
        }
        config(&self.etcd, &self.target).ok()
    }
}
