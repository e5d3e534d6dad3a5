//! The banner for a person who tries the server: the addresses, and a command to paste.

use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use crate::base::pki::{Done, Files};
use crate::etcd::Operator;
use crate::webhook::server::Addresses;

/// A review of an Etcd with several mistakes.
const INVALID_REVIEW: &str = r#"{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","request":{"uid":"try-it","kind":{"group":"druid.gardener.cloud","version":"v1alpha1","kind":"Etcd"},"resource":{"group":"druid.gardener.cloud","version":"v1alpha1","resource":"etcds"},"namespace":"default","name":"main","operation":"CREATE","userInfo":{"username":"me"},"object":{"apiVersion":"druid.gardener.cloud/v1alpha1","kind":"Etcd","metadata":{"name":"main","namespace":"default"},"spec":{"labels":{"app":"etcd"},"selector":{"matchLabels":{"app":"etcd"}},"etcd":{},"backup":{},"replicas":-1}}}}"#;

/// Prints how to try a server that makes its own certificates.
pub(super) fn print(addresses: Addresses, files: &Files, done: Done, operator: Operator) {
    // A reader that has closed standard output doesn't want the banner.
    let _ =
        io::stdout().lock().write_all(format_banner(addresses, files, done, operator).as_bytes());
}

fn format_banner(
    Addresses { https, probes }: Addresses,
    files: &Files,
    done: Done,
    operator: Operator,
) -> String {
    let operator = match operator {
        Operator::Druid => "etcd-druid. For etcd-warden's controller, add --with-controller",
        Operator::Warden => "etcd-warden's controller",
    };
    let new_ca = match done {
        Done::RenewedCa => "The CA had expired. Clients must trust the new one.\n",
        Done::Reused | Done::Made | Done::AddedHosts | Done::RenewedCertificate => "",
    };

    format!(
        "etcd-warden checks Etcds at https://{https} (metrics: http://{probes}/metrics). Ctrl-C \
         ends it.\n{new_ca}It applies the rules for {operator}.\n\
         Send it a faulty Etcd from another terminal:\n\n{curl}\n\n",
        curl = curl_command(https, &files.ca_certificate),
    )
}

fn curl_command(https: SocketAddr, ca: &Path) -> String {
    let ca = quote(&ca.to_string_lossy());
    let review = quote(INVALID_REVIEW);
    let target = curl_target(https);
    format!(
        "curl --cacert {ca} -H 'Content-Type: application/json' -d {review} \
         https://{target}/validate"
    )
}

/// Returns an address of the server that its certificate contains.
fn curl_target(https: SocketAddr) -> SocketAddr {
    let ip = if https.ip().is_unspecified() { loopback(https.ip()) } else { https.ip() };
    SocketAddr::new(ip, https.port())
}

fn loopback(like: IpAddr) -> IpAddr {
    if like.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() }
}

/// Quotes text as one word for a POSIX shell.
fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn curl_command_uses_a_name_in_the_certificate() {
        for (listen, part) in [
            ("127.0.0.1:9443", " https://127.0.0.1:9443/validate"),
            ("0.0.0.0:1234", " https://127.0.0.1:1234/validate"),
            ("[::]:1234", " https://[::1]:1234/validate"),
            ("[::1]:1234", " https://[::1]:1234/validate"),
            ("10.0.0.5:99", " https://10.0.0.5:99/validate"),
            ("127.0.0.2:99", " https://127.0.0.2:99/validate"),
            ("[fd00::5]:99", " https://[fd00::5]:99/validate"),
        ] {
            let line = curl_command(listen.parse().unwrap(), Path::new("certs/ca.crt"));
            assert!(line.contains(part), "{line}");
        }
    }

    #[test]
    fn quoted_path_is_one_shell_word() {
        assert_eq!(quote("it's here"), r"'it'\''s here'");
        assert!(serde_json::from_str::<serde_json::Value>(INVALID_REVIEW).is_ok());
    }
}
