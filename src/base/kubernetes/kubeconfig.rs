//! Turns kubeconfig files into the settings of a client.
//!
//! kube's own loader can't be used together with its proxy support: the loader matches `NO_PROXY`
//! against the proxy instead of the API server, and fails on entries that kubectl accepts, such as
//! a trailing comma.

use std::error::Error;
use std::path::{Path, PathBuf};

use kube::Config;
use kube::config::{Cluster, Context, ExecAuthCluster, Kubeconfig, KubeconfigError};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;

use super::causes;
use super::proxy::{InvalidProxy, PROXY_URL_ADVICE, ProxyVariables};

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
    /// The cluster's `proxy-url` is invalid. The message omits the URL, which can contain a
    /// password.
    #[error("the kubeconfig {path} has an invalid proxy-url: {PROXY_URL_ADVICE}", path = .path.display())]
    Proxy {
        /// The file.
        path: PathBuf,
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

/// Merges the files, and returns the settings of a context. If several files set a value, the first
/// one wins.
pub(super) fn load(paths: &[PathBuf], context: Option<&str>) -> Result<Config, ConnectError> {
    let mut merged = Kubeconfig::default();
    for path in paths {
        let read = Kubeconfig::read_from(path).and_then(|file| merged.merge(file));
        merged = read.map_err(|error| kubeconfig_error(path, &error))?;
    }

    let path = paths.first().cloned().unwrap_or_default();
    let (context, cluster) =
        select_context(&merged, context).map_err(|error| kubeconfig_error(&path, &error))?;
    let mut config = configure_client(&merged, context, cluster)
        .map_err(|error| kubeconfig_error(&path, &*error))?;

    let proxy =
        ProxyVariables::read().choose_proxy(&config.cluster_url, cluster.proxy_url.as_deref());
    config.proxy_url = proxy.map_err(|invalid| match invalid {
        InvalidProxy::Kubeconfig => ConnectError::Proxy { path },
        InvalidProxy::Variable => {
            ConnectError::Client(format!("HTTPS_PROXY is invalid: {PROXY_URL_ADVICE}"))
        }
    })?;
    Ok(config)
}

fn select_context<'a>(
    file: &'a Kubeconfig,
    name: Option<&str>,
) -> Result<(&'a Context, &'a Cluster), KubeconfigError> {
    let name =
        name.or(file.current_context.as_deref()).ok_or(KubeconfigError::CurrentContextNotSet)?;
    let context = file
        .contexts
        .iter()
        .find(|named| named.name == name)
        .and_then(|named| named.context.as_ref());
    let context = context.ok_or_else(|| KubeconfigError::LoadContext(name.to_owned()))?;

    let cluster = file.clusters.iter().find(|named| named.name == context.cluster);
    let cluster = cluster.and_then(|named| named.cluster.as_ref());
    Ok((
        context,
        cluster.ok_or_else(|| KubeconfigError::LoadClusterOfContext(context.cluster.clone()))?,
    ))
}

fn configure_client(
    file: &Kubeconfig,
    context: &Context,
    cluster: &Cluster,
) -> Result<Config, Box<dyn Error>> {
    let server = cluster.server.as_deref().ok_or(KubeconfigError::MissingClusterUrl)?;
    let mut config = Config::new(server.parse().map_err(KubeconfigError::ParseClusterUrl)?);

    // This conversion reads the CA, from a file or from base64.
    let loaded = ExecAuthCluster::try_from(cluster)?;
    if let Some(pem) = &loaded.certificate_authority_data {
        let certificates =
            CertificateDer::pem_slice_iter(pem).map(|read| read.map(|der| der.to_vec()));
        config.root_cert = Some(certificates.collect::<Result<_, _>>()?);
    }

    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or_default();
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    if let Some(namespace) = &context.namespace {
        config.default_namespace.clone_from(namespace);
    }

    // As in client-go, a context whose user is missing is anonymous.
    let user = file.auth_infos.iter().find(|named| Some(&named.name) == context.user.as_ref());
    config.auth_info = user.and_then(|named| named.auth_info.clone()).unwrap_or_default();
    if let Some(plugin) =
        config.auth_info.exec.as_mut().filter(|plugin| plugin.provide_cluster_info)
    {
        plugin.cluster = Some(loaded);
    }
    Ok(config)
}

fn kubeconfig_error(path: &Path, error: &dyn Error) -> ConnectError {
    ConnectError::Kubeconfig { path: path.to_owned(), cause: causes(error) }
}
