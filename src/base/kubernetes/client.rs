//! Creates a client from a mounted service account token or a kubeconfig.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hyper::Request;
use hyper::header::AUTHORIZATION;
use kube::client::{Body, ClientBuilder};
use kube::{Client, Config};
use tower::util::MapRequestLayer;

use super::call::describe;
use super::causes;
use super::kubeconfig::{self, ConnectError, Settings};
use super::oidc;
use crate::base::util::crypto::with_any_x509_version;

/// Where the kubelet mounts the service account token.
const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/// How long the API server may send nothing while a response is expected: slightly longer than a
/// watch lasts.
const READ_TIMEOUT: Duration = Duration::from_secs(305);

/// A client for a cluster's API server. Creating the client sends no request.
#[derive(Clone)]
pub struct Cluster {
    /// The client.
    pub client: Client,
    /// The pod's own namespace, or the namespace of the kubeconfig's context.
    pub namespace: String,
    /// The API server's address, for the log.
    pub address: String,
    /// The user of the pod's own token; `None` with a kubeconfig, which doesn't show the user.
    pub user: Option<String>,
}

/// Whether a service account token is mounted.
pub(crate) fn is_in_cluster() -> bool {
    Path::new(TOKEN_PATH).exists()
}

impl Cluster {
    /// Returns the cluster of `kubeconfig` if a file is given, otherwise the cluster in which this
    /// pod runs. Returns `None` outside of a pod. Sends no request, so an unreachable API server is
    /// no error here. Needs a tokio runtime.
    pub async fn connect(kubeconfig: Option<&Path>) -> Result<Option<Self>, ConnectError> {
        let config = match kubeconfig {
            Some(path) => from_files(&[path.to_owned()], None).await?,
            None if is_in_cluster() => in_cluster_config()?,
            None => return Ok(None),
        };

        let token = if kubeconfig.is_none() { fs::read_to_string(TOKEN_PATH).ok() } else { None };
        let user = token.as_deref().and_then(subject);
        Self::from_config(config, user).map(Some)
    }

    /// Returns the cluster that a user means, found as kubectl finds it: the given file, else the
    /// files in `KUBECONFIG`, else `~/.kube/config`. In a pod without any of these files, returns
    /// the pod's own cluster. Needs a tokio runtime.
    pub(crate) async fn of_person(
        kubeconfig: Option<&Path>,
        context: Option<&str>,
    ) -> Result<Self, ConnectError> {
        let files = match kubeconfig {
            Some(path) => vec![path.to_owned()],
            None => default_files(),
        };
        let config = match files.as_slice() {
            [] if is_in_cluster() => in_cluster_config()?,
            [] => return Err(no_kubeconfig_error(&files_from_env())),
            files => from_files(files, context).await?,
        };
        Self::from_config(config, None)
    }

    fn from_config(settings: Settings, user: Option<String>) -> Result<Self, ConnectError> {
        let Settings { mut config, token_file } = settings;
        config.read_timeout = Some(READ_TIMEOUT);
        // The timeout then counts from a request, and not from when its connection went idle.
        config.reset_reader_on_write = true;

        let namespace = config.default_namespace.clone();
        let address = config.cluster_url.to_string();
        // This also accepts a client certificate of X.509 version 1, as kubectl does.
        let builder = with_any_x509_version(|| ClientBuilder::try_from(config.clone()))
            .map_err(|error| ConnectError::Client(describe(&error)))?;

        // kube doesn't get a kubeconfig's `tokenFile`, so a layer adds that token to each request.
        let token_file = token_file.map(Arc::new);
        let add_token = MapRequestLayer::new(move |mut request: Request<Body>| {
            if let Some(file) = &token_file {
                request.headers_mut().insert(AUTHORIZATION, file.header());
            }
            request
        });
        Ok(Self { client: builder.with_layer(&add_token).build(), namespace, address, user })
    }
}

fn in_cluster_config() -> Result<Settings, ConnectError> {
    let config = Config::incluster().map_err(|error| ConnectError::InCluster(causes(&error)))?;
    Ok(Settings { config, token_file: None })
}

/// Returns the default kubeconfigs that exist or can't be checked.
fn default_files() -> Vec<PathBuf> {
    let mut files = files_from_env();
    if files.is_empty() {
        files.extend(std::env::home_dir().map(|home| home.join(".kube").join("config")));
    }
    files.into_iter().filter(|file| file.try_exists().unwrap_or(true)).collect()
}

/// Returns the files in `KUBECONFIG`, whether they exist or not.
fn files_from_env() -> Vec<PathBuf> {
    let named = std::env::var_os("KUBECONFIG").unwrap_or_default();
    std::env::split_paths(&named).filter(|path| !path.as_os_str().is_empty()).collect()
}

/// Returns the error if no kubeconfig exists. `files` are those that `KUBECONFIG` names.
fn no_kubeconfig_error(files: &[PathBuf]) -> ConnectError {
    let Some(first) = files.first() else { return ConnectError::NoCluster };
    // This fetches the system's words for the missing file, unless the file has appeared since.
    let cause = fs::metadata(first)
        .map_or_else(|error| error.to_string(), |_| "it was just made".to_owned());
    let files: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
    ConnectError::Named { files: files.join(" or "), cause }
}

/// Returns the user of a service account token: its claim `sub`. Doesn't verify the token, since
/// the API server does.
fn subject(token: &str) -> Option<String> {
    oidc::claim(token, "sub")?.as_str().map(str::to_owned)
}

async fn from_files(paths: &[PathBuf], context: Option<&str>) -> Result<Settings, ConnectError> {
    let mut settings = kubeconfig::load(paths, context)?;
    // kubectl refreshes an OIDC token in the files themselves, so they are read again afterwards.
    if oidc::needs_refresh(&settings.config.auth_info)
        && oidc::refresh_with_kubectl(paths, context).await
    {
        settings = kubeconfig::load(paths, context)?;
    }
    oidc::allow_public_client(&mut settings.config.auth_info);
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    #[test]
    fn subject_returns_the_user_of_a_token() {
        let claims =
            URL_SAFE_NO_PAD.encode(r#"{"aud":["x"],"sub":"system:serviceaccount:warden:warden"}"#);
        assert_eq!(
            subject(&format!("e30.{claims}.x\n")).as_deref(),
            Some("system:serviceaccount:warden:warden")
        );

        for token in ["", "opaque", "a.b.c", "e30.e30.x"] {
            assert_eq!(subject(token), None, "{token}");
        }
    }

    fn kubeconfig(proxy: &str) -> (tempfile::TempDir, PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("kubeconfig");
        let text = format!(
            "apiVersion: v1\nkind: Config\nclusters: [{{name: c, cluster: {{server: \
             'http://127.0.0.1:1'{proxy}}}}}]\n\
             users: [{{name: u, user: {{token: t}}}}]\n\
             contexts: [{{name: x, context: {{cluster: c, user: u, namespace: shop}}}}]\n\
             current-context: x\n"
        );
        fs::write(&path, text).unwrap();
        (directory, path)
    }

    #[tokio::test]
    async fn from_files_reads_address_and_namespace() {
        let (_directory, path) = kubeconfig("");
        let config = from_files(std::slice::from_ref(&path), None).await.unwrap().config;
        assert_eq!((config.default_namespace.as_str(), config.proxy_url), ("shop", None));
        assert_eq!(config.cluster_url.host(), Some("127.0.0.1"));
    }

    #[tokio::test]
    async fn invalid_proxy_url_is_rejected_without_its_password() {
        let (_directory, path) = kubeconfig(", proxy-url: 'ftp://me:hidden@proxy:3128'");
        let error = from_files(std::slice::from_ref(&path), None).await.unwrap_err().to_string();
        assert!(error.contains("proxy-url"), "{error}");
        assert!(error.contains("kubeconfig"), "{error}");
        assert!(!error.contains("hidden"), "{error}");
    }

    #[tokio::test]
    async fn from_files_names_a_missing_or_invalid_file() {
        let directory = tempfile::tempdir().unwrap();
        for content in [None, Some("clusters: 3"), Some("")] {
            let path = directory.path().join("broken");
            if let Some(content) = content {
                fs::write(&path, content).unwrap();
            }

            let error =
                from_files(std::slice::from_ref(&path), None).await.unwrap_err().to_string();
            assert!(error.contains("broken"), "{error}");
            assert!(error.contains("--kubeconfig"), "{error}");
        }
    }
}
