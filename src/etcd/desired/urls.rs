//! The URLs that members advertise next to their pods' own, or instead of them.

use std::collections::BTreeMap;

use super::{Desired, Port};
use crate::etcd::resource::advertised::OwnedUrlsOfMembers;

/// The field with further peer URLs up to etcd-druid 0.38.
pub(crate) const FORMER_PEER_URLS: &str = "spec.etcd.additionalAdvertisePeerURLs";

/// The further URLs of one member, for one port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FurtherUrls<'a> {
    pub(crate) urls: &'a [String],
    /// Whether the member advertises only these.
    pub(crate) overrides: bool,
}

impl Port {
    /// Returns the path of the port's block in `additionalAdvertisedURLs`.
    pub(crate) const fn urls_field(self) -> &'static str {
        match self {
            Self::Peers => "spec.etcd.additionalAdvertisedURLs.peerURLs",
            Self::Clients => "spec.etcd.additionalAdvertisedURLs.clientURLs",
        }
    }
}

impl<'a> Desired<'a> {
    /// Returns the port's block in `additionalAdvertisedURLs`.
    pub(crate) fn urls_block(self, port: Port) -> Option<&'a OwnedUrlsOfMembers> {
        let blocks = self.spec.etcd.additional_advertised_urls.as_ref()?;
        match port {
            Port::Peers => blocks.peer_urls.as_ref(),
            Port::Clients => blocks.client_urls.as_ref(),
        }
    }

    /// Maps members to their further URLs. A member's first entry counts, as in etcd-druid.
    /// `additionalAdvertisePeerURLs` comes first, since earlier releases read only that field.
    pub(crate) fn further_urls(self, port: Port) -> BTreeMap<&'a str, FurtherUrls<'a>> {
        let mut all = BTreeMap::new();
        if port == Port::Peers {
            for entry in &self.spec.etcd.additional_advertise_peer_urls {
                let further = FurtherUrls { urls: &entry.urls, overrides: false };
                all.entry(entry.member_name.as_str()).or_insert(further);
            }
        }

        if let Some(block) = self.urls_block(port) {
            let overrides = block.override_default_url;
            for entry in &block.members {
                let further = FurtherUrls { urls: &entry.urls, overrides };
                all.entry(entry.name.as_str()).or_insert(further);
            }
        }
        all
    }
}
