//! Why a text isn't a valid peer URL or client URL, and what to write instead.

use std::fmt;

use super::resource::config::PEER_PORT;
use crate::base::text::is_unsafe;
use crate::base::text::phrase::{InputFinding, phrase, quote, value};

/// Maximum length of a URL in characters, as in the CRD.
pub(super) const URL_MAX: usize = 2048;

/// Why a text isn't a valid peer URL or client URL. Displays as the second half of a message: the
/// problem and the fix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UrlError {
    /// More than 2,048 characters.
    Long(usize),
    /// White space or a control character.
    Blank,
    /// A comma. etcd joins URLs with commas, so one entry would become two.
    Comma,
    /// A character beyond ASCII.
    NotAscii(char),
    /// No `://`.
    NoScheme,
    /// Neither `http` nor `https`.
    Scheme(String),
    /// `user:password@`.
    UserInfo,
    /// A path, even a lone `/`.
    Path(String),
    /// `?…`.
    Query,
    /// `#…`.
    Fragment,
    /// No host.
    NoHost,
    /// No port, although a port is required.
    NoPort(String),
    /// An invalid port.
    Port(String),
    /// An IPv6 address that isn't in brackets.
    Bare6,
    /// Text in brackets that isn't an IPv6 address.
    NotIpv6(String),
    /// A host that resolvers read as an IPv4 address, but that isn't four decimal numbers.
    NotIpv4(String),
    /// A host that isn't an RFC 1123 name.
    NotName(String),
}

impl UrlError {
    /// Returns the problem and the fix. `usual_port` is the port to suggest.
    pub(crate) fn explain(&self, usual_port: u16) -> InputFinding {
        const END_AFTER_PORT: &str = "end the URL after the port";
        match self {
            Self::Long(length) => InputFinding::new(
                phrase!("has {} characters", *length),
                phrase!("write a URL of at most {}", URL_MAX),
            ),
            Self::Blank => {
                InputFinding::new("contains white space or a control character", "remove it")
            }
            Self::Comma => InputFinding::new(
                "contains a comma, which separates URLs in etcd",
                "write each URL as a separate entry",
            ),
            Self::NotAscii(character) => explain_non_ascii(*character),
            Self::NoScheme => InputFinding::new(
                "doesn't begin with \"http://\" or \"https://\"",
                phrase!(
                    "write SCHEME://HOST:{}, with https if the port has TLS, and otherwise with \
                     http",
                    usual_port
                ),
            ),
            Self::Scheme(scheme) => InputFinding::new(
                phrase!("has the scheme {}", quote(scheme)),
                "write http or https",
            ),
            Self::UserInfo => InputFinding::new(
                "contains a user before the host",
                "remove it, because etcd ignores it",
            ),
            Self::Path(path) if path == "/" => InputFinding::new(
                phrase!("has the path {}", quote(path)),
                phrase!(
                    "{}: etcd rejects even this path. On a cluster, /mutate removes it first",
                    END_AFTER_PORT
                ),
            ),
            Self::Path(path) => InputFinding::new(
                phrase!("has the path {}", quote(path)),
                phrase!("{}, without even a \"/\": etcd rejects a path", END_AFTER_PORT),
            ),
            Self::Query => InputFinding::new("has a query", END_AFTER_PORT),
            Self::Fragment => InputFinding::new("has a fragment", END_AFTER_PORT),
            Self::NoHost => InputFinding::new(
                "has no host",
                "write the name or the IP address at which other pods reach it",
            ),
            Self::NoPort(url) => InputFinding::new(
                "has no port, and etcd refuses to start on a URL without one",
                phrase!("write the port, as in {}", value(quote(&format!("{url}:{usual_port}")))),
            ),
            Self::Port(port) => InputFinding::new(
                phrase!("has the port {}", quote(port)),
                "write a port of 1 to 65535, without sign or leading zero",
            ),
            Self::Bare6 => InputFinding::new(
                "contains an IPv6 address without brackets",
                phrase!("write brackets around it, as in \"[2001:db8::1]:{}\"", usual_port),
            ),
            Self::NotIpv6(host) => InputFinding::new(
                phrase!("has {} for its host, and no IPv6 address in the brackets", quote(host)),
                "write one without a zone id, or a name without brackets",
            ),
            Self::NotIpv4(host) => InputFinding::new(
                phrase!(
                    "has the host {}, which resolvers read as an IPv4 address but which isn't one \
                     in full",
                    quote(host)
                ),
                "write four numbers of 0 to 255 without leading zeros, such as \"10.0.0.1\"",
            ),
            Self::NotName(host) => InputFinding::new(
                phrase!("has the host {}, which is no DNS name", quote(host)),
                "write labels of a-z 0-9 -, at most 63 characters each, joined with dots",
            ),
        }
    }
}

/// Only a letter can be part of an internationalized name. Other characters come from pasting.
fn explain_non_ascii(character: char) -> InputFinding {
    if is_unsafe(character) {
        return InputFinding::new("contains an invisible character", "type the URL again");
    }

    let fix = if character.is_alphanumeric() {
        "write an internationalized name in its xn-- form"
    } else {
        "type the URL again, without typographic dashes or quotation marks"
    };
    let problem = phrase!("contains {}, which is not ASCII", quote(&character.to_string()));
    InputFinding::new(problem, fix)
}

impl fmt::Display for UrlError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.explain(PEER_PORT).fmt(formatter)
    }
}
