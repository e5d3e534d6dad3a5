//! All facts by which the mechanisms decide. The facts are complete only once the target is shaped
//! and rendered.

use std::ops::Deref;

use serde_json::Value;

use super::derived::Derived;
use super::security::Security;
use super::trial::PodRefusal;
use crate::base::member::Config;
use crate::controller::problem::Problem;
use crate::controller::render::{Rendered, config};
use crate::etcd::Upgrade;

/// The derived facts, with the rendered objects of the final target. Dereferences to [`Derived`].
#[derive(Clone, Debug)]
pub(crate) struct Observed {
    pub(crate) derived: Derived,
    pub(crate) security: Security,
    pub(crate) rendered: Result<Vec<Rendered>, Problem>,
    /// The pod template of a StatefulSet that has to be changed.
    pub(crate) next_template: Option<Value>,
    /// Why no pod could be created from the next template. The present template stays meanwhile.
    pub(crate) refusal: Option<PodRefusal>,
    /// The next `status.upgrade`.
    pub(crate) upgrade: Option<Upgrade>,
}

impl Deref for Observed {
    type Target = Derived;

    fn deref(&self) -> &Derived {
        &self.derived
    }
}

impl Observed {
    /// Returns the members' next configuration, unless nothing can be rendered.
    pub(crate) fn next_config(&self) -> Option<Config> {
        if self.rendered.is_err() {
            return None;
        }
        config(&self.etcd, &self.target).ok()
    }
}
