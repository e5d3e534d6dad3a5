//! The warning about a peer URL with the client port, or a client URL with the peer port.

use std::cell::LazyCell;
use std::fmt::Display;

use crate::base::text::phrase::{phrase, quote};
use crate::etcd::desired::Port;
use crate::etcd::{CLIENT_PORT, PEER_PORT};
use crate::rules::finding::{WarningCollector, warning};
use crate::rules::input::ports::etcd_ports;
use crate::rules::input::{UrlAt, View, by_address};

/// The ports on which a cluster listens.
#[derive(Clone, Copy)]
struct Listeners {
    peers: i64,
    clients: i64,
}

pub(super) fn swapped_port(view: &View<'_>, warnings: &mut WarningCollector) {
    // The source's ports aren't known, so etcd's defaults are assumed.
    let source = Listeners { peers: PEER_PORT.into(), clients: CLIENT_PORT.into() };
    for (port, urls, others) in [
        (Port::Peers, &view.peer_urls, &view.client_endpoints),
        (Port::Clients, &view.client_endpoints, &view.peer_urls),
    ] {
        let others = LazyCell::new(|| by_address(others));
        for url in urls.iter().filter(|url| is_swapped(url, port, source)) {
            // Skip an address that is in both lists: `url-peer-and-client` reports it.
            if url.address().is_some_and(|address| !others.contains_key(&address.place())) {
                warn(url, port, source, warnings);
            }
        }
    }

    let [peers, clients, _] = etcd_ports(view);
    let (Some(peers), Some(clients)) = (peers.number, clients.number) else { return };
    let own = Listeners { peers, clients };
    for url in view.advertised_urls.iter().filter(|url| is_swapped(url, Port::Peers, own)) {
        warn(url, Port::Peers, own, warnings);
    }
    for port in Port::ALL {
        for url in view.additional_urls(port).iter().filter(|url| is_swapped(url, port, own)) {
            warn(url, port, own, warnings);
        }
    }
}

/// Whether a URL that is meant for `port` has the number of the other port.
fn is_swapped<P>(url: &UrlAt<'_, P>, port: Port, listeners: Listeners) -> bool {
    let other = match port {
        Port::Peers => listeners.clients,
        Port::Clients => listeners.peers,
    };
    let written = url.address().and_then(|address| address.port);
    listeners.peers != listeners.clients && written.map(i64::from) == Some(other)
}

fn warn(
    url: &UrlAt<'_, impl Display>,
    port: Port,
    listeners: Listeners,
    warnings: &mut WarningCollector,
) {
    let (meant, written, usual) = match port {
        Port::Peers => ("peer", "client", listeners.peers),
        Port::Clients => ("client", "peer", listeners.clients),
    };
    let problem = phrase!("the {} URL {} has etcd's {} port", meant, quote(url.text), written);
    let fix = phrase!("write the {} port, usually {}", meant, usual);
    warnings.add(warning(&url.place, problem).fix(fix));
}
