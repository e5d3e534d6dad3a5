//! The warning about an Etcd outside the controller's namespaces.

use crate::base::text::phrase::{bare, phrase};
use crate::etcd::Operator;
use crate::etcd::namespaces::Namespaces;
use crate::rules::finding::{Finding, warning};
use crate::rules::input::{NAMESPACE, Settings, View};

/// Returns the warning if no controller would carry out a request for an Etcd.
pub(crate) fn no_controller(
    view: &View<'_>,
    settings: &Settings,
    managed: &Namespaces,
) -> Option<Finding> {
    // A manifest may leave its namespace to kubectl.
    if settings.operator() != Operator::Warden
        || view.namespace.is_empty()
        || managed.contains(view.namespace)
    {
        return None;
    }

    let problem = phrase!(
        "metadata.namespace: no controller acts on this Etcd, since the controller's --namespaces \
         doesn't list {}",
        bare(view.namespace)
    );
    Some(
        warning(NAMESPACE, problem)
            .fix("ask the administrator to add the namespace")
            .with_id("no-controller"),
    )
}
