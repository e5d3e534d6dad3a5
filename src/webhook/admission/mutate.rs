//! Makes the changes of `/mutate`: normalizes URLs, notes the size of a cluster that etcd-druid
//! hibernates, and restores the deletion protection that an update drops.
//!
//! One URL has several *spellings*, such as `https://A:2380/` and the canonical `https://a:2380`.
//! If the stored object has the same URL in the same list, the URL gets the stored spelling.
//! Members are matched by name for that, not by position. A new URL gets the canonical spelling.
//! A URL with other errors stays as it is, and so do all URLs if `canonical-url` is off.
//!
//! Server-side apply adds the manifest's spelling next to the stored one in `peerUrls` and
//! `clientEndpoints`. On an update, the resulting duplicates are removed.

use super::hibernation::note_size;
use super::protection::keep_protection;
use super::stored_urls::{PortRule, StoredList, StoredLists, StoredUrls, Texts};
use crate::base::text::phrase::{phrase, quote};
use crate::base::text::shortened;
use crate::etcd::{
    Address, Bootstrap, Etcd, EtcdConfig, Field, Text, UrlsOfMembers, canonical, has_usual_spelling,
};
use crate::rules::{CANONICAL_URL, EffectiveLevels, Finding, RuleLevel, warning};
use json_patch::{PatchOperation, RemoveOperation, ReplaceOperation};
use jsonptr::{Pointer, PointerBuf, Token};
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

/// The result of mutation.
#[derive(Debug, Default)]
pub(crate) struct Rewrite {
    /// The JSON Patch operations, in the order in which to apply them.
    pub(crate) patch: Vec<PatchOperation>,
    /// One warning for each URL whose spelling changes, and one if the deletion protection is kept.
    pub(crate) warnings: Vec<Finding>,
    /// The new spelling of each client endpoint that gets one, by its former spelling.
    pub(super) respelled_endpoints: HashMap<String, String>,
    /// Whether the request is an update.
    is_update: bool,
}

/// Maximum number of URLs in an object that is mutated. The limit keeps a response from being
/// longer than its review. The limit is over twice what validation allows, so an object with more
/// is rejected anyway.
pub(super) const URLS_MAX: usize = 500;
/// Maximum length of a URL in a warning, in characters. A warning has room for two.
const SPELLING_MAX: usize = 95;

/// A list of URLs in the manifest.
#[derive(Clone, Copy)]
struct UrlList<'t> {
    /// The path below `spec.etcd`.
    tokens: &'t [Token<'t>],
    /// Whether the list is a set, from which an update removes duplicates.
    is_set: bool,
}

/// Mutates an object in place, and returns the patch that does the same. On UPDATE, `old` is the
/// stored object.
pub(crate) fn rewrite(
    new: &mut Etcd<'_>,
    old: Option<&Etcd<'_>>,
    levels: &EffectiveLevels,
) -> Rewrite {
    let mut mutation = Rewrite { is_update: old.is_some(), ..Rewrite::default() };
    if let Some(old) = old {
        mutation.patch.extend(note_size(new, old));
    }

    let stored = old.and_then(|old| old.spec.get()).and_then(|spec| spec.etcd.get());
    if let Some(config) = new.spec.get_mut().and_then(|spec| spec.etcd.get_mut())
        && levels.of_warning(CANONICAL_URL) != RuleLevel::Off
        && url_count(config) <= URLS_MAX
    {
        mutation.mutate_bootstrap(
            config,
            stored.and_then(|old| old.bootstrap_with_existing_cluster.get()),
        );
        mutation.mutate_advertise_peer_urls(config, stored);
        mutation.mutate_advertised_urls(config, stored);
    }

    // This compares the new spec with the stored one. It comes after the URLs have got their stored
    // spellings, so that another spelling doesn't count as a change.
    if let Some(old) = old
        && let Some((operation, warning)) = keep_protection(new, old)
    {
        mutation.patch.push(operation);
        mutation.warnings.push(warning);
    }
    mutation
}

fn url_count(config: &EtcdConfig<'_>) -> usize {
    let bootstrap = config.bootstrap_with_existing_cluster.get();
    let members = bootstrap.and_then(|bootstrap| bootstrap.members.get());
    let length = |urls: &Field<Texts<'_>>| urls.get().map_or(0, Vec::len);
    let peers: usize = valid_entries(members).map(|member| length(&member.peer_urls)).sum();
    let advertise_peer_urls: usize = valid_entries(config.additional_advertise_peer_urls.get())
        .map(|entry| length(&entry.urls))
        .sum();
    let blocks = config.additional_advertised_urls.get().into_iter();
    let advertised_urls: usize = blocks
        .flat_map(|all| [&all.client_urls, &all.peer_urls])
        .flat_map(|block| valid_entries(block.get().and_then(|block| block.members.get())))
        .map(|member| length(&member.urls))
        .sum();
    let endpoints = bootstrap.map_or(0, |bootstrap| length(&bootstrap.client_endpoints));
    peers + advertise_peer_urls + advertised_urls + endpoints
}

/// Returns the entries of a list that have the right type.
fn valid_entries<T>(list: Option<&Vec<Field<T>>>) -> impl Iterator<Item = &T> {
    list.into_iter().flatten().filter_map(Field::get)
}

impl Rewrite {
    fn mutate_bootstrap(&mut self, new: &mut EtcdConfig<'_>, stored: Option<&Bootstrap<'_>>) {
        const BLOCK: &str = "bootstrapWithExistingCluster";

        let Some(bootstrap) = new.bootstrap_with_existing_cluster.get_mut() else { return };
        let stored_members = stored.and_then(|stored| stored.members.get()).into_iter().flatten();
        let stored_members = StoredLists::new(stored_members.map(|member| match member.get() {
            Some(member) => StoredList { member: member.name.text(), urls: member.peer_urls.get() },
            None => StoredList::default(),
        }));

        for (index, member) in bootstrap.members.get_mut().into_iter().flatten().enumerate() {
            let Some(member) = member.get_mut() else { continue };
            let tokens = [BLOCK.into(), "members".into(), index.into(), "peerUrls".into()];
            let list = UrlList { tokens: &tokens, is_set: true };
            let stored = stored_members.of_member(index, member.name.text());
            self.mutate_list(list, &mut member.peer_urls, &stored);
        }

        let endpoints = stored.and_then(|stored| stored.client_endpoints.get());
        let stored =
            StoredUrls { urls: endpoints, at_same_index: endpoints, port: PortRule::Optional };
        let tokens = [BLOCK.into(), "clientEndpoints".into()];
        let list = UrlList { tokens: &tokens, is_set: true };
        self.respelled_endpoints = self.mutate_list(list, &mut bootstrap.client_endpoints, &stored);
    }

    /// Mutates `additionalAdvertisePeerURLs`, which has only peer URLs.
    fn mutate_advertise_peer_urls(
        &mut self,
        new: &mut EtcdConfig<'_>,
        stored: Option<&EtcdConfig<'_>>,
    ) {
        let stored = stored
            .and_then(|stored| stored.additional_advertise_peer_urls.get())
            .into_iter()
            .flatten();
        let stored = StoredLists::new(stored.map(|entry| match entry.get() {
            Some(entry) => StoredList { member: entry.member_name.text(), urls: entry.urls.get() },
            None => StoredList::default(),
        }));

        for (index, entry) in
            new.additional_advertise_peer_urls.get_mut().into_iter().flatten().enumerate()
        {
            let Some(entry) = entry.get_mut() else { continue };
            let tokens = ["additionalAdvertisePeerURLs".into(), index.into(), "urls".into()];
            let list = UrlList { tokens: &tokens, is_set: false };
            let stored = stored.of_member(index, entry.member_name.text());
            self.mutate_list(list, &mut entry.urls, &stored);
        }
    }

    /// Mutates `additionalAdvertisedURLs`, which has a block of client URLs and one of peer URLs.
    fn mutate_advertised_urls(
        &mut self,
        new: &mut EtcdConfig<'_>,
        stored: Option<&EtcdConfig<'_>>,
    ) {
        let Some(new) = new.additional_advertised_urls.get_mut() else { return };
        let stored = stored.and_then(|stored| stored.additional_advertised_urls.get());

        let clients = stored.and_then(|stored| stored.client_urls.get());
        self.mutate_advertised_urls_block("clientURLs", &mut new.client_urls, clients);
        let peers = stored.and_then(|stored| stored.peer_urls.get());
        self.mutate_advertised_urls_block("peerURLs", &mut new.peer_urls, peers);
    }

    fn mutate_advertised_urls_block(
        &mut self,
        name: &'static str,
        new: &mut Field<UrlsOfMembers<'_>>,
        stored: Option<&UrlsOfMembers<'_>>,
    ) {
        const FIELD: &str = "additionalAdvertisedURLs";

        let Some(block) = new.get_mut() else { return };
        let stored = stored.and_then(|stored| stored.members.get()).into_iter().flatten();
        let stored = StoredLists::new(stored.map(|member| match member.get() {
            Some(member) => StoredList { member: member.name.text(), urls: member.urls.get() },
            None => StoredList::default(),
        }));

        for (index, member) in block.members.get_mut().into_iter().flatten().enumerate() {
            let Some(member) = member.get_mut() else { continue };
            let tokens = [FIELD.into(), name.into(), "members".into(), index.into(), "urls".into()];
            let list = UrlList { tokens: &tokens, is_set: false };
            let stored = stored.of_member(index, member.name.text());
            self.mutate_list(list, &mut member.urls, &stored);
        }
    }

    /// Changes the spellings in one list, and removes the duplicates from a set. Returns a map from
    /// each changed spelling to the new one.
    fn mutate_list(
        &mut self,
        list: UrlList<'_>,
        urls: &mut Field<Texts<'_>>,
        stored: &StoredUrls<'_>,
    ) -> HashMap<String, String> {
        let mut respelled = HashMap::new();
        let Some(urls) = urls.get_mut() else { return respelled };
        if stored.equals(urls) {
            return respelled;
        }

        let stored_texts: HashSet<&str> = stored.texts().collect();
        let by_address = stored.by_address();
        let mut seen: HashSet<String> = HashSet::new();
        let mut dropped = Vec::new();
        for (index, url) in urls.iter_mut().enumerate() {
            let Some(text) = url.text() else { continue };
            let new_spelling =
                if stored_texts.contains(text) { None } else { rewrite_url(text, &by_address) };
            if let Some(new_spelling) = &new_spelling {
                self.warn(text, new_spelling, &list.path(index));
                respelled.insert(text.to_owned(), new_spelling.clone());
            }

            let is_duplicate = self.is_update
                && list.is_set
                && !seen.insert(new_spelling.clone().unwrap_or_else(|| text.to_owned()));
            if is_duplicate {
                dropped.push(index);
            } else if let Some(new_spelling) = new_spelling {
                let replace =
                    ReplaceOperation { path: list.path(index), value: new_spelling.clone().into() };
                self.patch.push(PatchOperation::Replace(replace));
                *url = Field::Set(Text(Cow::Owned(new_spelling)));
            }
        }

        // Starts at the end, so that the indices of the other entries stay valid.
        for index in dropped.into_iter().rev() {
            urls.remove(index);
            self.patch.push(PatchOperation::Remove(RemoveOperation { path: list.path(index) }));
        }
        respelled
    }

    fn warn(&mut self, from: &str, new_spelling: &str, place: &Pointer) {
        let shown = |text: &str| quote(&shortened(text, SPELLING_MAX));
        let sentence = phrase!("{} is stored as {}", shown(from), shown(new_spelling));
        self.warnings
            .push(warning(to_field_path(place), sentence).without_fix().with_id(CANONICAL_URL));
    }
}

/// Converts the JSON pointer of a list entry to a field path.
fn to_field_path(place: &Pointer) -> String {
    let tokens = place.tokens().map(|token| token.decoded().into_owned());
    tokens.fold(String::new(), |path, token| match token.parse::<usize>() {
        Ok(index) => format!("{path}[{index}]"),
        Err(_) if path.is_empty() => token,
        Err(_) => format!("{path}.{token}"),
    })
}

impl UrlList<'_> {
    fn path(&self, index: usize) -> PointerBuf {
        let block = ["spec".into(), "etcd".into()];
        let tokens =
            block.into_iter().chain(self.tokens.iter().cloned()).chain([Token::from(index)]);
        PointerBuf::from_tokens(tokens)
    }
}

/// Returns the new spelling of a URL that isn't stored, or `None` if the spelling doesn't change.
fn rewrite_url(text: &str, by_address: &HashMap<Address, &str>) -> Option<String> {
    // A shortcut without parsing: nothing is stored, and `canonical` wouldn't change the text.
    if by_address.is_empty() && has_usual_spelling(text) {
        return None;
    }

    let canonical = canonical(text);
    let address = Address::read(canonical.as_deref().unwrap_or(text)).ok();
    let as_stored =
        address.and_then(|address| by_address.get(&address).map(|text| (*text).to_owned()));
    as_stored.or(canonical).filter(|new_spelling| new_spelling != text)
}
