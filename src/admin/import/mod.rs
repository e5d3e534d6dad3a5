//! Surveys a running cluster, and derives the Etcd that joins the cluster. Nothing here writes to
//! the cluster.

mod dialler;
mod history;
mod notes;
mod plan;
mod request;
mod srv;
mod survey;

pub(crate) use dialler::Dialler;
pub(crate) use plan::{Import, image_for, plan, takeover_blockers};
pub(crate) use request::ImportRequest;
pub(crate) use srv::discover_endpoints;
pub(crate) use survey::{Survey, has_automatic_tls};
