//! The released part of a [`Summary`], as an adapter. The commands don't use the adapter.
#![deprecated = "read the output of `etcd-warden status --output json` instead"]
#![allow(deprecated, reason = "it takes the released pods")]

use k8s_openapi::api::events::v1::Event as KubernetesEvent;
use serde::Serialize;

use super::line::Line;
use super::members::{Member, Votes};
use super::summary::{Event, Summary};
use super::text::Ages;
use crate::controller::{Etcd, Pod};
use crate::etcd::{LastError, OwnedCondition};

/// The state of an Etcd. The field names are the format of `status --output json`.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    /// The Etcd's namespace.
    pub namespace: String,
    /// The Etcd's name.
    pub name: String,
    /// The Etcd's UID.
    pub uid: String,
    /// The phase, in one word. `None` if no controller has written a phase.
    pub phase: Option<String>,
    /// The progress of a join, such as `2/3 joined`. `None` if the Etcd joins no existing cluster.
    pub join: Option<String>,
    /// Number of members in the spec.
    pub replicas: u32,
    /// Whether the controller has reconciled the current spec.
    pub up_to_date: bool,
    /// Ids of the clusters that members report: one, if the cluster is healthy.
    pub clusters: Vec<String>,
    /// Votes of the cluster; `None` if no pod reports the member list.
    pub votes: Option<Votes>,
    /// This Etcd's members, then the other members of the cluster.
    pub members: Vec<Member>,
    /// The conditions in the status.
    pub conditions: Vec<OwnedCondition>,
    /// The last errors in the status.
    pub errors: Vec<LastError>,
    /// What a person should do to prevent harm, one sentence each.
    pub advice: Vec<String>,
    /// The latest events of the Etcd and warnings about its objects, newest last. `None` if events
    /// can't be listed.
    pub events: Option<Vec<Event>>,
}

/// Builds one of the two structs from the fields that both have.
macro_rules! convert {
    ($from:ident => $to:ident $(..$rest:expr)?) => {
        convert!($from, $to, [$($rest)?], namespace name uid phase join replicas up_to_date clusters votes members
            conditions errors advice events)
    };
    ($from:ident, $to:ident, [$($rest:expr)?], $($field:ident)+) => { $to { $($field: $from.$field,)+ $(..$rest)? } };
}

impl Overview {
    /// Summarizes an Etcd, its pods and its events.
    pub fn of(etcd: &Etcd, pods: &[Pod], events: Option<&[KubernetesEvent]>) -> Self {
        let summary =
            Summary::new(etcd.clone(), &pods.iter().map(Pod::to_own).collect::<Vec<_>>(), events);
        convert!(summary => Self)
    }
}

/// Formats the whole overview.
pub fn lines(overview: &Overview, ages: Ages) -> Vec<Line> {
    let overview = overview.clone();
    convert!(overview => Summary ..Summary::default()).all_lines(ages)
}
