//! Looks up the URLs of the stored object for `/mutate`. If an update writes `https://A:2380/`
//! where `https://a:2380` is stored, the stored spelling stays.

use std::collections::HashMap;

use crate::etcd::{Address, Field, Text};

pub(super) type Texts<'a> = Vec<Field<Text<'a>>>;

/// Whether the URLs of a list need a port. If so, stored URLs without one aren't compared by
/// address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PortRule {
    Required,
    Optional,
}

/// The stored URLs of one member. Both fields are `None` for an entry of the wrong type.
#[derive(Default)]
pub(super) struct StoredList<'s, 'a> {
    pub(super) member: Option<&'s str>,
    pub(super) urls: Option<&'s Texts<'a>>,
}

/// The stored lists of one kind, such as the peer URLs of all source members.
pub(super) struct StoredLists<'s, 'a> {
    /// The lists in the order of the stored manifest.
    lists: Vec<StoredList<'s, 'a>>,
    /// The lists by member name. If several members have the same name, the first one counts.
    by_name: HashMap<&'s str, &'s Texts<'a>>,
}

impl<'s, 'a> StoredLists<'s, 'a> {
    /// Creates the collection from all entries, including entries of the wrong type, so that the
    /// indices match the manifest.
    pub(super) fn new(lists: impl Iterator<Item = StoredList<'s, 'a>>) -> Self {
        let lists: Vec<_> = lists.collect();
        let mut by_name = HashMap::new();
        for list in &lists {
            if let Some(name) = list.member
                && let Some(urls) = list.urls
            {
                by_name.entry(name).or_insert(urls);
            }
        }

        Self { lists, by_name }
    }

    /// Returns the stored URLs of the member with this name, for comparison with the new list at
    /// `index`.
    pub(super) fn of_member(&self, index: usize, name: Option<&str>) -> StoredUrls<'_> {
        let urls = name.and_then(|name| self.by_name.get(name)).copied();
        let at_same_index = match self.lists.get(index) {
            Some(list) if list.member == name => list.urls,
            _ => None,
        };
        StoredUrls { urls, at_same_index, port: PortRule::Required }
    }
}

/// The stored URLs that one list is compared with.
pub(super) struct StoredUrls<'s> {
    /// The URLs whose spellings are kept: those of the stored member with the same name.
    pub(super) urls: Option<&'s Texts<'s>>,
    /// The URLs of the stored member at the same index, unless the two members' names differ. This
    /// only serves to recognize an unchanged list, even that of a member without a name.
    pub(super) at_same_index: Option<&'s Texts<'s>>,
    pub(super) port: PortRule,
}

impl<'s> StoredUrls<'s> {
    /// Whether a list equals the stored list at the same index, so that no URL is new.
    pub(super) fn equals(&self, urls: &Texts<'_>) -> bool {
        self.at_same_index.is_some_and(|stored| stored == urls)
    }

    /// Lists the stored URLs as they are written.
    pub(super) fn texts(&self) -> impl Iterator<Item = &'s str> {
        self.urls.into_iter().flatten().filter_map(Field::text)
    }

    /// Returns the stored URLs by scheme and address. If a URL has several spellings, the first one
    /// counts.
    pub(super) fn by_address(&self) -> HashMap<Address, &'s str> {
        let mut texts = HashMap::new();
        for text in self.texts() {
            let Ok(address) = Address::read(text) else { continue };
            if self.port == PortRule::Optional || address.port.is_some() {
                texts.entry(address).or_insert(text);
            }
        }
        texts
    }
}
