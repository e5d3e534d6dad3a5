//! Parses and compares peer and client URLs in the same way as etcd and DNS resolvers.
//!
//! etcd reads a URL with Go's `net/url`, which takes the text as written. The crate `url` follows
//! the URL standard of browsers, which repairs the text first. With that crate, the rules would
//! validate a different URL than etcd gets:
//!
//! | text | `net/url` | `url` |
//! |---|---|---|
//! | `http://h:80` | has a port, which etcd requires of a peer URL | the same as `http://h` |
//! | `http://h:1/` | has a path, which etcd rejects in a peer URL | the same as `http://h:1` |
//! | `http://010.0.0.1:1` | keeps the host | the host `8.0.0.1` |
//! | `http://%68:1`, `http:h:1` | an error, or no host | the same as `http://h:1` |
//! | `http://xn--a.example:1` | keeps the host | an error |
//!
//! `Host::parse` repairs hosts in the same way, so only the type comes from `url`. `std::net`
//! parses IP addresses.

use super::names::{LABEL_MAX, is_rfc1123_subdomain};
use super::url_error::{URL_MAX, UrlError};
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::net::{Ipv4Addr, Ipv6Addr};
use url::Host;

/// A URL that has a scheme, a host and optionally a port, and nothing else. Two addresses are equal
/// if they have the same scheme and the same [`Place`].
#[derive(Clone, Debug)]
pub(crate) struct Address {
    /// Whether the scheme is `https`; otherwise the scheme is `http`.
    pub https: bool,
    /// DNS name in lower case, or IP address.
    host: Host<String>,
    /// Port, if the URL has one.
    pub port: Option<u16>,
}

impl Address {
    /// Parses a URL. The port is optional here; [`Self::with_port`] requires a port.
    pub(crate) fn read(text: &str) -> Result<Self, UrlError> {
        match Self::read_usual(text) {
            Some(address) => Ok(address),
            None => Self::read_any(text),
        }
    }

    /// The fast path for a valid URL with a port, which nearly every URL is. A valid host and port
    /// leave no room for any other error.
    fn read_usual(text: &str) -> Option<Self> {
        let secure = text.strip_prefix("https://");
        let authority = secure.or_else(|| text.strip_prefix("http://"))?;
        let colon = authority.bytes().rposition(|byte| byte == b':')?;
        let host = authority.get(..colon)?;
        let port = authority.get(colon + 1..)?;
        Some(Self {
            https: secure.is_some(),
            port: Some(read_port(port).ok()?),
            host: read_host(host).ok()?,
        })
    }

    fn read_any(text: &str) -> Result<Self, UrlError> {
        check_characters(text)?;
        let (scheme, rest) = text.split_once("://").ok_or(UrlError::NoScheme)?;
        let https = read_scheme(scheme)?;
        let (authority, tail) =
            rest.split_at(rest.find(['/', '?', '#', '\\']).unwrap_or(rest.len()));
        check_tail(tail)?;

        if authority.contains('@') {
            return Err(UrlError::UserInfo);
        }

        let (host, port) = split_port(authority)?;
        Ok(Self { https, host: read_host(host)?, port: port.map(read_port).transpose()? })
    }

    /// Parses a URL that must have a port.
    pub(crate) fn with_port(text: &str) -> Result<Self, UrlError> {
        let address = Self::read(text)?;
        if address.port.is_none() {
            return Err(UrlError::NoPort(crate::base::text::shortened(
                text,
                crate::base::text::VALUE_MAX,
            )));
        }
        Ok(address)
    }

    /// Parses a URL with `read`, and allows underscores in its host, as etcd does. Docker Compose
    /// creates such names.
    pub(crate) fn with_underscores(
        text: &str,
        read: fn(&str) -> Result<Self, UrlError>,
    ) -> Result<Self, UrlError> {
        let error = match read(text) {
            Err(error @ UrlError::NotName(_)) => error,
            other => return other,
        };
        // Check the URL with a letter for each underscore, and then put the real host back. It is
        // between the colons of `SCHEME://HOST:PORT`.
        let address = read(&text.replace('_', "z")).map_err(|_| error)?;
        let host = text.split(':').nth(1).unwrap_or_default().trim_start_matches('/');
        Ok(Self { host: Host::Domain(host.to_ascii_lowercase()), ..address })
    }

    /// Returns where the URL leads.
    pub(crate) fn place(&self) -> Place<'_> {
        Place { host: self.comparable_host(), port: self.port }
    }

    fn comparable_host(&self) -> ComparableHost<'_> {
        match &self.host {
            Host::Domain(name) => ComparableHost::Name(name.strip_suffix('.').unwrap_or(name)),
            Host::Ipv4(ip) => ComparableHost::V4(*ip),
            Host::Ipv6(ip) => {
                ip.to_ipv4_mapped().map_or(ComparableHost::V6(*ip), ComparableHost::V4)
            }
        }
    }

    /// Returns why other pods can't reach this host, or `None` for a reachable host.
    pub(crate) fn unreachable(&self) -> Option<&'static str> {
        match self.comparable_host() {
            ComparableHost::V4(ip) => unreachable_v4(ip),
            ComparableHost::V6(ip) => unreachable_v6(ip),
            ComparableHost::Name(name) => {
                is_local_name(name).then_some("a name of the machine itself")
            }
        }
    }

    /// Returns the host's DNS name without a trailing dot, or `None` for an IP address.
    pub(crate) fn name(&self) -> Option<&str> {
        match self.comparable_host() {
            ComparableHost::Name(name) => Some(name),
            ComparableHost::V4(_) | ComparableHost::V6(_) => None,
        }
    }
}

/// Formats the URL with scheme and host in lower case, IPv6 addresses as in RFC 5952, and no path.
impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.https { "https" } else { "http" };
        match &self.host {
            // For IPv4-mapped addresses, the URL standard's spelling differs from RFC 5952.
            Host::Ipv6(ip) => write!(formatter, "{scheme}://[{ip}]")?,
            host => write!(formatter, "{scheme}://{host}")?,
        }

        match self.port {
            Some(port) => write!(formatter, ":{port}"),
            None => Ok(()),
        }
    }
}

/// Returns the canonical spelling of a URL: no surrounding white space, scheme and host in lower
/// case, no lone `/` after the authority. Returns `None` if the text is invalid in any other way.
pub(crate) fn canonical(text: &str) -> Option<String> {
    let trimmed = text.trim();
    let bare = trimmed.strip_suffix('/').unwrap_or(trimmed);
    Address::read(bare).ok().map(|address| address.to_string())
}

/// Whether [`canonical`] would certainly not respell a text. This check is much faster than
/// parsing, and also returns `false` for some canonical URLs.
pub(crate) fn has_usual_spelling(text: &str) -> bool {
    // The range has `-`, `.`, `/`, the digits and `:`.
    let is_usual = |byte: u8| byte.is_ascii_lowercase() || (b'-'..=b':').contains(&byte);
    text.bytes().all(is_usual) && !text.ends_with('/')
}

impl Address {
    fn comparable(&self) -> (bool, Place<'_>) {
        (self.https, self.place())
    }
}

impl PartialEq for Address {
    fn eq(&self, other: &Self) -> bool {
        self.comparable() == other.comparable()
    }
}

impl Eq for Address {}

impl Hash for Address {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.comparable().hash(state);
    }
}

impl Ord for Address {
    fn cmp(&self, other: &Self) -> Ordering {
        self.comparable().cmp(&other.comparable())
    }
}

impl PartialOrd for Address {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Where a URL leads: a host and a port. The scheme, upper case, a trailing dot and the spelling of
/// an IPv6 address make no difference. A missing port differs from every port, as in the CRD.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Place<'a> {
    host: ComparableHost<'a>,
    /// The port, if the URL has one.
    pub port: Option<u16>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum ComparableHost<'a> {
    /// A DNS name without a trailing dot.
    Name(&'a str),
    /// An IPv4 address, including an address that was written as IPv4-mapped IPv6.
    V4(Ipv4Addr),
    /// Any other IPv6 address.
    V6(Ipv6Addr),
}

/// Displays the host.
impl fmt::Display for ComparableHost<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => formatter.write_str(name),
            Self::V4(ip) => ip.fmt(formatter),
            Self::V6(ip) => ip.fmt(formatter),
        }
    }
}

/// A peer URL or client URL from etcd or from a stored Etcd. The rules may reject such a URL.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum MemberUrl {
    /// A URL that the rules accept.
    Address(Address),
    /// Any other text, in lower case.
    Other(String),
}

impl MemberUrl {
    /// Reads a URL.
    pub(crate) fn read(text: &str) -> Self {
        match Address::read(text) {
            Ok(address) => Self::Address(address),
            Err(_) => Self::Other(text.to_ascii_lowercase()),
        }
    }

    /// Returns where the URL leads, or `None` for an invalid URL.
    pub(crate) fn place(&self) -> Option<Place<'_>> {
        match self {
            Self::Address(address) => Some(address.place()),
            Self::Other(_) => None,
        }
    }

    /// Whether both URLs lead to the same host and port, or are the same text.
    pub(crate) fn same_place(&self, other: &Self) -> bool {
        self == other || self.place().is_some_and(|place| other.place() == Some(place))
    }

    /// Returns the host in the spelling of a certificate, or the whole text of an invalid URL.
    pub(crate) fn host(&self) -> String {
        match self {
            Self::Address(address) => address.comparable_host().to_string(),
            Self::Other(text) => text.clone(),
        }
    }
}

/// Whether a URL has a host that other machines can't reach, such as a loopback address.
pub(crate) fn is_local_url(url: &str) -> bool {
    Address::read(url).is_ok_and(|address| address.unreachable().is_some())
}

fn unreachable_v4(ip: Ipv4Addr) -> Option<&'static str> {
    match ip {
        ip if ip.is_loopback() => Some("a loopback address"),
        ip if ip.is_unspecified() => Some("the unspecified address"),
        ip if ip.is_link_local() => Some("a link-local address"),
        ip if ip.is_multicast() => Some("a multicast address"),
        ip if ip.is_broadcast() => Some("the broadcast address"),
        _ => None,
    }
}

fn unreachable_v6(ip: Ipv6Addr) -> Option<&'static str> {
    match ip {
        ip if ip.is_loopback() => Some("a loopback address"),
        ip if ip.is_unspecified() => Some("the unspecified address"),
        ip if ip.is_unicast_link_local() => Some("a link-local address"),
        ip if ip.is_multicast() => Some("a multicast address"),
        _ => None,
    }
}

fn is_local_name(name: &str) -> bool {
    matches!(name, "localhost" | "localhost.localdomain" | "ip6-localhost" | "ip6-loopback")
        || name.ends_with(".localhost")
}

fn check_characters(text: &str) -> Result<(), UrlError> {
    // A fast path. A comma is invalid, since etcd's flags separate URLs by commas.
    if text.len() <= URL_MAX && text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',') {
        return Ok(());
    }

    let length = text.chars().count();
    if length > URL_MAX {
        return Err(UrlError::Long(length));
    }

    match text.chars().find(|c| !c.is_ascii_graphic() || *c == ',') {
        Some(',') => Err(UrlError::Comma),
        Some(c) if c.is_whitespace() || c.is_control() => Err(UrlError::Blank),
        Some(c) => Err(UrlError::NotAscii(c)),
        None => Ok(()),
    }
}

/// Returns `true` for `https`, and `false` for `http`.
fn read_scheme(scheme: &str) -> Result<bool, UrlError> {
    if scheme.eq_ignore_ascii_case("https") {
        Ok(true)
    } else if scheme.eq_ignore_ascii_case("http") {
        Ok(false)
    } else {
        Err(UrlError::Scheme(crate::base::text::shortened(scheme, 32)))
    }
}

fn check_tail(tail: &str) -> Result<(), UrlError> {
    match tail.chars().next() {
        None => Ok(()),
        Some('?') => Err(UrlError::Query),
        Some('#') => Err(UrlError::Fragment),
        Some(_) => Err(UrlError::Path(crate::base::text::shortened(tail, 64))),
    }
}

/// Splits an authority into host and port. The port isn't checked yet.
fn split_port(authority: &str) -> Result<(&str, Option<&str>), UrlError> {
    if let Some(end) = authority.rfind(']') {
        let (host, port) = authority.split_at(end + 1);
        return match port {
            "" => Ok((host, None)),
            port => port
                .strip_prefix(':')
                .map(|port| (host, Some(port)))
                .ok_or_else(|| not_ipv6(authority)),
        };
    }
    if authority.starts_with('[') {
        return Err(not_ipv6(authority));
    }

    match authority.split_once(':') {
        Some((_, port)) if port.contains(':') && is_bare_ipv6(authority) => Err(UrlError::Bare6),
        Some((host, port)) => Ok((host, Some(port))),
        None => Ok((authority, None)),
    }
}

/// Whether an authority is an IPv6 address without brackets, with or without a port.
fn is_bare_ipv6(authority: &str) -> bool {
    let is_ipv6 = |text: &str| text.parse::<Ipv6Addr>().is_ok();
    is_ipv6(authority) || authority.rsplit_once(':').is_some_and(|(host, _)| is_ipv6(host))
}

fn not_ipv6(host: &str) -> UrlError {
    UrlError::NotIpv6(crate::base::text::shortened(host, 64))
}

fn read_port(text: &str) -> Result<u16, UrlError> {
    let is_canonical = !text.starts_with('0') && text.bytes().all(|b| b.is_ascii_digit());
    match text.parse() {
        Ok(port) if is_canonical => Ok(port),
        _ => Err(UrlError::Port(crate::base::text::shortened(text, 32))),
    }
}

/// Parses a host: an IPv6 address in brackets, an IPv4 address of four numbers, or a DNS name,
/// which is converted to lower case.
fn read_host(text: &str) -> Result<Host<String>, UrlError> {
    let shown = || crate::base::text::shortened(text, 64);
    if text.is_empty() {
        return Err(UrlError::NoHost);
    }
    if text.starts_with('[') {
        let inside = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        return inside.and_then(|ip| ip.parse().ok()).map(Host::Ipv6).ok_or_else(|| not_ipv6(text));
    }
    if ends_in_a_number(text) {
        return text.parse().map(Host::Ipv4).map_err(|_| UrlError::NotIpv4(shown()));
    }

    let name = text.to_ascii_lowercase();
    if is_host_name(&name) { Ok(Host::Domain(name)) } else { Err(UrlError::NotName(shown())) }
}

/// Whether resolvers and the URL standard read a host as an IPv4 address, complete or not.
fn ends_in_a_number(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    let last = name.as_bytes().rsplit(|byte| *byte == b'.').next().unwrap_or_default();
    matches!(last, [b'0', b'x' | b'X', ..])
        || (!last.is_empty() && last.iter().all(u8::is_ascii_digit))
}

fn is_host_name(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    is_rfc1123_subdomain(name)
        && (name.len() <= LABEL_MAX || name.split('.').all(|label| label.len() <= LABEL_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spelling_is_canonical_or_invalid() {
        let hosts = ["a", "a.", "A", "a/", "1.2.3.4", "1.2.3.04", "1.2.3.4.", "[0::1]", "0::1"];
        for host in hosts {
            for end in ["", ":", ":1", ":01", ":1/", ":1 ", ":1/a"] {
                let url = format!("http://{host}{end}");
                let is_respelled = canonical(&url).is_some_and(|spelling| spelling != url);
                assert!(!(is_respelled && has_usual_spelling(&url)), "{url}");
            }
        }
    }

    proptest::proptest! {
        #[test]
        fn short_cut_reads_what_the_whole_parser_reads(
            text in r"https?://(a|B\.c|10\.0\.0\.1|\[::1\])[a0.:/@?#, é\]-]{0,2}:[0-9+/]{1,5}",
        ) {
            assert_eq!(Address::read(&text), Address::read_any(&text));
        }
    }

    /// The second column is `u.Host + u.Path` after `url.Parse` of Go 1.26, or `None` for an error.
    #[test]
    fn read_follows_go_where_the_url_crate_differs() {
        for (text, by_go, by_url_crate, is_accepted) in [
            ("http://h:2380", Some("h:2380"), Some("h:2380/"), true),
            (
                "http://[2001:db8::1]:2380",
                Some("[2001:db8::1]:2380"),
                Some("[2001:db8::1]:2380/"),
                true,
            ),
            ("http://h", Some("h"), Some("h/"), true),
            ("http://h:80", Some("h:80"), Some("h/"), true),
            ("https://h:443", Some("h:443"), Some("h/"), true),
            ("http://xn--a.example:1", Some("xn--a.example:1"), None, true),
            ("http://h:1/", Some("h:1/"), Some("h:1/"), false),
            ("http://h:1/a/..", Some("h:1/a/.."), Some("h:1/"), false),
            ("http://127.1:1", Some("127.1:1"), Some("127.0.0.1:1/"), false),
            ("http://010.0.0.1:1", Some("010.0.0.1:1"), Some("8.0.0.1:1/"), false),
            (
                "http://bücher.example:1",
                Some("bücher.example:1"),
                Some("xn--bcher-kva.example:1/"),
                false,
            ),
            ("http:h:1", Some(""), Some("h:1/"), false),
            ("http:///h:1", Some("/h:1"), Some("h:1/"), false),
            ("http://%68:1", None, Some("h:1/"), false),
            (" http://h:1", None, Some("h:1/"), false),
            ("http://h\t:1", None, Some("h:1/"), false),
            ("http://h:1\\", None, Some("h:1/"), false),
        ] {
            let repaired = url::Url::parse(text).ok().map(without_scheme);
            assert_eq!(repaired.as_deref(), by_url_crate, "{text:?}");
            let read = Address::read(text).ok().map(without_scheme);
            assert_eq!(read.as_deref(), if is_accepted { by_go } else { None }, "{text:?}");
        }
    }

    fn without_scheme(url: impl fmt::Display) -> String {
        url.to_string().split_once("://").unwrap().1.to_owned()
    }

    #[test]
    fn valid_urls_are_parsed() {
        for (text, canonical) in [
            ("http://10.0.0.1:2380", "http://10.0.0.1:2380"),
            ("HTTPS://Etcd-0.Example:2380", "https://etcd-0.example:2380"),
            ("http://[2001:DB8:0:0::1]:2380", "http://[2001:db8::1]:2380"),
            ("http://h.:2380", "http://h.:2380"),
            ("http://h:80", "http://h:80"),
            ("https://h:443", "https://h:443"),
            ("http://1a:1", "http://1a:1"),
            ("http://h", "http://h"),
            ("http://xn--bcher-kva.example:1", "http://xn--bcher-kva.example:1"),
            ("http://xn--a.example:1", "http://xn--a.example:1"),
            ("http://[::FFFF:0a00:1]:2380", "http://[::ffff:10.0.0.1]:2380"),
        ] {
            assert_eq!(
                Address::read(text).map(|a| a.to_string()),
                Ok(canonical.to_owned()),
                "{text}"
            );
        }
    }

    #[test]
    fn invalid_urls_are_rejected() {
        let long = format!("http://{}:1", "a".repeat(2048));
        let label = format!("http://{}:1", "a".repeat(64));
        for (text, part) in [
            ("", "begin with"),
            ("10.0.0.1:2380", "begin with"),
            ("ftp://h:1", "scheme \"ftp\""),
            ("unix://h:1", "scheme \"unix\""),
            ("http://", "no host"),
            ("http://:2380", "no host"),
            ("http:///p", "path \"/p\""),
            ("http://h:2380/", "path \"/\""),
            ("http://h:2380\\x", "path"),
            ("http://h:2380?q", "query"),
            ("http://h:2380#f", "fragment"),
            ("http://u:p@h:2380", "a user before"),
            ("http://h:", "port \"\""),
            ("http://h:0", "port \"0\""),
            ("http://h:02380", "port \"02380\""),
            ("http://h:+2380", "port \"+2380\""),
            ("http://h:65536", "port \"65536\""),
            ("http://h:abc", "port \"abc\""),
            ("http://h:2380,evil=http://1.2.3.4:2380", "comma"),
            ("http://h:2380/,evil=http://1.2.3.4:2380", "comma"),
            (" http://h:2380", "white space"),
            ("http://h :2380", "white space"),
            ("http://h\0:2380", "control"),
            ("http://hä:2380", "not ASCII"),
            ("http://::1:2380", "brackets"),
            ("http://[10.0.0.1]:2380", "no IPv6"),
            ("http://[fe80::1%25eth0]:2380", "no IPv6"),
            ("http://[::1]x:2380", "no IPv6"),
            ("http://127.1:2380", "IPv4"),
            ("http://010.0.0.1:2380", "IPv4"),
            ("http://256.0.0.1:2380", "IPv4"),
            ("http://0x7f.1:2380", "IPv4"),
            ("http://a.0x1:2380", "IPv4"),
            ("http://a.1:2380", "IPv4"),
            ("http://10.0.0.1.:2380", "IPv4"),
            ("http://foo.0xzz:2380", "IPv4"),
            ("http://A.0XG.:1", "IPv4"),
            ("http://h:1:2", "port \"1:2\""),
            ("http://[::1:2380", "no IPv6"),
            ("http:/h:1", "begin with"),
            ("http://h_under:2380", "DNS name"),
            ("http://*:2380", "DNS name"),
            ("http://-h:2380", "DNS name"),
            ("http://a..b:2380", "DNS name"),
            ("http://%68:2380", "DNS name"),
            (&long, "characters"),
            (&label, "DNS name"),
        ] {
            let error = Address::read(text).expect_err(text).to_string();
            assert!(error.contains(part), "{text}: {error}");
        }

        assert!(matches!(Address::with_port("http://h"), Err(UrlError::NoPort(_))));
    }

    #[test]
    fn spellings_of_one_place_are_equal() {
        let same = |a: &str, b: &str| {
            Address::read(a).unwrap().place() == Address::read(b).unwrap().place()
        };
        assert!(same("http://h:1", "https://H.:1"));
        assert!(same("http://[::ffff:10.0.0.1]:1", "http://10.0.0.1:1"));
        assert!(same("http://[2001:db8::1]:1", "http://[2001:DB8:0:0::1]:1"));
        assert!(same("http://h", "http://h"));
        assert!(!same("http://h:80", "http://h"), "no port is different from any port");
        assert!(!same("http://h:1", "http://h:2"));
        assert!(!same("http://h:1", "http://g:1"));
    }

    #[test]
    fn urls_of_members_are_equal_if_scheme_and_place_are() {
        let [url, other] = ["http://H.:80", "http://h_under:1"].map(MemberUrl::read);
        assert_eq!(url, MemberUrl::read("http://h:80"));
        assert_ne!(url, MemberUrl::read("https://h:80"));
        assert!(url.same_place(&MemberUrl::read("https://h:80")));
        assert_eq!(other, MemberUrl::read("HTTP://h_under:1"));
        assert!(!other.same_place(&url));
        assert_eq!((url.host(), other.host()), ("h".to_owned(), "http://h_under:1".to_owned()));
    }

    #[test]
    fn unreachable_hosts_are_recognized() {
        for url in [
            "http://127.0.0.1:1",
            "http://127.9.9.9:1",
            "http://0.0.0.0:1",
            "http://169.254.1.1:1",
            "http://224.0.0.1:1",
            "http://255.255.255.255:1",
            "http://[::1]:1",
            "http://[::]:1",
            "http://[fe80::1]:1",
            "http://[ff02::1]:1",
            "http://[::ffff:127.0.0.1]:1",
            "http://LOCALHOST:1",
            "http://localhost.:1",
            "http://a.localhost:1",
            "http://localhost.localdomain:1",
            "http://ip6-loopback:1",
        ] {
            assert!(Address::read(url).unwrap().unreachable().is_some(), "{url}");
        }
        for url in [
            "http://10.0.0.1:1",
            "http://[2001:db8::1]:1",
            "http://mylocalhost:1",
            "http://localhost.example:1",
        ] {
            assert_eq!(Address::read(url).unwrap().unreachable(), None, "{url}");
        }
    }

    #[test]
    fn canonical_changes_spelling_only() {
        for (text, expected) in [
            (" HTTP://H:2380/ ", Some("http://h:2380")),
            ("http://H", Some("http://h")),
            ("http://h:2380//", None),
            ("http://h:2380/p", None),
            ("http://u@H:2380", None),
            ("FTP://H:1", None),
            ("http://127.1:1", None),
            ("nonsense", None),
        ] {
            assert_eq!(canonical(text).as_deref(), expected, "{text:?}");
        }
    }
}
