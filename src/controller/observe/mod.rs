//! What is so: the facts that the API server has about an Etcd, and what follows from them, worked out once.
//!
//! | file | what is in it |
//! |---|---|
//! | `facts` | the input of a decision |
//! | `pod` | a member's pod, with what its agent reports |
//! | `claim` | the claim of its volume |
//! | `related_etcd` | another Etcd with members in the same cluster |
//! | `membership` | the cluster's voters, and whether they are a quorum |
//! | `absence` | who is unavailable, or has an open request |
//! | `join` | how far a join is |
//! | `security`, `secrets` | how far TLS and authentication are, and whether their Secrets can be used |
//! | `in_force` | the spec, with what autoscaling has decided |
//! | `replacement` | which volumes are replaced |
//! | `timing` | the heartbeat interval and the election timeout of the next pods |
//! | `upgrade` | whether members restart for a later etcd-warden now |
//! | `size` | how many pods are needed for now |
//! | `retained_image` | an etcd image that stays until every member can run the next one |
//! | `snapshot_first` | the full snapshot that is taken before a hibernation or an update |
//! | `source_set` | the source members that leave, and their `StatefulSets` |
//! | `succession` | a new cluster that succeeds the present one |

pub(in crate::controller) mod absence;
mod claim;
mod facts;
mod in_force;
mod join;
pub(in crate::controller) mod membership;
mod pod;
mod related_etcd;
pub(in crate::controller) mod replacement;
pub(in crate::controller) mod retained_image;
pub(in crate::controller) mod secrets;
pub(in crate::controller) mod security;
mod size;
mod snapshot_first;
pub(in crate::controller) mod source_set;
pub(in crate::controller) mod succession;
mod timing;
pub(in crate::controller) mod upgrade;

use std::collections::BTreeMap;
use std::ops::Deref;

use super::kind::Kind;
use super::render::{
    Frozen, Installation, RenderInputs, current_revision, is_spread, role_name, source_endpoints, storage,
    storage_class,
};
use crate::etcd::raw::{at, items_of};
use crate::etcd::{OwnedSpec, RESTORE, SOURCES_LEFT, Upgrade};
use crate::member::{ClusterRecord, Config, MemberId, Starts, Volume};

pub use super::ops_task::KnownTask;
pub use claim::{Claim, ClaimFacts};
pub use facts::{Facts, LiveObject, MoreFacts, SEE_STATUS};
pub(in crate::controller) use join::Join;
pub use join::clusters;
pub(in crate::controller) use pod::REVISION;
pub use pod::{HeldPermit, Pod, PodFacts, ReportState};
pub use related_etcd::{Neighbour, RelatedEtcd};
pub(in crate::controller) use replacement::spare_member;
use retained_image::RetainedImage;
use security::Security;
use snapshot_first::Change;
pub(in crate::controller) use snapshot_first::{SnapshotFirst, snapshot_task};
use succession::{PREPARE, SWITCH, Succession};

/// The alarm about a database that has reached its quota.
pub(in crate::controller) const NOSPACE: &str = "NOSPACE";
/// The alarm about members that have different data.
pub(in crate::controller) const CORRUPT: &str = "CORRUPT";

/// The facts about an Etcd, which it dereferences to, with everything that is derived from them.
#[derive(Clone, Debug)]
pub(in crate::controller) struct Observed<'a> {
    facts: Facts<'a>,
    pub(in crate::controller) installation: Installation,
    pub(in crate::controller) more: &'a MoreFacts,
    pub(in crate::controller) security: Security,
    /// The spec as it is written. That of the facts is the one in force.
    pub(in crate::controller) written: &'a OwnedSpec,
    /// How far the restart after an upgrade of etcd-warden is.
    pub(in crate::controller) upgrade: Option<Upgrade>,
    /// How many members the spec wants. While others have to leave, the Etcd counts these too.
    pub(in crate::controller) wanted: u32,
    /// The recorded cluster: none before there is one, and an error if the record can't be read.
    pub(in crate::controller) record: Option<Result<ClusterRecord, String>>,
    /// The operation by which a new cluster succeeds the present one.
    pub(in crate::controller) succession: Option<Succession<'a>>,
    /// Whether that cluster has just been recorded, so that nothing counts which is known about members.
    pub(in crate::controller) is_new: bool,
    /// Whether etcd was ever started for a member, by the reports of all pods, also of those that are gone.
    pub(in crate::controller) has_started: bool,
    /// Whether there are, or were, members of this Etcd.
    pub(in crate::controller) has_members: bool,
    /// Why the members' present configuration can't be read. Whatever is rendered without it could move peer URLs of
    /// running members.
    pub(in crate::controller) unreadable_config: Option<String>,
    /// The image that stays although the spec names another.
    pub(in crate::controller) retained_image: Option<RetainedImage>,
    /// The full snapshot that a hibernation or an update waits for.
    pub(in crate::controller) snapshot_first: Option<SnapshotFirst>,
    /// How far the join is, where the spec names a source cluster.
    pub(in crate::controller) join: Option<Join>,
    /// What the rendered objects depend on, next to the Etcd itself.
    pub(in crate::controller) render_inputs: RenderInputs,
}

impl<'a> Deref for Observed<'a> {
    type Target = Facts<'a>;

    fn deref(&self) -> &Facts<'a> {
        &self.facts
    }
}

impl<'a> Observed<'a> {
    /// Derives everything that a plan and a status are made from. While members have to leave, the Etcd is observed as if it
    /// still wanted them: everything else stays as it was.
    pub(in crate::controller) fn with<T>(
        facts: &Facts<'_>,
        more: &MoreFacts,
        installation: &Installation,
        then: impl FnOnce(&Observed<'_>) -> T,
    ) -> T {
        let (written, etcd) = (&facts.etcd.spec, in_force::in_force(facts.etcd));
        let facts = &Facts { etcd: &etcd, ..*facts };
        let held = Succession::of(facts.etcd).and_then(|succession| succession.pods(facts.etcd));
        let first = SnapshotFirst::of(facts).filter(|_| held.is_none());
        let wanted = facts.etcd.spec.replicas;
        let (needed, wanted) = match first.as_ref().filter(|first| first.is_awaited).map(|first| first.change)
        {
            _ if let Some(pods) = held => (pods, pods),
            Some(Change::Hibernation(pods)) => (pods, pods),
            _ => match size::needed_pods(facts) {
                // Until the cluster is recorded, its quorum may need every member that has begun it.
                needed if facts.cluster_record().is_none() => (needed, needed),
                needed => (needed, wanted),
            },
        };
        if needed == facts.etcd.spec.replicas {
            return then(&Observed::new(facts, more, installation, written, wanted, first));
        }
        let mut etcd = facts.etcd.clone();
        etcd.spec.replicas = needed;
        then(&Observed::new(&Facts { etcd: &etcd, ..*facts }, more, installation, written, wanted, first))
    }

    fn new(
        facts: &Facts<'a>,
        more: &'a MoreFacts,
        installation: &Installation,
        written: &'a OwnedSpec,
        wanted: u32,
        snapshot_first: Option<SnapshotFirst>,
    ) -> Self {
        let (record, succession) = (read_record(facts), Succession::of(facts.etcd));
        let is_new = succession.is_some_and(|succession| {
            let recorded = record.as_ref().and_then(|record| Some(record.as_ref().ok()?.cluster.to_string()));
            succession.is_at(&[SWITCH]) && recorded == succession.operation.cluster_id
        });
        let starts = if is_new { Starts::default() } else { starts(facts) };
        let has_started = starts.has_any();
        let has_members = record.is_some() || succession.is_some() || has_started || shows_members(facts);
        let (frozen, unreadable_config) = match frozen(facts, has_members) {
            Ok(frozen) => (frozen, None),
            Err(fault) => (None, Some(fault)),
        };
        let retained_image = retained_image::retained_image(facts, has_members, snapshot_first.as_ref());
        let (set, is_joined) = (facts.stateful_set().map(|set| &set.object), facts.is_joined());
        let departed = departed(facts, frozen.as_ref(), &starts);
        let members_elsewhere = facts.related_etcds.iter().flat_map(|related| related.members.clone());
        let render_inputs = RenderInputs {
            others: membership::others(facts),
            has_voter: facts.etcd.status.members.iter().any(membership::has_vote),
            is_joined,
            frozen,
            storage: set.and_then(storage),
            image: retained_image.as_ref().map(|retained| retained.image.clone()),
            source_endpoints: if facts.etcd.status.is_true(SOURCES_LEFT) {
                Some(Vec::new())
            } else {
                set.filter(|_| is_joined).and_then(source_endpoints)
            },
            related_members: members_elsewhere.collect(),
            starts,
            restores: !has_members && facts.etcd.annotations.contains_key(RESTORE)
                || succession.is_some_and(|succession| {
                    succession.is_at(&[PREPARE]) && succession.operation.kind == "restore"
                }),
            remaining: (wanted < facts.etcd.spec.replicas).then_some(wanted),
            departed,
        };
        let join = facts.etcd.spec.source().map(|source| join::join(facts, source));
        let cluster = record.as_ref().and_then(|record| Some(record.as_ref().ok()?.cluster));
        let security = Security::of(facts, more, &render_inputs, cluster);
        // A running cluster isn't restarted for a new default.
        let pod = set
            .and_then(|set| set.pointer("/spec/template"))
            .or_else(|| facts.pods.first()?.outdated.as_ref());
        let spreads = pod.map_or(!has_members, |pod| is_spread(&facts.etcd.name, pod));
        Self {
            facts: *facts,
            installation: Installation {
                protection: Some(security.next.clone()),
                spreads,
                former_accounts: former_accounts(facts),
                times: timing::intermediate(facts),
                storage_class: set.map(|set| storage_class(set).unwrap_or_default().to_owned()),
                ..installation.clone()
            },
            more,
            security,
            written,
            upgrade: upgrade::upgrade(facts, more),
            wanted,
            record,
            succession,
            is_new,
            has_started,
            has_members,
            unreadable_config,
            retained_image,
            snapshot_first,
            join,
            render_inputs,
        }
    }

    /// Returns the id by which the cluster lists a member although its pod reports none: the pod may have just got another
    /// volume. The id is the last that any pod of this name reported.
    pub(in crate::controller) fn listed_id(&self, ordinal: u32) -> Option<MemberId> {
        let (name, pod) = (self.etcd.member(ordinal), format!("{}-{ordinal}", self.etcd.name));
        if self.pod(ordinal).and_then(Pod::report).is_some_and(|report| report.id.is_some() || report.left) {
            return None;
        }
        let last = self.render_inputs.starts.of(&pod)?.member;
        // A member that has left sees no later list.
        let reports = self.pods.iter().filter(|pod| !pod.has_left()).filter_map(Pod::report);
        let mut listed = reports.flat_map(|report| &report.members);
        listed.any(|listed| listed.id == last && listed.name == name).then_some(last)
    }

    /// Finds the StatefulSet of a source member that has to leave.
    pub(in crate::controller) fn source_set(&self, member: &str) -> Option<&'a source_set::SourceSet> {
        self.more.source_sets.iter().find(|set| set.member == member)
    }

    /// Whether a member reports this alarm.
    pub(in crate::controller) fn has_alarm(&self, kind: &str) -> bool {
        self.pods
            .iter()
            .filter_map(Pod::report)
            .flat_map(|report| &report.alarms)
            .any(|alarm| alarm.kind == kind)
    }

    /// Whether the member of a pod has to leave its cluster.
    pub(in crate::controller) fn is_to_leave(&self, pod: &Pod) -> bool {
        let is_too_many = self.wanted < self.etcd.spec.replicas && pod.ordinal >= self.wanted;
        self.etcd.is_terminating || is_too_many
    }
}

/// Returns the last id of each member that has left since fewer were wanted: those known before, and those of pods that aren't
/// needed any more.
fn departed(facts: &Facts<'_>, frozen: Option<&Frozen>, starts: &Starts) -> BTreeMap<String, MemberId> {
    let mut departed = frozen.map(|frozen| frozen.config.departed.clone()).unwrap_or_default();
    let needed = facts.etcd.spec.replicas;
    if needed > 0 {
        departed.extend(starts.pods().filter_map(|(pod, seen)| {
            let ordinal: u32 = pod.rsplit('-').next()?.parse().ok()?;
            (ordinal >= needed).then(|| (pod.to_owned(), seen.member))
        }));
    }
    departed
}

/// Lists the `ServiceAccounts` of the present template, and of the pods from before it.
fn former_accounts(facts: &Facts<'_>) -> Vec<String> {
    let set = facts.stateful_set().map(|set| &set.object);
    let pods = facts.pods.iter().filter_map(|pod| pod.outdated.as_ref());
    let specs = pods
        .chain(set.and_then(|set| set.pointer("/spec/template")))
        .map(|pod| at(pod, "spec.serviceAccountName"));
    // Until the StatefulSet's controller has seen a change, no pod is known to be outdated.
    let is_unseen = set.is_some_and(|set| current_revision(set).is_none());
    let binding = facts.object(Kind::RoleBinding, &role_name(&facts.etcd.name)).filter(|_| is_unseen);
    let bound = binding.into_iter().flat_map(|binding| items_of(at(&binding.object, "subjects")));
    let bound = bound.filter(|subject| {
        at(subject, "kind") == "ServiceAccount" && *at(subject, "namespace") == facts.etcd.namespace
    });
    specs
        .chain(bound.map(|subject| at(subject, "name")))
        .filter_map(|name| Some(name.as_str()?.to_owned()))
        .collect()
}

/// Reads what is recorded of the cluster.
fn read_record(facts: &Facts<'_>) -> Option<Result<ClusterRecord, String>> {
    let found = facts.cluster_record()?;
    if !found.belongs_to(&facts.etcd.uid) {
        return Some(Err(format!(
            "it isn't this Etcd's; if it can be lost: kubectl delete configmap {} -n {}",
            found.name, facts.etcd.namespace
        )));
    }
    let data = found.object.get("data").cloned().and_then(|data| serde_json::from_value(data).ok());
    Some(ClusterRecord::read(data.as_ref()))
}

/// Whether the status, or a pod's volume, shows a member.
fn shows_members(facts: &Facts<'_>) -> bool {
    let has_data =
        |pod: &Pod| pod.report().is_some_and(|report| matches!(report.volume, Volume::Data { .. }));
    !facts.etcd.status.members.is_empty() || facts.pods.iter().any(has_data)
}

/// Reads what members are registered with, from the configuration that they have; nothing while there are none.
fn frozen(facts: &Facts<'_>, has_members: bool) -> Result<Option<Frozen>, String> {
    let name = Config::name(&facts.etcd.name);
    let set = facts.stateful_set().map(|set| &set.object);
    let config = facts
        .object(Kind::ConfigMap, &name)
        .filter(|config| has_members && config.belongs_to(&facts.etcd.uid));
    let read = |config: &LiveObject| {
        let starts = config.object.get("data").and_then(|data| data.get(Starts::KEY)?.as_str());
        crate::member::format::refuse_later(starts.unwrap_or_default())?;
        Frozen::of(&config.object, set)
    };
    config.map(read).transpose().map_err(|fault| {
        format!(
            "ConfigMap {name} can't be read ({fault}), and it says how the members are registered: no object is changed. If \
             a later release wrote it, use that one"
        )
    })
}

/// Merges the starts that the configuration holds with those that are reported now.
fn starts(facts: &Facts<'_>) -> Starts {
    let config = facts.object(Kind::ConfigMap, &Config::name(&facts.etcd.name));
    let config = config.filter(|config| config.belongs_to(&facts.etcd.uid));
    let text = config.and_then(|config| config.object.get("data")?.get(Starts::KEY)?.as_str());
    let mut starts = text.and_then(|text| Starts::read(text).ok()).unwrap_or_default();
    let reported = facts.pods.iter().filter_map(|pod| Some((&pod.name, pod.report()?.seen()?)));
    for (pod, seen) in facts.last_reports.iter().map(|(pod, seen)| (pod, *seen)).chain(reported) {
        starts.note(pod, seen);
    }
    starts
}
