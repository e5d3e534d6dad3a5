//! Turns kubeconfig files into the settings of a client.
//!
//! kube's own loader isn't used: it rejects files that kubectl accepts, quotes credentials in its
//! errors, and matches `NO_PROXY` against the proxy instead of the API server.

mod file;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Uri;
use hyper::header::HeaderValue;
use kube::Config;
use kube::config::{AuthInfo, Cluster, ExecAuthCluster};
use rustls::RootCertStore;
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use url::Url;
use zeroize::Zeroizing;

use super::oidc;
use super::proxy::{PROXY_URL_ADVICE, ProxyError, ProxyVariables};
use super::token_file::{TokenFile, bearer_header};
use crate::base::text::pem;
use file::{Entry, File};

/// Why there is no client. Every message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The kubeconfig can't be used.
    #[error("can't use the kubeconfig {path}: {cause}: correct it, or give another with --kubeconfig", path = .path.display())]
    Kubeconfig {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file.
        cause: String,
    },
    /// None of the kubeconfigs in `KUBECONFIG` exists.
    #[error(
        "can't use the kubeconfig {files}, which KUBECONFIG names: {cause}: correct KUBECONFIG, or \
         give --kubeconfig"
    )]
    Named {
        /// The files.
        files: String,
        /// Why the first file can't be read.
        cause: String,
    },
    /// A service account token is mounted, but the pod's other settings for the API server are
    /// missing.
    #[error(
        "a service account token is mounted, but the API server can't be found: {0}: give \
         --kubeconfig, or set automountServiceAccountToken: false to run without a cluster"
    )]
    InCluster(String),
    /// There is no kubeconfig in the default places.
    #[error(
        "no cluster is named: give --kubeconfig, or set KUBECONFIG; there is no ~/.kube/config"
    )]
    NoCluster,
    /// The client can't be created.
    #[error("can't make a client for the API server: {0}")]
    Client(String),
}

/// The settings of a client.
#[derive(Debug)]
pub(super) struct Settings {
    pub(super) config: Config,
    pub(super) token_file: Option<TokenFile>,
}

/// Merges the files, and returns the settings of a context. If several files set a value, the first
/// one wins.
pub(super) fn load(paths: &[PathBuf], context: Option<&str>) -> Result<Settings, ConnectError> {
    let files: Vec<File> = paths.iter().map(|path| File::read(path)).collect::<Result<_, _>>()?;
    let first = files.first().ok_or(ConnectError::NoCluster)?;
    // A missing name counts as the empty name, as in Go.
    let find = |kind, name: Option<&str>| {
        files.iter().find_map(|file| file.find(kind, name.unwrap_or_default()))
    };

    let context = if let Some(name) = context.filter(|name| !name.is_empty()) {
        find("context", Some(name)).ok_or_else(|| first.error(format!("no context is {name:?}")))?
    } else {
        let current = files.iter().find_map(|file| Some((file, file.current_context()?)));
        let (file, name) = current.ok_or_else(|| first.error("current-context isn't set"))?;
        find("context", Some(name)).ok_or_else(|| file.error("current-context names no context"))?
    };
    let cluster = find("cluster", context.text("cluster")?);
    let cluster = cluster.ok_or_else(|| context.error("cluster", "names no cluster"))?;

    let mut settings = Settings { config: Config::new(read_server(&cluster)?), token_file: None };
    settings.config.proxy_url = choose_proxy(&cluster, &settings.config.cluster_url)?;
    if let Some(namespace) = context.text("namespace")? {
        namespace.clone_into(&mut settings.config.default_namespace);
    }

    // As in client-go, a context whose user is missing is anonymous.
    let user = find("user", context.text("user")?);
    if let Some(user) = &user {
        settings.config.auth_info = read_impersonation(user)?;
    }

    // Like kubectl, never send credentials without TLS.
    if settings.config.cluster_url.scheme_str() == Some("https") {
        let cluster_info = settings.set_server_verification(&cluster)?;
        if let Some(user) = &user {
            settings.set_credentials(user, cluster_info)?;
        }
    }
    Ok(settings)
}

/// Returns the API server's URL, without user and password. As for kubectl, the default scheme is
/// `http`.
fn read_server(cluster: &Entry<'_>) -> Result<Uri, ConnectError> {
    let parse = |text: &str| {
        let scheme = if text.contains("://") { "" } else { "http://" };
        let mut url = Url::parse(&format!("{scheme}{text}")).ok()?;
        url.set_username("").and_then(|()| url.set_password(None)).ok()?;
        // `Url` would take the first part of a path for the host.
        if text.starts_with('/') || !["http", "https"].contains(&url.scheme()) {
            return None;
        }
        url.as_str().parse().ok()
    };

    let url = cluster.text("server")?.and_then(parse);
    url.ok_or_else(|| cluster.error("server", "is no URL such as https://HOST:PORT"))
}

fn choose_proxy(cluster: &Entry<'_>, server: &Uri) -> Result<Option<Uri>, ConnectError> {
    let proxy = ProxyVariables::read().choose_proxy(server, cluster.text("proxy-url")?);
    proxy.map_err(|invalid| match invalid {
        ProxyError::Kubeconfig => cluster.error("proxy-url", PROXY_URL_ADVICE),
        ProxyError::Variable => {
            ConnectError::Client(format!("HTTPS_PROXY is invalid: {PROXY_URL_ADVICE}"))
        }
    })
}

/// Returns only a user's impersonation fields, such as `as` and `as-groups`, and no credentials.
fn read_impersonation(user: &Entry<'_>) -> Result<AuthInfo, ConnectError> {
    let all: AuthInfo = user.parse()?;
    if all.impersonate.as_deref().is_some_and(|name| HeaderValue::from_str(name).is_err()) {
        return Err(user.error("as", "must be one line of printable characters"));
    }

    Ok(AuthInfo {
        impersonate: all.impersonate,
        impersonate_uid: all.impersonate_uid,
        impersonate_groups: all.impersonate_groups,
        impersonate_user_extra: all.impersonate_user_extra,
        ..AuthInfo::default()
    })
}

/// Parses CAs in PEM, and returns them in DER. Like Go, skips those that can't be used, and needs
/// at least one that can.
fn read_authorities(text: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let usable: Vec<Vec<u8>> = CertificateDer::pem_slice_iter(text)
        .flatten()
        .filter(|certificate| RootCertStore::empty().add(certificate.clone()).is_ok())
        .map(|certificate| certificate.to_vec())
        .collect();
    if usable.is_empty() {
        // The strict parser runs only for its more exact error.
        pem::certificates(text).map_err(|error| error.to_string())?;
        return Err("the certificate is damaged".to_owned());
    }
    Ok(usable)
}

/// Encodes DER as the value of a `…-data` field: PEM with this label, in Base64. The user's own PEM
/// isn't passed on, since kube fails on some other sections that it may have.
fn encode_data(label: &str, sections: &[impl AsRef<[u8]>]) -> String {
    let mut text = Zeroizing::new(String::new());
    for section in sections {
        let content = Zeroizing::new(STANDARD.encode(section));
        text.extend(["-----BEGIN ", label, "-----\n", &content, "\n-----END ", label, "-----\n"]);
    }
    STANDARD.encode(&*text)
}

impl Settings {
    /// Sets how the API server is verified. Returns what a credential plugin may learn about it.
    fn set_server_verification(
        &mut self,
        entry: &Entry<'_>,
    ) -> Result<ExecAuthCluster, ConnectError> {
        let cluster: Cluster = entry.parse()?;
        let authorities = entry.read_pem("certificate-authority", read_authorities)?;
        self.config.root_cert.clone_from(&authorities);
        self.config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or_default();
        self.config.tls_server_name.clone_from(&cluster.tls_server_name);

        let cluster = Cluster {
            certificate_authority: None,
            certificate_authority_data: authorities.map(|all| encode_data("CERTIFICATE", &all)),
            ..cluster
        };
        ExecAuthCluster::try_from(&cluster)
            .map_err(|error| entry.error("certificate-authority", error))
    }

    /// Sets the user's credentials. `cluster_info` is for a credential plugin that asks for it.
    fn set_credentials(
        &mut self,
        entry: &Entry<'_>,
        cluster_info: ExecAuthCluster,
    ) -> Result<(), ConnectError> {
        let AuthInfo { username, password, auth_provider, mut exec, .. } = entry.parse()?;
        let user = &mut self.config.auth_info;

        if let Some(chain) = entry.read_pem("client-certificate", pem::certificates)? {
            let key = entry.read_pem("client-key", pem::private_key)?;
            let key = Zeroizing::new(key.ok_or_else(|| entry.error("client-key", "is missing"))?);
            let label = match *key {
                PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
                PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
                _ => "PRIVATE KEY",
            };
            user.client_certificate_data = Some(encode_data("CERTIFICATE", &chain));
            user.client_key_data = Some(encode_data(label, &[key.secret_der()]).into());
        }

        // As in client-go, `tokenFile` takes precedence over `token` if the file can be read.
        let token = entry.text("token")?;
        match entry.text("tokenFile")?.map(|path| TokenFile::open(entry.resolve(path))) {
            Some(Ok(file)) => {
                self.token_file = Some(file);
                return Ok(());
            }
            Some(Err(error)) if token.is_none() => return Err(entry.error("tokenFile", error)),
            _ => {}
        }
        if let Some(token) = token {
            // This only checks the token. kube builds the header itself.
            bearer_header(token).map_err(|error| entry.error("token", error))?;
            user.token = Some(token.trim().into());
        }

        if auth_provider.as_ref().is_some_and(|provider| provider.name != oidc::PROVIDER) {
            return Err(entry.error("auth-provider", "only oidc is built in: use exec for others"));
        }
        if let Some(plugin) = &mut exec {
            let command = plugin.command.as_mut();
            let command = command.ok_or_else(|| entry.error("exec.command", "is missing"))?;
            // A command without a slash is searched in `PATH`.
            if command.contains('/') {
                *command = entry.resolve(command).to_string_lossy().into_owned();
            }
            plugin.cluster = plugin.provide_cluster_info.then_some(cluster_info);
        }

        // kube sends basic authentication only if there is a password, so the default is empty.
        user.password = password.or_else(|| username.is_some().then(|| "".into()));
        user.username = username;
        user.auth_provider = auth_provider;
        user.exec = exec;
        Ok(())
    }
}
