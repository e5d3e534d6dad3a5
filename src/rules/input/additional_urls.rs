//! The URLs in `additionalAdvertisedURLs`.

use std::fmt;

use super::ADDITIONAL_URLS;
use super::view::{UrlAt, View, items};
use crate::etcd::desired::Port;
use crate::etcd::{Address, UrlsOfMembers};

/// The place of a URL in `additionalAdvertisedURLs`. Displays as the field path.
pub(crate) struct AdditionalUrlPlace {
    port: Port,
    pub(crate) member: usize,
    url: usize,
}

impl fmt::Display for AdditionalUrlPlace {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}[{}].urls[{}]", members_field(self.port), self.member, self.url)
    }
}

/// Returns the field path of the members with further URLs for a port.
pub(crate) fn members_field(port: Port) -> String {
    let block = match port {
        Port::Peers => "peerURLs",
        Port::Clients => "clientURLs",
    };
    format!("{ADDITIONAL_URLS}.{block}.members")
}

impl<'a> View<'a> {
    pub(crate) fn additional_block(&self, port: Port) -> Option<&'a UrlsOfMembers<'a>> {
        let all = self.config()?.additional_advertised_urls.get()?;
        match port {
            Port::Peers => all.peer_urls.get(),
            Port::Clients => all.client_urls.get(),
        }
    }

    pub(crate) fn additional_urls(&self, port: Port) -> Vec<UrlAt<'a, AdditionalUrlPlace>> {
        let Some(block) = self.additional_block(port) else { return Vec::new() };
        let mut urls = Vec::new();
        for (member, entry) in items(&block.members) {
            for (url, text) in items(&entry.urls) {
                let place = AdditionalUrlPlace { port, member, url };
                urls.push(UrlAt { place, text, read: Address::with_port(text) });
            }
        }
        urls
    }
}
