//! An Etcd that others name as their source, without proof that they have joined it.

use crate::base::text::phrase::phrase;
use crate::rules::catalogue::NAMED_AS_SOURCE;
use crate::rules::common::joiners::{list_joiners, removing_field};
use crate::rules::finding::{Finding, warning};
use crate::rules::input::replicas::REPLICAS;
use crate::rules::input::{Change, NAME, View};

/// Warns if members of such an Etcd stop or leave. A deletion has no `change`.
pub(crate) fn named_as_source(old: &View<'_>, change: Option<&Change<'_>>) -> Option<Finding> {
    let joiners = list_joiners(old.joiners.iter().filter(|joiner| !joiner.is_proved))?;
    let field = match change {
        None if old.is_terminating() => return None,
        None => NAME,
        Some(change) if old.replicas() > Some(0) && change.new.replicas() == Some(0) => REPLICAS,
        Some(change) => removing_field(change)?,
    };

    let problem = phrase!("this Etcd may share its cluster with {}", joiners);
    let fix =
        "check with etcdctl member list, since members that have joined may lose their quorum";
    Some(warning(field, problem).fix(fix).with_id(NAMED_AS_SOURCE))
}
