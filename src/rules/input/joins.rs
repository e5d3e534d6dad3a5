//! Finds the stored Etcds that have joined an Etcd. etcd-druid's status of a source doesn't show
//! them.

use super::own_names::OwnNames;
use super::replicas::hibernated_size;
use super::view::{Joiner, View, items};
use crate::etcd::annotations::SOURCES_REMOVED;
use crate::etcd::desired::Port;
use crate::etcd::{Address, Etcd, LEAVE_FINALIZER, PEER_PORT, SourceMember, Status};

/// The most peer URLs that are read from one Etcd: twice what a valid one has.
const URLS_MAX: usize = 100;

/// What a stored Etcd says about the cluster that it joins.
#[derive(Debug)]
pub struct Join {
    joiner: Joiner,
    /// The peer URLs of each source member.
    sources: Vec<Vec<Address>>,
}

impl Join {
    /// Returns the join of an Etcd, unless its source has left or its own members are going.
    pub fn from_etcd(etcd: &Etcd<'_>, namespace: &str) -> Option<Self> {
        let view = View::new(etcd, namespace);
        let have_sources_left =
            are_sources_removed(&view) || view.status().is_some_and(Status::sources_left);
        if have_sources_left || view.is_terminating() {
            return None;
        }

        let replicas = usize::try_from(view.replicas()?).ok()?;
        let listed = view.status().map_or(0, Status::member_count);
        let has_record =
            view.status().is_some_and(|it| it.bootstrap_with_existing_cluster.is_set());
        let is_proved = has_record || listed > 0;
        if replicas == 0 && !is_proved {
            return None;
        }

        let mut room = URLS_MAX;
        let mut sources = Vec::new();
        for member in source_members(&view) {
            let urls: Vec<Address> = peer_addresses(member).take(room).collect();
            room -= urls.len();
            if !urls.is_empty() {
                sources.push(urls);
            }
        }
        if sources.is_empty() {
            return None;
        }

        // The fewest voters that it may have, since the source's quorum must not count on more.
        let voters = match (replicas, listed) {
            (0, _) => usize::try_from(hibernated_size(&view)).unwrap_or(0).max(listed).max(1),
            (_, 0) => replicas,
            _ => replicas.min(listed),
        };
        let joiner = Joiner {
            namespace: namespace.to_owned(),
            name: view.name().to_owned(),
            voters,
            is_hibernated: replicas == 0,
            is_proved,
            named_members: 0,
        };
        Some(Self { joiner, sources })
    }

    /// Returns the joining Etcd, if it names a member of `source`.
    ///
    /// A member is recognised by its peer URLs, since an Etcd of the same name may run in another
    /// namespace or Kubernetes cluster. If only some URLs of a member match, the join may be one of
    /// such an Etcd, and so isn't proved.
    pub(crate) fn as_joiner_of(&self, source: &PeerUrls<'_>) -> Option<Joiner> {
        let own = source.names;
        if self.joiner.name == own.name && self.joiner.namespace == own.namespace {
            return None;
        }

        let is_own = |url: &Address| source.contains(url, &self.joiner.namespace);
        if !self.sources.iter().flatten().any(is_own) {
            return None;
        }

        let named_members = self.sources.iter().filter(|urls| urls.iter().all(is_own)).count();
        let is_proved = self.joiner.is_proved && named_members > 0;
        Some(Joiner { is_proved, named_members, ..self.joiner.clone() })
    }

    /// Returns about how much memory the join takes.
    pub(crate) fn bytes(&self) -> usize {
        let urls = self.sources.iter().flatten();
        urls.map(|url| size_of_val(url) + url.name().map_or(0, str::len)).sum()
    }
}

/// The URLs at which other members reach the members of an Etcd.
pub(crate) struct PeerUrls<'a> {
    names: OwnNames<'a>,
    /// The advertised URLs, and those of members outside of pods.
    others: Vec<Address>,
}

impl<'a> PeerUrls<'a> {
    /// Returns `None` if etcd-warden's controller runs the Etcd. That controller reads the
    /// cluster's own member list, and reports it in `status.otherVoters`.
    pub(crate) fn from_view(view: &View<'a>) -> Option<Self> {
        if view.has_finalizer(LEAVE_FINALIZER) {
            return None;
        }

        let port = view.config().and_then(|config| config.server_port.number());
        let port = port.unwrap_or(PEER_PORT.into());
        let external = view.external_addresses().filter_map(|host| {
            let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
            Address::read(&format!("http://{host}:{port}")).ok()
        });

        let mut others: Vec<Address> = external.collect();
        others.extend(view.advertised_urls.iter().filter_map(|url| url.address().cloned()));
        others
            .extend(view.additional_urls(Port::Peers).into_iter().filter_map(|url| url.read.ok()));
        Some(Self { names: OwnNames { name: view.name(), namespace: view.namespace }, others })
    }

    /// Whether a URL leads to a member, for a pod in `namespace`.
    fn contains(&self, url: &Address, namespace: &str) -> bool {
        let is_own_name = url.name().is_some_and(|host| {
            self.names.contains(host) && is_in_namespace(host, self.names.namespace, namespace)
        });
        is_own_name || self.others.iter().any(|other| other.place() == url.place())
    }
}

/// Whether a host is a pod in `namespace`, for a client in the namespace `from`.
fn is_in_namespace(host: &str, namespace: &str, from: &str) -> bool {
    let labels: Vec<&str> = host.split('.').collect();
    match labels[..] {
        [_pod, _service] => namespace == from,
        [_, _, named] | [_, _, named, "svc"] | [_, _, named, "svc", "cluster", "local"] => {
            named == namespace
        }
        _ => false,
    }
}

/// Counts the source members that are pods in the Etcd's own namespace, by all their URLs.
pub(super) fn count_sources_in_namespace(view: &View<'_>) -> usize {
    let is_local = |url: Address| {
        // Without `svc`, the name may be that of any machine.
        url.name().is_some_and(|host| {
            let is_of_a_service = host.contains(".svc") || host.contains("-peer");
            is_of_a_service && is_in_namespace(host, view.namespace, view.namespace)
        })
    };
    let is_inside = |member: &&SourceMember<'_>| {
        peer_addresses(member).next().is_some() && peer_addresses(member).all(is_local)
    };
    source_members(view).filter(is_inside).count()
}

/// Lists the source members of the join's record. Without a record, lists those of the spec.
fn source_members<'a>(view: &View<'a>) -> impl Iterator<Item = &'a SourceMember<'a>> + use<'a> {
    let record = view.status().and_then(|status| status.bootstrap_with_existing_cluster.get());
    let members = match record {
        Some(record) => Some(&record.members),
        None => view.bootstrap().map(|bootstrap| &bootstrap.members),
    };
    members.into_iter().flat_map(items).map(|(_, member)| member)
}

fn peer_addresses<'m>(member: &'m SourceMember<'_>) -> impl Iterator<Item = Address> + 'm {
    items(&member.peer_urls).filter_map(|(_, url)| Address::read(url).ok())
}

/// Whether the user says that the members of the source were removed by hand.
pub(crate) fn are_sources_removed(view: &View<'_>) -> bool {
    view.annotation(SOURCES_REMOVED) == Some("true")
}
