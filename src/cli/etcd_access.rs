//! The flags that name a running etcd. Flags and variables are the same as etcdctl's.

use std::path::PathBuf;
use std::time::Duration;

use super::values::duration;
use super::{CommandError, usage};
use crate::admin::import::{Dialler, discover_endpoints};
use crate::base::text::file::FileText;
use crate::base::text::pem::{self, PemError};
use crate::etcd_client::tls::Files;
use crate::etcd_client::{ClientFactory, EtcdUser};

const CONNECTION: &str = "Connection, as for etcdctl";

/// The flags.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = CONNECTION)]
pub(super) struct EtcdAccess {
    /// Client URLs, separated by commas [default: 127.0.0.1:2379]
    #[arg(long, env = "ETCDCTL_ENDPOINTS", value_name = "URLS", value_delimiter = ',')]
    endpoints: Vec<String>,
    /// Domain whose SRV records name the endpoints
    #[arg(short, long, env = "ETCDCTL_DISCOVERY_SRV", value_name = "DOMAIN")]
    discovery_srv: Option<String>,
    /// Suffix of the service in these records
    #[arg(long, env = "ETCDCTL_DISCOVERY_SRV_NAME", value_name = "NAME")]
    discovery_srv_name: Option<String>,
    /// CA of the servers' certificates
    #[arg(long, env = "ETCDCTL_CACERT", value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Client certificate
    #[arg(long, env = "ETCDCTL_CERT", value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// Its key
    #[arg(long, env = "ETCDCTL_KEY", value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Accepts any certificate of a server
    #[arg(long, env = "ETCDCTL_INSECURE_SKIP_TLS_VERIFY")]
    insecure_skip_tls_verify: bool,
    /// With false, endpoints without a scheme use TLS
    #[arg(
        long,
        env = "ETCDCTL_INSECURE_TRANSPORT",
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        value_parser = clap::builder::BoolishValueParser::new(),
        hide_possible_values = true
    )]
    insecure_transport: Option<bool>,
    /// User, as NAME or NAME:PASSWORD
    #[arg(long, env = "ETCDCTL_USER", value_name = "NAME")]
    user: Option<String>,
    /// Its password. Other users of this machine can read flags, and not the variable
    #[arg(long, env = "ETCDCTL_PASSWORD", value_name = "TEXT", requires = "user")]
    password: Option<String>,
    /// Time for each answer
    #[arg(
        long,
        alias = "dial-timeout",
        env = "ETCDCTL_COMMAND_TIMEOUT",
        value_name = "DURATION",
        default_value = "5s",
        value_parser = duration,
        overrides_with = "command_timeout"
    )]
    command_timeout: Duration,
}

impl EtcdAccess {
    /// Whether a flag or a variable names the cluster's endpoints.
    pub(super) fn names_endpoints(&self) -> bool {
        !self.endpoints.is_empty() || self.discovery_srv.is_some()
    }

    /// Returns the URLs, each with its scheme.
    pub(super) async fn urls(&self) -> Result<Vec<String>, CommandError> {
        let given = self
            .endpoints
            .iter()
            .map(|url| url.trim().trim_end_matches('/'))
            .filter(|url| !url.is_empty());
        let mut given: Vec<&str> = given.collect();
        let has_tls = self.cacert.is_some()
            || self.cert.is_some()
            || self.insecure_skip_tls_verify
            || self.insecure_transport == Some(false);

        let urls = match &self.discovery_srv {
            Some(_) if !given.is_empty() => {
                return Err(usage(
                    "--endpoints and --discovery-srv are both set, perhaps by variables: give one",
                ));
            }
            Some(domain) => discover_endpoints(domain, self.discovery_srv_name.as_deref())
                .await
                .map_err(|error| CommandError::Failed(error.to_string()))?,
            None => {
                if given.is_empty() {
                    given.push("127.0.0.1:2379");
                }
                let scheme = if has_tls { "https" } else { "http" };
                given.into_iter().map(|url| with_default_scheme(url, scheme)).collect()
            }
        };

        match urls.iter().find(|url| url.starts_with("https:")) {
            Some(url) if self.cacert.is_none() && !self.insecure_skip_tls_verify => {
                Err(CommandError::Usage(format!(
                    "{url} needs --cacert, or --insecure-skip-tls-verify for etcd's automatic TLS"
                )))
            }
            _ => Ok(urls),
        }
    }

    pub(super) fn dialler(&self) -> Result<Dialler, CommandError> {
        let user = match (&self.user, &self.password) {
            (None, _) => None,
            (Some(name), Some(password)) => Some((name.as_str(), password.as_str())),
            (Some(both), None) => Some(
                both.split_once(':')
                    .ok_or_else(|| usage("--user has no password: set ETCDCTL_PASSWORD"))?,
            ),
        };

        let user = user.map(|(name, password)| EtcdUser::with_password(name, password));
        Ok(Dialler {
            clients: ClientFactory::new(None, user),
            files: Files {
                ca: read_pem(self.cacert.as_ref(), pem::certificates)?,
                certificate: read_pem(self.cert.as_ref(), pem::certificates)?,
                key: read_pem(self.key.as_ref(), pem::private_key)?.into(),
            },
            skips_verification: self.insecure_skip_tls_verify,
            patience: self.command_timeout,
        })
    }
}

pub(super) fn with_default_scheme(url: &str, scheme: &str) -> String {
    if url.contains("://") { url.to_owned() } else { format!("{scheme}://{url}") }
}

/// Reads a certificate or a key. Returns no bytes if the flag isn't given.
fn read_pem<T>(
    path: Option<&PathBuf>,
    check: impl Fn(&[u8]) -> Result<T, PemError>,
) -> Result<Vec<u8>, CommandError> {
    let Some(path) = path else { return Ok(Vec::new()) };
    let unreadable =
        |why| CommandError::Unreadable(format!("can't read {}: {why}", path.display()));
    let text = FileText::read_pem(path).map_err(|error| unreadable(error.to_string()))?;
    check(&text).map_err(|error| unreadable(error.to_string()))?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::SystemTime;

    use super::*;
    use crate::base::pki;
    use crate::base::text::testing::saved_by_powershell;

    #[tokio::test]
    async fn insecure_transport_chooses_the_scheme_as_in_etcdctl() {
        #[derive(clap::Parser)]
        struct Flags {
            #[command(flatten)]
            access: EtcdAccess,
        }

        for (flags, expected) in [
            ("--insecure-transport", Some("http://db:2379")),
            ("--insecure-transport=true --cacert=ca.crt", Some("https://db:2379")),
            ("--insecure-transport=false --insecure-skip-tls-verify", Some("https://db:2379")),
            ("--insecure-transport=false", None),
        ] {
            let line = format!("import {flags} --endpoints=db:2379");
            let Flags { access } = clap::Parser::try_parse_from(line.split(' ')).unwrap();
            let url = access.urls().await.ok().map(|urls| urls.concat());
            assert_eq!(url.as_deref(), expected, "{flags}");
        }
    }

    #[test]
    fn certificates_that_powershell_saved_are_read() {
        let directory = tempfile::tempdir().unwrap();
        let (made, _) = pki::ensure(directory.path(), SystemTime::now()).unwrap();
        let saved = directory.path().join("saved.pem");
        for encoding in 0..2 {
            let read = |path: &PathBuf| {
                let text = fs::read_to_string(path).unwrap();
                fs::write(&saved, &saved_by_powershell(&text)[encoding]).unwrap();
                read_pem(Some(&saved), |_| Ok(())).unwrap()
            };
            let files = Files {
                ca: read(&made.ca_certificate),
                certificate: read(&made.certificate),
                key: read(&made.key).into(),
            };
            files.client_config().unwrap();
        }
    }
}
