//! Decides what an undo writes, and in which order.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::filter::{Change, Filter};
use super::object::{ADDRESSES, DEFINITIONS, NAMESPACES, Object, SERVICES};
use super::state::{Keys, Version};
use crate::text::printable;

/// What is undone, next to deletions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    pub(crate) changed: bool,
    pub(crate) created: bool,
    /// Whether keys are written that expire, or that a controller creates again.
    pub(crate) transient: bool,
    /// Names of encryption keys that the API server has, although no value shows that.
    pub(crate) encryption_keys: Vec<String>,
}

/// What becomes of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Write,
    /// It is undone already.
    Done,
    /// It is skipped, since it expires or Kubernetes maintains it.
    LeftOut(&'static str),
    /// The key has a newer write.
    Conflict(String),
    /// Writing it would do harm, or wouldn't last.
    Refused(String),
}

/// One change, and what becomes of it.
#[derive(Clone, Debug)]
pub(crate) struct Step<'k> {
    pub(crate) change: Change<'k>,
    pub(crate) verdict: Verdict,
    /// The keys that it can't be without: namespace, definition, owners and addresses.
    pub(super) needs: Vec<&'k [u8]>,
}

/// The steps, in the order of their writes.
#[derive(Debug)]
pub(crate) struct Plan<'k> {
    pub(crate) steps: Vec<Step<'k>>,
    /// Number of selected changes that the options don't ask for.
    pub(crate) kept: usize,
}

/// The earlier moment is too late: a namespace had already lost objects.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the namespace {} was already being deleted at that moment: {}", printable(.name.as_bytes()), match .began {
    Some(revision) => format!("use --from revision:{}", revision - 1),
    None => "choose an earlier --from".to_owned(),
})]
pub(crate) struct TooLate {
    name: String,
    began: Option<i64>,
}

/// The three states that a plan follows from.
#[derive(Clone, Copy)]
pub(crate) struct States<'k> {
    pub(crate) from: &'k Keys,
    pub(crate) to: &'k Keys,
    pub(crate) live: &'k Keys,
}

/// Plans the way back from `to` to `from`.
pub(crate) fn plan<'k>(states: States<'k>, filter: &Filter, options: &Options) -> Result<Plan<'k>, TooLate> {
    let States { from, to, live } = states;
    let (mut changes, kept): (Vec<_>, Vec<_>) = filter.compare(from, to).into_iter().partition(|change| {
        change.was_deleted() || if change.before.is_some() { options.changed } else { options.created }
    });
    check_moment(from, filter)?;
    let of_services = changes.iter().filter_map(Change::object).flat_map(|object| addresses(from, object));
    let of_services: Vec<_> =
        of_services.filter(|(key, version)| !filter.takes(key, version) && !to.contains_key(*key)).collect();
    changes.extend(of_services.into_iter().map(|(key, before)| Change {
        key,
        before: Some(before),
        after: None,
    }));

    let cluster = Cluster::of(states);
    let mut steps: BTreeMap<&[u8], Step<'_>> = BTreeMap::new();
    for change in changes {
        let verdict = judge_key(&change, live.get(change.key), options);
        let (needs, verdict) =
            match change.before.map(Version::restorable).and_then(|old| old.object.as_deref()) {
                Some(object) if verdict == Verdict::Write => (
                    cluster.needs(object),
                    cluster.refusal(change.key, object, options).map_or(verdict, Verdict::Refused),
                ),
                _ => (Vec::new(), verdict),
            };
        steps.insert(change.key, Step { change, verdict, needs });
    }
    while let refused @ [_, ..] = cluster.unmet(&steps).as_slice() {
        for (key, why) in refused {
            steps.entry(key).and_modify(|step| step.verdict = Verdict::Refused(why.clone()));
        }
    }
    let ranks = ranks(&steps);
    let mut steps: Vec<Step<'_>> = steps.into_values().collect();
    steps.sort_by_key(|step| ranks.get(step.change.key));
    Ok(Plan { steps, kept: kept.len() })
}

/// Objects that were gone at the earlier moment wouldn't be in the plan, and nothing would show that.
fn check_moment(from: &Keys, filter: &Filter) -> Result<(), TooLate> {
    let terminating = from.values().filter(|version| version.is_terminating());
    let mut namespaces = terminating.filter_map(|version| Some((version, version.object.as_deref()?)));
    let is_named =
        |object: &Object| object.resource == NAMESPACES && filter.namespaces.contains(&object.name);
    match namespaces.find(|(_, object)| is_named(object)) {
        Some((version, object)) => Err(TooLate { name: object.name.clone(), began: began(version) }),
        None => Ok(()),
    }
}

/// Returns the revision at which the deletion of an object began, unless that is compacted.
fn began(version: &Version) -> Option<i64> {
    version.intact.as_ref().filter(|intact| !intact.0.is_terminating()).map(|intact| intact.1)
}

fn addresses<'k>(keys: &'k Keys, service: &Object) -> Vec<(&'k Vec<u8>, &'k Version)> {
    service
        .addresses
        .iter()
        .filter_map(|address| keys.get_key_value(&service.key_of(ADDRESSES, address)))
        .collect()
}

/// Decides by one key alone.
fn judge_key(change: &Change<'_>, live: Option<&Version>, options: &Options) -> Verdict {
    if let Some(why) = left_out(change, options) {
        return Verdict::LeftOut(why);
    }
    let is_as_after = live
        .zip(change.after)
        .is_some_and(|(live, after)| live.mod_revision == after.mod_revision && live.has_value_of(after));
    let newer = |live: &Version| Verdict::Conflict(format!("was written at revision {}", live.mod_revision));
    let Some(old) = change.before.map(Version::restorable) else {
        return match live {
            None => Verdict::Done,
            Some(_) if change.object().is_some() => {
                Verdict::Refused("would skip its finalizers: use kubectl delete".to_owned())
            }
            Some(live) => {
                if is_as_after {
                    Verdict::Write
                } else {
                    newer(live)
                }
            }
        };
    };
    match live {
        Some(live) if live.has_value_of(old) => Verdict::Done,
        Some(live) if live.is_terminating() => {
            Verdict::Refused("is being deleted: run this again when it is gone".to_owned())
        }
        // Its controller has written to it since an earlier run.
        Some(live) if change.was_deleted() && old.uid().is_some() && live.uid() == old.uid() => Verdict::Done,
        Some(live) if change.was_deleted() && !(options.changed && is_as_after && old.object.is_none()) => {
            Verdict::Conflict(format!("was created again, at revision {}", live.create_revision))
        }
        Some(live) if !is_as_after => newer(live),
        None if !change.was_deleted() => Verdict::Conflict("was deleted after --to".to_owned()),
        _ if old.is_terminating() => {
            Verdict::Refused("was already being deleted: choose an earlier --from".to_owned())
        }
        _ => Verdict::Write,
    }
}

fn left_out(change: &Change<'_>, options: &Options) -> Option<&'static str> {
    let resource = change.object().map(|object| object.resource.as_str());
    if resource == Some("ranges") || change.key == b"compact_rev_key" {
        return Some("the API server maintains it");
    }
    let why = match resource {
        Some("events") => "an Event",
        Some("leases" | "masterleases" | "peerserverleases") => "a Lease",
        Some("pods") if change.object().is_some_and(|pod| pod.has_controller) => {
            "its controller creates a new Pod"
        }
        _ if change.before.or(change.after).is_some_and(|version| version.lease != 0) => "it had a lease",
        _ => return None,
    };
    Some(why).filter(|_| !options.transient)
}

/// What the objects of a Kubernetes cluster depend on.
struct Cluster<'k> {
    states: States<'k>,
    /// The key of each UID, at the earlier moment.
    by_uid: HashMap<&'k str, &'k [u8]>,
    /// The running cluster's Services.
    services: Vec<(&'k [u8], &'k Object)>,
    /// Each resource of the running cluster, with each key that encrypts one of its objects.
    encryption: BTreeSet<(&'k str, &'k str)>,
}

impl<'k> Cluster<'k> {
    fn of(states: States<'k>) -> Self {
        let live = || {
            states.live.iter().filter_map(|(key, version)| Some((key.as_slice(), version.object.as_deref()?)))
        };
        Self {
            states,
            by_uid: states
                .from
                .iter()
                .filter_map(|(key, version)| Some((version.uid()?, key.as_slice())))
                .collect(),
            services: live().filter(|(_, object)| object.resource == SERVICES).collect(),
            encryption: live()
                .filter_map(|(_, it)| Some((it.resource.as_str(), it.encryption.as_deref()?)))
                .collect(),
        }
    }

    fn needs(&self, object: &Object) -> Vec<&'k [u8]> {
        let from = self.states.from;
        let definition = object.resource.split_once('/').map(|(group, plural)| format!("{plural}.{group}"));
        let containers = [(NAMESPACES, Some(&object.namespace)), (DEFINITIONS, definition.as_ref())];
        let containers = containers
            .into_iter()
            .filter_map(|(resource, name)| from.get_key_value(&object.key_of(resource, name?)));
        let owners = object.owners.iter().filter_map(|uid| self.by_uid.get(uid.as_str()).copied());
        containers.chain(addresses(from, object)).map(|(key, _)| key.as_slice()).chain(owners).collect()
    }

    fn refusal(&self, key: &[u8], object: &Object, options: &Options) -> Option<String> {
        if let Some(encryption) = &object.encryption {
            let name = encryption.rsplit(':').next().unwrap_or_default();
            let is_known = self.encryption.contains(&(&object.resource, encryption))
                || options.encryption_keys.iter().any(|known| known == name);
            if !is_known {
                return Some(format!(
                    "no running object of its kind uses its encryption key, and without that key all lists of them fail: if the API \
                     server still has it, add --api-server-key {}",
                    printable(name.as_bytes())
                ));
            }
        }
        let namespace = self.states.from.get(&object.key_of(NAMESPACES, &object.namespace));
        let namespace =
            namespace.or_else(|| self.states.from.get(key).filter(|_| object.resource == NAMESPACES));
        if let Some(namespace) = namespace.filter(|namespace| namespace.is_terminating()) {
            let name = namespace.object.as_ref().map(|it| it.name.clone()).unwrap_or_default();
            return Some(TooLate { name, began: began(namespace) }.to_string());
        }
        if object.resource != SERVICES {
            return None;
        }
        if object.uid.is_none() || self.services.iter().any(|(_, service)| service.uid.is_none()) {
            return Some(
                "Services are encrypted, so its address can't be checked: create it from its manifest"
                    .to_owned(),
            );
        }
        self.services.iter().filter(|(other, _)| *other != key).find_map(|(_, other)| {
            let address = object.addresses.iter().find(|address| other.addresses.contains(address));
            let port = object.node_ports.iter().find(|port| other.node_ports.contains(port));
            let taken = address
                .map(|it| format!("address {it}"))
                .or_else(|| port.map(|it| format!("node port {it}")))?;
            let why = format!(
                "the Service {}/{} has its {taken} now: create it from its manifest",
                other.namespace, other.name
            );
            Some(printable(why.as_bytes()))
        })
    }

    /// Returns the writes that lack what they need, each with the reason.
    fn unmet(&self, steps: &BTreeMap<&'k [u8], Step<'k>>) -> Vec<(&'k [u8], String)> {
        let writes = || steps.values().filter(|step| step.verdict == Verdict::Write);
        let is_written = |key: &[u8]| steps.get(key).is_some_and(|step| step.verdict == Verdict::Write);
        let lacks = |object: &Object, key: &[u8]| {
            let (old, live) = (self.states.from.get(key)?, self.states.live.get(key));
            let is_owner = old.uid().is_some_and(|uid| object.owners.iter().any(|owner| owner == uid));
            let is_address = old.object.as_ref().is_some_and(|it| it.resource == ADDRESSES);
            let what = match live {
                _ if is_written(key) => return None,
                None if steps.contains_key(key) => "isn't brought back",
                None => "is missing: select it too",
                Some(live) if live.is_terminating() => "is being deleted: run this again when it is gone",
                Some(live) if is_owner && live.uid() != old.uid() => {
                    "has a new UID, so the garbage collector would delete this"
                }
                Some(live) if is_address && live.uid() != old.uid() => "was given away",
                Some(_) => return None,
            };
            Some(format!("needs {}, which {what}", printable(key)))
        };
        let lacking = writes().filter_map(|step| {
            let why = step.needs.iter().find_map(|key| lacks(step.change.object()?, key))?;
            Some((step.change.key, why))
        });
        let of_failed =
            steps.values().filter(|step| matches!(step.verdict, Verdict::Conflict(_) | Verdict::Refused(_)));
        let unused =
            of_failed.filter_map(|step| step.change.object()).flat_map(|it| addresses(self.states.from, it));
        let unused = unused.map(|(key, _)| (key.as_slice(), "its Service isn't brought back".to_owned()));
        lacking.chain(unused.filter(|(key, _)| is_written(key))).collect()
    }
}

/// Orders the writes. Each follows what it needs, or the garbage collector would delete it.
///
/// The exception is a namespace, which comes last unless it owns something. Until it exists, no controller can create a namesake of
/// an object that is still to come, such as the `ServiceAccount` `default` or a Deployment's `ReplicaSet`.
fn ranks<'k>(steps: &BTreeMap<&'k [u8], Step<'k>>) -> HashMap<&'k [u8], usize> {
    /// Owners may form a cycle.
    const DEPTH_MAX: usize = 16;
    let owners: BTreeSet<&String> =
        steps.values().filter_map(|step| step.change.object()).flat_map(|it| &it.owners).collect();
    let is_last = |step: &Step<'_>| {
        step.change.object().is_some_and(|it| {
            it.resource == NAMESPACES && it.uid.as_ref().is_none_or(|uid| !owners.contains(uid))
        })
    };
    let first = |step: &Step<'_>| match step.change.object().map(|object| object.resource.as_str()) {
        // Without its account, a token's Secret is deleted.
        Some("serviceaccounts") => 0,
        // Without its claim, a volume is released.
        Some("persistentvolumes") => DEPTH_MAX,
        _ => 1,
    };
    let mut ranks: HashMap<&[u8], usize> =
        steps.iter().filter(|(_, step)| !is_last(step)).map(|(key, step)| (*key, first(step))).collect();
    for _ in 0..DEPTH_MAX {
        for (key, step) in steps {
            let after =
                step.needs.iter().filter_map(|needed| ranks.get(needed)).max().map_or(0, |rank| rank + 1);
            ranks.entry(key).and_modify(|rank| *rank = after.max(*rank));
        }
    }
    steps.keys().map(|key| (*key, ranks.get(key).copied().unwrap_or(usize::MAX))).collect()
}
