//! Finds the client endpoints of a cluster in DNS SRV records, as etcdctl does.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

const RESOLVER_CONFIG: &str = "/etc/resolv.conf";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Why DNS gives no endpoints.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DiscoveryError {
    #[error("can't read {path}: {0}", path = RESOLVER_CONFIG)]
    ResolverConfig(io::Error),
    #[error(
        "DNS has no SRV record _etcd-client{suffix}._tcp.{domain} or \
         _etcd-client-ssl{suffix}._tcp.{domain}{}: correct the domain, or give --endpoints",
        .last_error.as_ref().map_or_default(|error| format!(" ({error})"))
    )]
    NoRecords { domain: String, suffix: String, last_error: Option<io::Error> },
}

/// Returns the URLs in the records of a domain. `name` is the suffix of `--discovery-srv-name`.
pub(crate) async fn discover_endpoints(
    domain: &str,
    name: Option<&str>,
) -> Result<Vec<String>, DiscoveryError> {
    let text = tokio::fs::read(RESOLVER_CONFIG).await.map_err(DiscoveryError::ResolverConfig)?;
    let (config, _) = resolv_conf::Config::parse_with_errors(&text);
    let servers: Vec<SocketAddr> =
        config.get_nameservers_or_local().iter().map(|ip| (IpAddr::from(ip), 53).into()).collect();

    // As a resolver does, also try the search domains, unless the name is fully qualified.
    let mut domains = vec![domain.to_owned()];
    if !domain.ends_with('.') {
        domains
            .extend(config.get_last_search_or_domain().map(|search| format!("{domain}.{search}")));
    }
    let suffix = name.map_or_default(|name| format!("-{name}"));

    let mut last_error = None;
    for domain in domains {
        let mut urls = Vec::new();
        for (service, scheme) in [("etcd-client-ssl", "https"), ("etcd-client", "http")] {
            match look_up(&servers, &format!("_{service}{suffix}._tcp.{domain}")).await {
                Ok(found) => {
                    urls.extend(found.iter().map(|address| format!("{scheme}://{address}")));
                }
                Err(error) => last_error = Some(error),
            }
        }

        if !urls.is_empty() {
            urls.sort();
            return Ok(urls);
        }
    }

    Err(DiscoveryError::NoRecords { domain: domain.to_owned(), suffix, last_error })
}

/// Returns host and port of each record, from the first server that answers.
async fn look_up(servers: &[SocketAddr], name: &str) -> io::Result<Vec<String>> {
    let mut query = Packet::new_query(fastrand::u16(..));
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    // Only multicast DNS uses this flag.
    let unicast_response = false;
    query.questions.push(Question::new(
        Name::new(name).map_err(io::Error::other)?,
        TYPE::SRV.into(),
        CLASS::IN.into(),
        unicast_response,
    ));

    let mut answer = Err(io::Error::other("no name server"));
    for server in servers {
        answer = timeout(ANSWER_TIMEOUT, ask(*server, &query))
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        answer = answer.map_err(|error| io::Error::other(format!("{server}: {error}")));

        if answer.is_ok() {
            break;
        }
    }

    answer
}

/// Sends a query by UDP. If the answer is cut off, asks again by TCP.
async fn ask(server: SocketAddr, query: &Packet<'_>) -> io::Result<Vec<String>> {
    let bytes = query.build_bytes_vec().map_err(io::Error::other)?;
    let socket = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await?;
    socket.connect(server).await?;
    socket.send(&bytes).await?;

    let mut buffer = vec![0; 4096];
    let length = socket.recv(&mut buffer).await?;
    buffer.truncate(length);
    let is_cut_off =
        Packet::parse(&buffer).map_or(true, |answer| answer.has_flags(PacketFlag::TRUNCATION));
    if is_cut_off {
        // Over TCP, each message follows its length in two bytes.
        let mut stream = TcpStream::connect(server).await?;
        let length = u16::try_from(bytes.len()).map_err(io::Error::other)?;
        stream.write_all(&[&length.to_be_bytes(), &bytes[..]].concat()).await?;
        buffer.resize(stream.read_u16().await?.into(), 0);
        stream.read_exact(&mut buffer).await?;
    }

    let answer = Packet::parse(&buffer).map_err(io::Error::other)?;
    // `NameError` is NXDOMAIN: a valid answer without records.
    if answer.id() != query.id() || !matches!(answer.rcode(), RCODE::NoError | RCODE::NameError) {
        return Err(io::Error::other(format!(
            "the answer is {:?}, or about another query",
            answer.rcode()
        )));
    }

    Ok(answer.answers.iter().filter_map(|record| srv_address(&record.rdata)).collect())
}

/// Returns the host and the port of an SRV record.
fn srv_address(data: &RData<'_>) -> Option<String> {
    let RData::SRV(record) = data else { return None };
    Some(format!("{}:{}", record.target, record.port))
}
