//! An Etcd prepared for the rules: the parsed object, and values that are derived only once.

use super::hash::{HashMap, map_with_capacity};
use crate::etcd::desired::{Port, TlsSource};
use crate::etcd::druid::crd::EXTERNAL_ADDRESSES;
use crate::etcd::{
    Address, Backup, BackupPlace, Bootstrap, ConditionType, DRUID_FINALIZER, Etcd, EtcdConfig,
    ExternalMembers, Field, LEAVE_FINALIZER, MemberNames, Place, SourceMember, Spec, Status, Store,
    StoreType, Text, UrlError, is_rfc1123_label,
};
use std::fmt;
use std::sync::{LazyLock, OnceLock};

/// Field path of the block that names the existing cluster.
pub(crate) const BOOTSTRAP: &str = "spec.etcd.bootstrapWithExistingCluster";
/// Field path of the further peer URLs of the Etcd's own members.
pub(crate) const ADVERTISED: &str = "spec.etcd.additionalAdvertisePeerURLs";
/// Field path of the TLS settings for peers.
pub(crate) const PEER_TLS: &str = Port::Peers.field(TlsSource::Own);
/// Field path of the TLS settings for clients.
pub(crate) const CLIENT_TLS: &str = Port::Clients.field(TlsSource::Own);

/// An Etcd prepared for the rules.
#[derive(Debug)]
pub struct View<'a> {
    /// The parsed object.
    pub(crate) etcd: &'a Etcd<'a>,
    /// The namespace of the request.
    pub(crate) namespace: &'a str,
    /// The source members with their indices, without entries of the wrong type.
    pub(crate) members: Vec<(usize, &'a SourceMember<'a>)>,
    /// The peer URLs of all source members.
    pub(crate) peer_urls: Vec<UrlAt<'a>>,
    /// The client endpoints of the source cluster.
    pub(crate) client_endpoints: Vec<UrlAt<'a>>,
    /// The further peer URLs of the Etcd's own members.
    pub(crate) advertised_urls: Vec<UrlAt<'a>>,
    /// The name of another Etcd that already has its backups in the same bucket and under the same
    /// prefix, if the caller has looked for such an Etcd.
    pub(crate) backup_place_of: Option<String>,
    /// Whether a deletion asks to keep the objects of the Etcd.
    pub(crate) is_orphaning: bool,
    /// The stored Etcds that name members of this Etcd as their source, if the caller has looked for
    /// such Etcds.
    pub(crate) joiners: Vec<Joiner>,
    /// Number of source members that belong to a hibernated Etcd, if the caller has looked for such
    /// Etcds.
    pub(crate) hibernated_sources: usize,
    /// Whether all values of Kubernetes' own types fit their schemas, once a rule has checked that.
    pub(crate) fits_schemas: OnceLock<bool>,
}

/// A stored Etcd that names members of another Etcd as its source.
#[derive(Clone, Debug)]
pub(crate) struct Joiner {
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// Number of its own members.
    pub(crate) voters: usize,
    pub(crate) is_hibernated: bool,
    /// Whether its status shows the join. Its spec proves nothing, since anyone can name any
    /// source.
    pub(crate) is_proved: bool,
    /// Whether etcd-warden's controller runs it.
    pub(crate) is_run_by_controller: bool,
    /// Number of the source Etcd's members that the joiner lists.
    pub(crate) named_members: usize,
}

/// Formats the namespace and the name.
impl fmt::Display for Joiner {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.name)
    }
}

/// A URL and its place in the manifest.
#[derive(Clone, Debug)]
pub(crate) struct UrlAt<'a, P = UrlPlace> {
    /// The place in the manifest.
    pub(crate) place: P,
    /// The URL as written.
    pub(crate) text: &'a str,
    /// The parsed URL, or the reason why the text is invalid.
    pub(crate) read: Result<Address, UrlError>,
}

impl<P> UrlAt<'_, P> {
    /// Returns the parsed URL, or `None` for an invalid URL.
    pub(crate) fn address(&self) -> Option<&Address> {
        self.read.as_ref().ok()
    }

    /// Returns the URL in a form that can be compared with other URLs.
    pub(crate) fn comparable(&self) -> ComparableUrl<'_> {
        self.address().map_or(ComparableUrl::Invalid(self.text), ComparableUrl::Parsed)
    }
}

/// A URL for comparisons. An invalid URL is compared by its text.
#[derive(PartialEq, Eq, Hash)]
pub(crate) enum ComparableUrl<'u> {
    Parsed(&'u Address),
    Invalid(&'u str),
}

/// The place of a URL in the manifest. Displays as the field path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UrlPlace {
    /// `peerUrls[1]` of source member 0.
    Peer(usize, usize),
    /// `clientEndpoints[0]`.
    Client(usize),
    /// `urls[1]` of `additionalAdvertisePeerURLs[0]`.
    Advertised(usize, usize),
}

impl UrlPlace {
    /// Returns the index of the member or entry that the URL belongs to.
    pub(crate) fn owner(self) -> usize {
        match self {
            Self::Peer(owner, _) | Self::Advertised(owner, _) => owner,
            Self::Client(_) => 0,
        }
    }
}

impl fmt::Display for UrlPlace {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Peer(member, url) => {
                write!(formatter, "{BOOTSTRAP}.members[{member}].peerUrls[{url}]")
            }
            Self::Client(endpoint) => write!(formatter, "{BOOTSTRAP}.clientEndpoints[{endpoint}]"),
            Self::Advertised(entry, url) => write!(formatter, "{ADVERTISED}[{entry}].urls[{url}]"),
        }
    }
}

impl<'a> View<'a> {
    /// Prepares an object for the rules.
    pub fn new(etcd: &'a Etcd<'a>, namespace: &'a str) -> Self {
        let mut view = Self::without_urls(etcd, namespace);
        if let Some(bootstrap) = view.bootstrap() {
            view.read_bootstrap(bootstrap);
        }

        view.read_advertised();
        view
    }

    /// Prepares an object for questions about its metadata, its status and its size. The lists of
    /// source members and of URLs stay empty, since parsing those is most of the cost.
    pub(crate) fn without_urls(etcd: &'a Etcd<'a>, namespace: &'a str) -> Self {
        Self {
            etcd,
            namespace,
            members: Vec::new(),
            peer_urls: Vec::new(),
            client_endpoints: Vec::new(),
            advertised_urls: Vec::new(),
            backup_place_of: None,
            is_orphaning: false,
            joiners: Vec::new(),
            hibernated_sources: 0,
            fits_schemas: OnceLock::new(),
        }
    }

    /// Prepares a variant of the same object, and keeps what the caller has looked up.
    pub(crate) fn with_etcd<'v>(&'v self, etcd: &'v Etcd<'v>) -> View<'v> {
        View {
            backup_place_of: self.backup_place_of.clone(),
            is_orphaning: self.is_orphaning,
            joiners: self.joiners.clone(),
            hibernated_sources: self.hibernated_sources,
            ..View::new(etcd, self.namespace)
        }
    }

    fn read_bootstrap(&mut self, bootstrap: &'a Bootstrap<'a>) {
        self.members = items(&bootstrap.members).collect();
        for &(member, source) in &self.members {
            let place = |url| UrlPlace::Peer(member, url);
            self.peer_urls.extend(parse_urls(&source.peer_urls, place, parse_source_peer_url));
        }
        self.client_endpoints =
            parse_urls(&bootstrap.client_endpoints, UrlPlace::Client, parse_client_endpoint)
                .collect();
    }

    fn read_advertised(&mut self) {
        let Some(etcd) = self.config() else { return };
        self.advertised_urls = items(&etcd.additional_advertise_peer_urls)
            .flat_map(|(entry, advertised)| {
                parse_urls(
                    &advertised.urls,
                    move |url| UrlPlace::Advertised(entry, url),
                    Address::with_port,
                )
            })
            .collect();
    }

    /// Returns `spec`.
    pub(crate) fn spec(&self) -> Option<&'a Spec<'a>> {
        self.etcd.spec.get()
    }

    /// Returns `spec.etcd`. An omitted block counts as empty, as in the CRD.
    pub(crate) fn config(&self) -> Option<&'a EtcdConfig<'a>> {
        static EMPTY: LazyLock<EtcdConfig<'static>> = LazyLock::new(EtcdConfig::default);
        let config = &self.spec()?.etcd;
        if config.is_absent() { Some(&*EMPTY) } else { config.get() }
    }

    /// Returns `spec.etcd.image`.
    pub(crate) fn image(&self) -> Option<&'a str> {
        self.config()?.image.text()
    }

    /// Returns `spec.backup`. An omitted block counts as empty, as in the CRD.
    pub(crate) fn backup(&self) -> Option<&'a Backup<'a>> {
        static EMPTY: LazyLock<Backup<'static>> = LazyLock::new(Backup::default);
        let backup = &self.spec()?.backup;
        if backup.is_absent() { Some(&*EMPTY) } else { backup.get() }
    }

    /// Returns `spec.backup.store`.
    pub(crate) fn store(&self) -> Option<&'a Store<'a>> {
        self.backup()?.store.get()
    }

    /// Returns the type of the backup store, if the provider is known.
    pub(crate) fn store_type(&self) -> Option<StoreType> {
        self.store()?.kind()
    }

    /// Returns `spec.etcd.bootstrapWithExistingCluster`.
    pub(crate) fn bootstrap(&self) -> Option<&'a Bootstrap<'a>> {
        self.config().and_then(|etcd| etcd.bootstrap_with_existing_cluster.get())
    }

    /// Returns `status`.
    pub(crate) fn status(&self) -> Option<&'a Status<'a>> {
        self.etcd.status.get()
    }

    /// Returns `metadata.name`, or an empty string if the API server hasn't generated the name yet.
    pub(crate) fn name(&self) -> &'a str {
        self.etcd.metadata.get().and_then(|metadata| metadata.name.text()).unwrap_or_default()
    }

    /// Returns the names of the Etcd's members. Returns `None` if the Etcd has no name yet or its
    /// prefix is invalid.
    pub(crate) fn member_names(&self) -> Option<MemberNames<'a>> {
        self.written_member_names().filter(|names| names.prefix.is_none_or(is_rfc1123_label))
    }

    /// Like [`Self::member_names`], with any text as the prefix.
    pub(crate) fn written_member_names(&self) -> Option<MemberNames<'a>> {
        let prefix = self.spec().map(|spec| &spec.member_name_prefix);
        let prefix = match prefix {
            None | Some(Field::Absent) => None,
            Some(Field::Set(prefix)) => Some(&**prefix),
            Some(Field::Wrong(_)) => return None,
        };
        (!self.name().is_empty()).then(|| MemberNames { prefix, name: self.name() })
    }

    /// Returns `spec.etcd.externallyManagedMembers`.
    pub(crate) fn external_members(&self) -> Option<&'a ExternalMembers<'a>> {
        self.config()?.externally_managed_members.get()
    }

    /// Returns the path of the field from which etcd-druid takes [`Self::external_addresses`].
    pub(crate) fn external_addresses_field(&self) -> &'static str {
        if self.external_members().is_some() {
            EXTERNAL_ADDRESSES.successor
        } else {
            EXTERNAL_ADDRESSES.path
        }
    }

    /// Returns the list of external addresses. If `externallyManagedMembers` is set, its list
    /// counts instead of the deprecated field, even if it is empty or absent.
    pub(crate) fn external_addresses_list(&self) -> Option<&'a Field<Vec<Field<Text<'a>>>>> {
        match self.external_members() {
            Some(members) => Some(&members.addresses),
            None => Some(&self.spec()?.externally_managed_member_addresses),
        }
    }

    /// Lists the addresses of members that run outside of pods. etcd-druid names such members after
    /// their addresses, not by ordinals.
    pub(crate) fn external_addresses(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let list = self.external_addresses_list();
        list.into_iter().flat_map(items).map(|(_, address)| &**address)
    }

    /// Whether the members run outside of pods.
    pub(crate) fn has_external_members(&self) -> bool {
        self.external_addresses().next().is_some()
    }

    /// Returns `spec.replicas`.
    pub(crate) fn replicas(&self) -> Option<i64> {
        self.spec().and_then(|spec| spec.replicas.number())
    }

    /// Returns the value of an annotation.
    pub(crate) fn annotation(&self, key: &str) -> Option<&'a str> {
        self.etcd.metadata.get()?.annotations.get()?.value(key)
    }

    /// Returns the place of the Etcd's backups, unless the old Etcd already had the same place.
    pub(crate) fn new_backup_place(&self, old: Option<&View<'_>>) -> Option<BackupPlace> {
        let place = |view: &View<'_>| BackupPlace::of(view.etcd, view.namespace);
        let new = place(self)?;
        let is_kept = old.and_then(place).is_some_and(|old| old == new);
        (!is_kept).then_some(new)
    }

    /// Whether the object has a finalizer.
    pub(crate) fn has_finalizer(&self, finalizer: &str) -> bool {
        let finalizers = self.etcd.metadata.get().map(|metadata| &metadata.finalizers);
        finalizers.is_some_and(|list| items(list).any(|(_, text)| &**text == finalizer))
    }

    /// Whether a new object comes from a backup of its namespace. Such an object still has its
    /// operator's finalizer, or has got a label from Velero.
    pub(crate) fn is_restored(&self) -> bool {
        let labels = self.etcd.metadata.get().and_then(|metadata| metadata.labels.get());
        self.has_finalizer(LEAVE_FINALIZER)
            || self.has_finalizer(DRUID_FINALIZER)
            || labels.is_some_and(|labels| labels.value("velero.io/restore-name").is_some())
    }

    /// Whether etcd-druid has taken charge of the object. Its status counts as well as its
    /// finalizer, since `kubectl replace` removes finalizers. `LEAVE_FINALIZER` is that of
    /// etcd-warden.
    pub(crate) fn is_run_by_druid(&self) -> bool {
        self.has_finalizer(DRUID_FINALIZER)
            || (self.status().is_some_and(is_written_by_druid)
                && !self.has_finalizer(LEAVE_FINALIZER))
    }

    /// Whether etcd-druid has yet to apply the spec. Meanwhile `status.members` may not be the real
    /// members, since etcd-druid derives that list from the new spec.
    pub(crate) fn awaits_druid(&self) -> bool {
        let generation = self.etcd.metadata.get().and_then(|it| it.generation.number());
        let observed = self.status().and_then(|status| status.observed_generation.number());
        observed.is_some() && observed < generation && self.is_run_by_druid()
    }

    /// Lists the stored Etcds whose status shows that they have joined this Etcd.
    pub(crate) fn proved_joiners(&self) -> impl Iterator<Item = &Joiner> {
        self.joiners.iter().filter(|joiner| joiner.is_proved)
    }

    /// Whether the object is terminating, which the deletion timestamp shows.
    pub(crate) fn is_terminating(&self) -> bool {
        self.etcd.metadata.get().is_some_and(|metadata| !metadata.deletion_timestamp.is_absent())
    }

    /// Whether the join into the existing cluster is complete.
    pub(crate) fn is_join_complete(&self) -> bool {
        self.status().is_some_and(Status::bootstrapped)
    }

    /// Whether the object joins an existing cluster and the join isn't complete yet.
    pub(crate) fn is_joining(&self) -> bool {
        self.bootstrap().is_some() && !self.is_join_complete()
    }

    /// Returns the peer URLs of the source members, by the member's index.
    pub(crate) fn urls_by_member(&self) -> HashMap<usize, Vec<&UrlAt<'a>>> {
        let mut members: HashMap<usize, Vec<&UrlAt<'a>>> = HashMap::default();
        for url in &self.peer_urls {
            members.entry(url.place.owner()).or_default().push(url);
        }
        members
    }

    /// Returns the advertised URLs of the Etcd's own members, by the member's name.
    pub(crate) fn urls_by_name(&self) -> HashMap<&'a str, Vec<&UrlAt<'a>>> {
        let Some(config) = self.config() else { return HashMap::default() };
        let entries: HashMap<usize, &str> = items(&config.additional_advertise_peer_urls)
            .filter_map(|(index, entry)| Some((index, entry.member_name.text()?)))
            .collect();

        let mut named: HashMap<&str, Vec<&UrlAt<'a>>> =
            entries.values().map(|name| (*name, Vec::new())).collect();
        for url in &self.advertised_urls {
            if let Some(urls) = entries.get(&url.place.owner()).and_then(|name| named.get_mut(name))
            {
                urls.push(url);
            }
        }
        named
    }
}

/// Both controllers write the condition `Ready`, and only etcd-warden's writes `Writable`.
fn is_written_by_druid(status: &Status<'_>) -> bool {
    let has = |kind: ConditionType| status.conditions_of(kind.into()).next().is_some();
    has(ConditionType::Ready) && !has(ConditionType::Writable)
}

fn parse_source_peer_url(url: &str) -> Result<Address, UrlError> {
    Address::with_underscores(url, Address::with_port)
}

fn parse_client_endpoint(url: &str) -> Result<Address, UrlError> {
    Address::with_underscores(url, Address::read)
}

/// Parses the URLs of a list with `read`. `place` turns an index into the URL's place in the
/// manifest.
fn parse_urls<'a>(
    list: &'a Field<Vec<Field<Text<'a>>>>,
    place: impl Fn(usize) -> UrlPlace,
    read: fn(&str) -> Result<Address, UrlError>,
) -> impl Iterator<Item = UrlAt<'a>> {
    items(list).map(move |(index, text)| UrlAt { place: place(index), text, read: read(text) })
}

/// Returns the valid URLs by address. Of several URLs with one address, the first counts.
pub(crate) fn by_address<'u, 'a, P>(
    urls: &'u [UrlAt<'a, P>],
) -> HashMap<Place<'u>, &'u UrlAt<'a, P>> {
    let mut places = map_with_capacity(urls.len());
    for url in urls {
        if let Ok(address) = &url.read {
            places.entry(address.place()).or_insert(url);
        }
    }
    places
}

/// Returns the entries of a list that have the right type, with their indices.
pub(crate) fn items<T>(list: &Field<Vec<Field<T>>>) -> impl Iterator<Item = (usize, &T)> {
    list.get()
        .into_iter()
        .flatten()
        .enumerate()
        .filter_map(|(index, item)| Some((index, item.get()?)))
}
