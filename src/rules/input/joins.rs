//! Finds the stored Etcds that share a cluster with an Etcd. etcd-druid's status of a source
//! doesn't show who has joined it, so the peer URLs that other Etcds list as their source are
//! matched against the source's own.
//!
//! The *record* of a join is `status.bootstrapWithExistingCluster`, written when it is complete.

use super::replicas::hibernated_size;
use super::view::{Joiner, View, items};
use crate::etcd::annotations::SOURCES_REMOVED;
use crate::etcd::desired::Port;
use crate::etcd::{Address, Etcd, LEAVE_FINALIZER, PEER_PORT, SourceMember, Status};

/// The most source members that are read, and the most URLs of each. A valid Etcd has no more.
const ENTRIES_MAX: usize = 10;

/// A source member, by its peer URLs.
#[derive(Debug)]
pub(crate) struct SourcePeer {
    urls: Vec<Address>,
    /// The Service of the member's pod, if a URL names a pod of this Kubernetes cluster.
    pub(crate) service: Option<Service>,
}

#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) namespace: String,
    name: String,
}

impl Service {
    /// Returns the Service in a pod's DNS name, as a client in the namespace `from` resolves it. A
    /// name with another domain than `cluster.local` may belong to another Kubernetes cluster.
    fn of_pod(host: &str, from: &str) -> Option<Self> {
        let labels: Vec<&str> = host.split('.').collect();
        let (name, namespace) = match labels[..] {
            [_, name, namespace, "svc"] | [_, name, namespace, "svc", "cluster", "local"] => {
                (name, namespace)
            }
            // Without `svc`, only the suffix `-peer` tells a pod's name from that of a machine.
            [_, name, namespace] if name.ends_with("-peer") => (name, namespace),
            [_, name] if name.ends_with("-peer") => (name, from),
            _ => return None,
        };
        Some(Self { namespace: namespace.to_owned(), name: name.to_owned() })
    }

    /// Returns namespace and name of the Etcd that has this Service for its peers.
    pub(crate) fn etcd(&self) -> Option<(&str, &str)> {
        Some((&self.namespace, self.name.strip_suffix("-peer")?))
    }
}

impl SourcePeer {
    pub(crate) fn read(member: &SourceMember<'_>, namespace: &str) -> Self {
        let urls = items(&member.peer_urls).filter_map(|(_, url)| Address::read(url).ok());
        let urls: Vec<Address> = urls.take(ENTRIES_MAX).collect();
        let service = urls.iter().find_map(|url| Service::of_pod(url.name()?, namespace));
        Self { urls, service }
    }

    /// Returns namespace and name of the Etcd whose pod runs the member.
    pub(crate) fn etcd(&self) -> Option<(&str, &str)> {
        self.service.as_ref()?.etcd()
    }
}

/// Lists the source members that an Etcd still shares its cluster with: those of the join's record,
/// or without a record, those of the spec.
pub(crate) fn source_peers(view: &View<'_>) -> Vec<SourcePeer> {
    if are_sources_removed(view) || view.status().is_some_and(Status::sources_left) {
        return Vec::new();
    }

    let record = view.status().and_then(|status| status.bootstrap_with_existing_cluster.get());
    let members = match record {
        Some(record) => Some(&record.members),
        None => view.bootstrap().map(|bootstrap| &bootstrap.members),
    };
    let members = members.into_iter().flat_map(items).take(ENTRIES_MAX);
    members.map(|(_, member)| SourcePeer::read(member, view.namespace)).collect()
}

/// What a stored Etcd says about the cluster that it joins.
#[derive(Debug)]
pub struct Join {
    joiner: Joiner,
    sources: Vec<SourcePeer>,
}

impl Join {
    /// Returns the join of an Etcd, unless its source has left or the Etcd is being deleted.
    pub fn from_etcd(etcd: &Etcd<'_>, namespace: &str) -> Option<Self> {
        let view = View::new(etcd, namespace);
        let sources = source_peers(&view);
        if sources.is_empty() || view.is_terminating() {
            return None;
        }

        // Anyone can write a spec that names a source, so only the status proves a join. Without a
        // record, members in the status prove it only during the join, while the source is frozen.
        let members_in_status = view.status().map_or(0, Status::member_count);
        let has_record =
            view.status().is_some_and(|status| status.bootstrap_with_existing_cluster.is_set());
        let is_proved = has_record || (members_in_status > 0 && view.is_joining());
        let replicas = usize::try_from(view.replicas()?).ok()?;
        if replicas == 0 && !is_proved {
            return None;
        }

        let is_hibernated = replicas == 0;
        let voters = if is_hibernated {
            // Stopped members keep their votes.
            usize::try_from(hibernated_size(&view)).unwrap_or(0).max(members_in_status).max(1)
        } else if members_in_status == 0 {
            replicas
        } else {
            // The lower number, since the source's quorum must not rely on voters that may not
            // exist.
            replicas.min(members_in_status)
        };
        let joiner = Joiner {
            namespace: namespace.to_owned(),
            name: view.name().to_owned(),
            voters,
            is_hibernated,
            is_proved,
            is_run_by_controller: view.has_finalizer(LEAVE_FINALIZER),
            // `as_joiner_of` counts them for each source.
            named_members: 0,
        };
        Some(Self { joiner, sources })
    }

    /// Returns the joining Etcd, if it names a member of `source`.
    pub(crate) fn as_joiner_of(&self, source: &PeerUrls<'_>) -> Option<Joiner> {
        if (self.joiner.namespace.as_str(), self.joiner.name.as_str()) == source.etcd {
            return None;
        }

        let named_members = self.sources.iter().filter(|peer| source.has_member(peer)).count();
        (named_members > 0).then(|| Joiner { named_members, ..self.joiner.clone() })
    }

    /// Returns about how much memory the join takes.
    pub(crate) fn bytes(&self) -> usize {
        let urls = self.sources.iter().flat_map(|peer| &peer.urls);
        urls.map(|url| size_of_val(url) + url.name().map_or(0, str::len)).sum()
    }
}

/// The URLs at which other members reach the members of an Etcd.
pub(crate) struct PeerUrls<'a> {
    /// Namespace and name, which make the DNS names of the pods.
    etcd: (&'a str, &'a str),
    /// The advertised URLs, and those of members outside of pods.
    others: Vec<Address>,
}

impl<'a> PeerUrls<'a> {
    pub(crate) fn from_view(view: &View<'a>) -> Self {
        let port = view.config().and_then(|config| config.server_port.number());
        let port = port.unwrap_or_else(|| PEER_PORT.into());
        let external = view.external_addresses().filter_map(|host| {
            let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
            Address::read(&format!("http://{host}:{port}")).ok()
        });
        let additional = view.additional_urls(Port::Peers).into_iter();

        let mut others: Vec<Address> = external.collect();
        others.extend(view.advertised_urls.iter().filter_map(|url| url.address().cloned()));
        others.extend(additional.filter_map(|url| url.read.ok()));
        Self { etcd: (view.namespace, view.name()), others }
    }

    /// Whether a source member is one of this Etcd's. If the member has a pod's DNS name, that
    /// alone decides. Another namespace may have an Etcd with the same member names, and with a
    /// copy of the advertised URLs.
    fn has_member(&self, peer: &SourcePeer) -> bool {
        if let Some(etcd) = peer.etcd() {
            return etcd == self.etcd;
        }
        peer.urls.iter().any(|url| self.others.iter().any(|own| own.place() == url.place()))
    }
}

/// Whether the user says that the members of the source were removed by hand.
pub(crate) fn are_sources_removed(view: &View<'_>) -> bool {
    view.annotation(SOURCES_REMOVED) == Some("true")
}
