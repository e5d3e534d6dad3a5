//! What etcd-druid does, each fact with the release that has it.

pub(crate) mod crd;

use std::fmt;

/// A minor release of etcd-druid.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Release {
    pub minor: u8,
}

impl fmt::Display for Release {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "0.{}", self.minor)
    }
}
