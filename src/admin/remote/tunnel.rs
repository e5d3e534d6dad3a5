//! Reaches the etcd in a pod through `kubectl port-forward`.

use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::{RemoteError, RemoteEtcd};
use crate::base::member::PasswordRef;
use crate::base::member::security::{ROOT, TOKEN_KEY, without_line_end};
use crate::base::text::escaped;
use crate::controller::Etcd;
use crate::controller::render::{client_secrets, root_password};
use crate::controller::typed::{PodLike, or_empty};
use crate::etcd::desired::OwnSecret;
use crate::etcd_client::tls::Files;
use crate::etcd_client::{ClientFactory, Endpoint, EtcdUser, ServerTrust};

/// A client of one member. Dropping this value closes the tunnel.
pub(crate) struct Tunnel {
    pub(crate) endpoint: Endpoint,
    _kubectl: Child,
}

impl Tunnel {
    /// Opens a tunnel to a member, with the certificates that the Etcd's own pods use.
    pub(crate) async fn open(
        kubectl: std::process::Command,
        remote: &RemoteEtcd,
        etcd: &Etcd,
        ordinal: u32,
        clients: &ClientFactory,
    ) -> Result<Self, RemoteError> {
        let pod = etcd.pod_name(ordinal);
        let port = etcd.desired().client_port();
        let failed = |why: &str| {
            let message = format!("can't reach {pod} by kubectl port-forward: {}", why.trim());
            RemoteError::Member(escaped(&message))
        };

        let mut command = Command::from(kubectl);
        command.args([
            "port-forward",
            "--address=127.0.0.1",
            "--namespace",
            &remote.namespace,
            &format!("pod/{pod}"),
            &format!(":{port}"),
        ]);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);

        let mut kubectl =
            command.spawn().map_err(|error| failed(&format!("{error}; install kubectl")))?;
        let mut lines =
            BufReader::new(kubectl.stdout.take().ok_or_else(|| failed("it has no output"))?)
                .lines();
        let first = timeout(Duration::from_secs(30), lines.next_line())
            .await
            .map_err(|_| failed("no answer"))?;
        // The line is like `Forwarding from 127.0.0.1:40123 -> 2379`.
        let address =
            first.ok().flatten().and_then(|line| Some(line.split(' ').nth(2)?.to_owned()));
        let Some(address) = address else {
            let stderr = kubectl.wait_with_output().await.map_or_default(|output| output.stderr);
            return Err(failed(&String::from_utf8_lossy(&stderr)));
        };

        // Keep reading: kubectl writes a line for each connection, and would exit at a closed pipe.
        tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });

        // The certificate is checked against the member's name, and not the tunnel's address.
        let host = format!("{pod}.{}-peer.{}.svc", etcd.name, etcd.namespace);
        let running_pod = remote.pod(&pod).await.ok().flatten();
        let files =
            match client_secrets(etcd, or_empty(running_pod.as_ref().map(PodLike::pod_spec))) {
                Some([ca, certificate, key]) => Some(Files {
                    ca: remote.secret(&ca).await?,
                    certificate: remote.secret(&certificate).await?,
                    key: remote.secret(&key).await?.into(),
                }),
                None => None,
            };

        let (scheme, trust) = match &files {
            Some(files) => ("https", ServerTrust::SignedBy(files, Some(&host))),
            None if etcd.spec.security.client_auto_tls => ("https", ServerTrust::Any),
            None => ("http", ServerTrust::None),
        };
        let endpoint = clients.connect(&format!("{scheme}://{address}"), trust);

        Ok(Self {
            endpoint: endpoint.map_err(|error| RemoteError::Member(escaped(&error.to_string())))?,
            _kubectl: kubectl,
        })
    }
}

/// Returns a factory of clients that act as etcd's user root. They sign their own tokens with the
/// members' token key, which needs no quorum, or log in with the password. Either Secret suffices.
pub(crate) async fn as_root(
    remote: &RemoteEtcd,
    etcd: &Etcd,
) -> Result<ClientFactory, RemoteError> {
    let Some(password_ref) = root_password(etcd) else { return Ok(ClientFactory::default()) };
    let token_key = remote
        .secret(&PasswordRef::new(OwnSecret::TokenKey.name(&etcd.name), TOKEN_KEY))
        .await
        .ok()
        .map(Zeroizing::new);

    let secret = match remote.secret(&password_ref).await {
        Err(error) if token_key.is_none() => return Err(error),
        secret => secret.ok().map(Zeroizing::new),
    };
    let user = secret.map(|secret| {
        EtcdUser::with_password(ROOT, without_line_end(&String::from_utf8_lossy(&secret)))
    });
    Ok(ClientFactory::new(None, user).signing_with(token_key.as_deref().map(Vec::as_slice)))
}
