//! How an update edits the source cluster and the advertised URLs, in words. The order of URLs
//! makes no difference.

use super::change::Change;
use super::hash::{HashMap, HashSet};
use super::view::{ComparableUrl, UrlAt, View};
use crate::base::text::counted;
use crate::base::text::phrase::{Phrase, phrase, plain, quote};
use crate::etcd::Bootstrap;

/// Describes how an update edits the source members. Returns `None` if there is no edit.
pub(crate) fn describe_members_edit(change: &Change<'_>) -> Option<Phrase> {
    let old_names = member_names(change.old.bootstrap()?);
    let new_names = member_names(change.new.bootstrap()?);
    if old_names.len() != new_names.len() {
        return Some(phrase!(
            "{} would become {}",
            plain(counted(old_names.len(), "member")),
            new_names.len()
        ));
    }

    if is_reordered(change) {
        return Some("only the order of the members would change".into());
    }
    for (old, new) in old_names.iter().zip(&new_names) {
        if old != new {
            return Some(phrase!("{} would become {}", show_name(*old), show_name(*new)));
        }
    }

    let old_urls = change.old.urls_by_member();
    let new_urls = change.new.urls_by_member();
    for (member, name) in new_names.iter().enumerate() {
        let old = old_urls.get(&member).map_or_default(Vec::as_slice);
        let new = new_urls.get(&member).map_or_default(Vec::as_slice);
        if let Some(edit) = describe_urls_edit(old, new) {
            return Some(phrase!("peer URLs of {}: {}", show_name(*name), edit));
        }
    }

    None
}

/// Whether an update has the same source members in another order.
pub(crate) fn is_reordered(change: &Change<'_>) -> bool {
    let (Some(old), Some(new)) = (change.old.bootstrap(), change.new.bootstrap()) else {
        return false;
    };
    let old_names = member_names(old);
    let new_names = member_names(new);
    old_names != new_names
        && old_names.len() == new_names.len()
        && named_urls(change.old) == named_urls(change.new)
}

/// Returns each peer URL with the name of its member.
fn named_urls<'v>(view: &'v View<'_>) -> HashSet<(Option<&'v str>, ComparableUrl<'v>)> {
    let names: HashMap<usize, &str> =
        view.members.iter().filter_map(|(index, it)| Some((*index, it.name.text()?))).collect();
    let pair = |url: &'v UrlAt<'_>| (names.get(&url.place.owner()).copied(), url.comparable());
    view.peer_urls.iter().map(pair).collect()
}

fn member_names<'b>(bootstrap: &'b Bootstrap<'_>) -> Vec<Option<&'b str>> {
    bootstrap.members.get().into_iter().flatten().map(|member| member.get()?.name.text()).collect()
}

fn show_name(name: Option<&str>) -> Phrase {
    name.map_or_else(|| "a member without a name".into(), quote)
}

/// Describes how an update edits the client endpoints. Returns `None` if there is no edit.
pub(crate) fn describe_endpoints_edit(change: &Change<'_>) -> Option<Phrase> {
    let old: Vec<_> = change.old.client_endpoints.iter().collect();
    let new: Vec<_> = change.new.client_endpoints.iter().collect();
    describe_urls_edit(&old, &new)
}

/// Describes how an update edits the advertised URLs. Returns `None` if there is no edit.
pub(crate) fn describe_advertised_edit(change: &Change<'_>) -> Option<Phrase> {
    let old = change.old.urls_by_name();
    let new = change.new.urls_by_name();
    let mut names: Vec<&str> = old.keys().chain(new.keys()).copied().collect();
    names.sort_unstable();

    names.into_iter().find_map(|name| match (old.get(name), new.get(name)) {
        (Some(old), Some(new)) => {
            Some(phrase!("URLs of {}: {}", quote(name), describe_urls_edit(old, new)?))
        }
        (None, _) => Some(phrase!("URLs of {} would be added", quote(name))),
        (_, None) => Some(phrase!("URLs of {} would be removed", quote(name))),
    })
}

fn describe_urls_edit(old: &[&UrlAt<'_>], new: &[&UrlAt<'_>]) -> Option<Phrase> {
    let added = first_missing(new, old);
    let removed = first_missing(old, new);
    match (added, removed) {
        (None, None) => None,
        (Some(added), None) => Some(phrase!("{} would be added", quote(added))),
        (None, Some(removed)) => Some(phrase!("{} would be removed", quote(removed))),
        (Some(added), Some(removed)) => {
            Some(phrase!("{} would replace {}", quote(added), quote(removed)))
        }
    }
}

/// Returns the first of `urls` that isn't in `others`.
fn first_missing<'a>(urls: &[&UrlAt<'a>], others: &[&UrlAt<'_>]) -> Option<&'a str> {
    let present: HashSet<_> = others.iter().map(|url| url.comparable()).collect();
    let missing = urls.iter().find(|url| !present.contains(&url.comparable()))?;
    Some(missing.text)
}
