//! `registration`: prints the webhook configurations, or checks those of a cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};
use url::{Host, Url};

use super::format::yaml;
use super::output::print_as_is;
use super::values::duration;
use super::which::ClusterAccess;
use super::{CommandError, failed, run_until_done};
use crate::admin::registration::{Address, Checker, Registration};
use crate::base::pki::{self, Files};
use crate::base::telemetry::warn;
use crate::base::text::file::FileText;
use crate::base::text::pem::{self, PemError};
use crate::etcd::is_rfc1123_label;

const PRINT: &str = "Print";
const CHECK: &str = "Check";

/// Time between two checks with `--wait`.
const PAUSE: Duration = Duration::from_secs(1);

/// The flags of `registration`.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("namespace", |flag| {
        let help = "Namespace of the dry runs [default: the one of the kubeconfig]";
        flag.help(help).help_heading(CHECK).requires("check")
    }),
    mut_arg("kubeconfig", |flag| flag.help_heading(CHECK).requires("check")),
    mut_arg("context", |flag| flag.help_heading(CHECK).requires("check")),
    after_help = "\
Examples:
  etcd-warden registration --url https://192.0.2.10:9443 | kubectl apply -f -
  etcd-warden registration --service platform/etcd-warden --ca ca.crt
  etcd-warden registration --check --wait 2m

Exit status of --check: 0 if nothing is missing, also in warn-only mode, otherwise 1."
)]
pub(super) struct Args {
    /// Address at which the API server reaches a server outside of the cluster
    #[arg(long, value_name = "URL", help_heading = PRINT, value_parser = server_url)]
    url: Option<Url>,
    /// Service of a server in the cluster [default: etcd-warden/etcd-warden:443]
    #[arg(
        long,
        value_name = "NAMESPACE/NAME[:PORT]",
        help_heading = PRINT,
        value_parser = service,
        conflicts_with = "url"
    )]
    service: Option<Address>,
    /// CA of the server's certificate, in PEM [default: with --url, the one in --certs-dir. For a
    /// Service none, since a server with self-managed certificates writes it]
    #[arg(long, value_name = "FILE", help_heading = PRINT)]
    ca: Option<PathBuf>,
    /// Directory in which the server has created its CA and certificate
    #[arg(
        long,
        env = "ETCD_WARDEN_CERTS_DIR",
        value_name = "DIRECTORY",
        default_value = "certs",
        help_heading = PRINT
    )]
    certs_dir: PathBuf,

    /// Sends dry runs to the cluster, and says which webhooks answer and what is missing
    #[arg(long, help_heading = CHECK, conflicts_with_all = ["url", "service", "ca"])]
    check: bool,
    /// Repeats the check until nothing is missing, for at most this long
    #[arg(
        long,
        value_name = "DURATION",
        help_heading = CHECK,
        value_parser = duration,
        requires = "check",
        conflicts_with_all = ["url", "service", "ca"]
    )]
    wait: Option<Duration>,
    /// Merge patch for the Etcd of the dry runs, if a policy of the cluster rejects it
    #[arg(
        long,
        value_name = "JSON",
        help_heading = CHECK,
        value_parser = merge_patch,
        requires = "check",
        conflicts_with_all = ["url", "service", "ca"]
    )]
    patch: Option<Value>,
    #[command(flatten)]
    cluster: ClusterAccess,
}

/// Why there is no CA to print. Every message explains the fix.
#[derive(Debug, thiserror::Error)]
enum CaError {
    #[error(
        "can't read {path}: {cause}: start `etcd-warden serve` in this directory first, or give \
         --certs-dir or --ca"
    )]
    NotGenerated { path: String, cause: std::io::Error },
    #[error("can't read {path}: {cause}")]
    Unreadable { path: String, cause: std::io::Error },
    #[error("{path} has no certificate that can be used: {cause}")]
    NoCertificate { path: String, cause: PemError },
    #[error(
        "{path} isn't valid for {host}, so the API server would reject it: restart the server with \
         --certs-hosts {host}. Its --listen must be reachable there, too. If the server has \
         another certificate, give its CA with --ca"
    )]
    OtherHost { path: String, host: String },
}

pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    let mut registration = Registration::shipped().map_err(failed)?;
    if args.check {
        return run_until_done(check(args, registration));
    }

    let ca = match (&args.ca, &args.url) {
        (Some(file), _) => Some(read_ca_bundle(file)),
        (None, Some(url)) => Some(generated_ca(&args.certs_dir, url)),
        (None, None) => None,
    };
    if let Some(ca) = ca {
        registration
            .set_ca_bundle(&ca.map_err(|error| CommandError::Unreadable(error.to_string()))?);
    }
    if let Some(address) = args.url.clone().map(Address::Url).or_else(|| args.service.clone()) {
        registration.set_address(&address);
    }

    if args.url.as_ref().is_some_and(is_loopback) {
        warn(
            "only an API server on this machine's own network reaches a loopback address: for any \
             other, such as kind's, give --listen and --url another address",
        );
    }
    let text = [yaml(&registration.mutating)?, yaml(&registration.validating)?].join("---\n");
    print_as_is(text.as_bytes())
}

async fn check(args: &Args, shipped: Registration) -> Result<(), CommandError> {
    let remote = args.cluster.connect_without_etcd().await?;
    let mut checker =
        Checker::new(remote.cluster.client, remote.namespace, args.patch.clone(), shipped);
    let start = Instant::now();
    loop {
        let report = checker.check().await?;
        let is_timed_out = start.elapsed() >= args.wait.unwrap_or_default();
        if report.is_complete() || report.is_final || is_timed_out {
            print_as_is(report.to_string().as_bytes())?;
            return if report.is_complete() { Ok(()) } else { Err(CommandError::Reported(1)) };
        }

        sleep(PAUSE).await;
    }
}

/// Returns only the certificates of a PEM file, so that no private key gets into the `caBundle`.
fn read_ca_bundle(file: &Path) -> Result<String, CaError> {
    let path = file.display().to_string();
    let text = FileText::read_pem(file)
        .map_err(|cause| CaError::Unreadable { path: path.clone(), cause })?;
    pem::certificates(&text)
        .and_then(|_| pki::only_certificates(&text).ok_or(PemError::NoCertificate))
        .map_err(|cause| CaError::NoCertificate { path, cause })
}

/// Returns the CA that `serve` has created, if its certificate is valid for the URL.
fn generated_ca(directory: &Path, url: &Url) -> Result<String, CaError> {
    let files = Files::of(directory);
    let path = files.certificate.display().to_string();
    let certificate = match FileText::read_pem(&files.certificate) {
        Ok(certificate) => certificate,
        Err(cause) => return Err(CaError::NotGenerated { path, cause }),
    };

    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    if !pki::is_valid_for(&certificate, &host) {
        return Err(CaError::OtherHost { path, host });
    }
    read_ca_bundle(&files.ca_certificate)
}

fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    }
}

/// Parses `https://HOST[:PORT]`.
pub(super) fn server_url(text: &str) -> Result<Url, &'static str> {
    let is_origin = |url: &Url| url.as_str() == format!("{}/", url.origin().ascii_serialization());
    let Some(url) = Url::parse(text).ok().filter(|url| url.scheme() == "https" && is_origin(url))
    else {
        return Err("write https://, the host and the port, such as https://192.0.2.10:9443");
    };

    if matches!(url.host_str(), Some("0.0.0.0" | "[::]")) {
        return Err("write the address at which the API server reaches this machine");
    }
    Ok(url)
}

/// Parses `NAMESPACE/NAME[:PORT]`.
fn service(text: &str) -> Result<Address, &'static str> {
    const HELP: &str = "write a namespace and a name, and perhaps a port: platform/etcd-warden:443";

    let (names, port) = match text.split_once(':') {
        Some((names, port)) => (names, Some(port.parse().ok().filter(|it| *it > 0).ok_or(HELP)?)),
        None => (text, None),
    };
    let (namespace, name) = names.split_once('/').ok_or(HELP)?;
    if !is_rfc1123_label(namespace) || !is_rfc1123_label(name) {
        return Err(HELP);
    }
    Ok(Address::Service { namespace: namespace.to_owned(), name: name.to_owned(), port })
}

/// Parses a JSON object.
fn merge_patch(text: &str) -> Result<Value, &'static str> {
    let patch = serde_json::from_str(text).ok().filter(Value::is_object);
    patch.ok_or(r#"write a JSON object, such as '{"metadata":{"labels":{"owner":"me"}}}'"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_is_an_https_origin_that_can_be_called() {
        for text in ["https://192.0.2.10:9443", "https://[fd00::1]:9443/", "https://Host.example"] {
            assert!(server_url(text).is_ok(), "{text}");
        }
        for text in [
            "192.0.2.10:9443",
            "http://192.0.2.10:9443",
            "https://192.0.2.10:9443/validate",
            "https://me@192.0.2.10:9443",
            "https://192.0.2.10:9443?a",
            "https://192.0.2.10:9443#a",
            "https://0.0.0.0:9443",
            "https://[::]:9443",
        ] {
            assert!(server_url(text).is_err(), "{text}");
        }
    }

    #[test]
    fn patch_is_a_json_object() {
        assert!(merge_patch(r#"{"spec": {"backup": null}}"#).is_ok());
        for text in ["", "owner=me", "null", r#"[{"op": "remove", "path": "/spec"}]"#] {
            assert!(merge_patch(text).is_err(), "{text}");
        }
    }

    #[test]
    fn service_needs_namespace_and_name() {
        for text in ["warden", "a/", "/b", "a/b/c", "a/B", "a/b:", "a/b:0", "a/b:65536"] {
            assert!(service(text).is_err(), "{text}");
        }
    }
}
