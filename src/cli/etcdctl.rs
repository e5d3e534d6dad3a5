//! `etcdctl`: runs etcdctl as root against an Etcd. etcdctl runs in a member's pod, so keys and
//! passwords stay in the cluster.
//!
//! The command runs twice. On the user's machine, it becomes `kubectl exec`, which runs the same
//! command with `--in-pod` in the pod. There it gathers the credentials, and becomes etcdctl.

use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use super::which::EtcdArgs;
use super::{CommandError, failed, run_until_done, usage};
use crate::agent::etcd::tls::Mounted;
use crate::agent::report::api::{ApiServer, Identity};
use crate::base::kubernetes::Cluster;
use crate::base::member::security::ROOT;
use crate::base::member::{PasswordRef, TlsFiles};
use crate::base::text::escaped;
use crate::controller::Etcd;
use crate::controller::render::{PROGRAM_DIRECTORY, root_password};
use crate::etcd::desired::CONTAINER;
use crate::etcd::{MemberReadiness, MemberUrl};
use crate::etcd_client::LoginResult;

/// The flags of `etcdctl`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden etcdctl main -n shop -- get --prefix /orders
  etcd-warden etcdctl main -n shop -- endpoint status --cluster -w table

It needs kubectl, and the permission to run commands in the members' pods. Files are those of the pod.")]
pub(super) struct Args {
    #[command(flatten)]
    etcd: EtcdArgs,
    /// Member to ask, such as main-1 [default: one that is ready]
    #[arg(long, value_name = "MEMBER")]
    member: Option<String>,
    /// Secret and key of root's password, for the part that runs in the pod
    #[arg(long, hide = true, num_args = 0..=2)]
    in_pod: Option<Vec<String>>,
    /// Command and flags of etcdctl
    #[arg(last = true, required = true, value_name = "ARGUMENT")]
    arguments: Vec<OsString>,
}

pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    run_until_done(async {
        let (mut command, remedy) = match &args.in_pod {
            Some(password_ref) => (
                in_pod_command(&args.etcd.name, password_ref).await?,
                "use an image of etcd that contains it",
            ),
            None => (kubectl_exec_command(args).await?, "install it"),
        };
        let error = command.args(&args.arguments).exec();
        Err(CommandError::Failed(format!(
            "can't run {}: {error}; {remedy}",
            command.get_program().display()
        )))
    })
}

async fn kubectl_exec_command(args: &Args) -> Result<Command, CommandError> {
    let remote = args.etcd.connect().await?;
    let etcd = remote.etcd().await?;
    let pod = etcd.pod_name(ordinal(&etcd, args.member.as_deref())?);

    let mut command = args.etcd.cluster.kubectl();
    command.args([
        "exec",
        "--stdin",
        &pod,
        "--namespace",
        &remote.namespace,
        "--container",
        CONTAINER,
    ]);
    command.args((io::stdin().is_terminal() && io::stdout().is_terminal()).then_some("--tty"));
    command.args([
        "--",
        &format!("{PROGRAM_DIRECTORY}/etcd-warden"),
        "etcdctl",
        &etcd.name,
        "--in-pod",
    ]);
    command
        .args(root_password(&etcd).into_iter().flat_map(|place| [place.secret, place.key]))
        .arg("--");
    Ok(command)
}

fn ready_ordinals(etcd: &Etcd) -> impl Iterator<Item = u32> {
    let ready = etcd.status.members.iter().filter(|member| member.status == MemberReadiness::Ready);
    ready.filter_map(|member| etcd.ordinal(&member.name))
}

/// Counts the members that may be running. That can exceed `spec.replicas`, since members keep
/// running while a hibernation or a scale-in waits.
pub(super) fn count_members(etcd: &Etcd) -> u32 {
    ready_ordinals(etcd).map(|ordinal| ordinal + 1).fold(etcd.spec.replicas, u32::max)
}

/// Returns the ordinal of `member`, by default of the first ready member. If none is ready, as
/// without a quorum, the default is member 0, which can still show its status.
pub(super) fn ordinal(etcd: &Etcd, member: Option<&str>) -> Result<u32, CommandError> {
    let members = count_members(etcd);
    if members == 0 {
        return Err(CommandError::Failed(format!(
            "{} is hibernated: set its spec.replicas",
            etcd.name
        )));
    }
    let Some(member) = member else { return Ok(ready_ordinals(etcd).next().unwrap_or_default()) };

    etcd.ordinal(member).filter(|ordinal| *ordinal < members).ok_or_else(|| {
        let all: Vec<String> = (0..members).map(|ordinal| etcd.member(ordinal)).collect();
        CommandError::Usage(escaped(&format!("{member:?} is no member: {}", all.join(", "))))
    })
}

/// Returns this pod's client URL from etcd's configuration file, or `None` if the file was written
/// for another pod. The file is on the volume, which may have been copied or swapped.
fn find_own_url(file: &[u8], Identity { etcd, namespace, pod, .. }: &Identity) -> Option<String> {
    let settings: serde_json::Value = serde_json::from_slice(file).ok()?;
    let url = settings.get("advertise-client-urls")?.as_str()?.split(',').next()?;
    let host = MemberUrl::read(url).host();
    let own_host = format!("{pod}.{etcd}-peer.{namespace}.svc");
    let is_own_host_in_any_namespace =
        host.starts_with(&format!("{pod}.{etcd}-peer.")) && host.rsplit('.').next() == Some("svc");
    if is_own_host_in_any_namespace {
        return (host == own_host).then(|| url.to_owned());
    }

    // With `overrideDefaultURL`, a member advertises no URL of its pod. Then the member's name
    // shows whose file this is, and the listener gives the scheme and the port.
    let name = settings.get("name")?.as_str()?;
    let listener = settings.get("listen-client-urls")?.as_str()?.split(',').next()?;
    let (scheme, _) = listener.split_once("://")?;
    let (_, port) = listener.rsplit_once(':')?;
    name.ends_with(pod.as_str()).then(|| format!("{scheme}://{own_host}:{port}"))
}

/// Returns an etcdctl command for this pod's etcd. The settings are environment variables, since
/// other processes can read arguments. `password_ref` has the Secret and the key of root's
/// password, or is empty.
async fn in_pod_command(etcd: &str, password_ref: &[String]) -> Result<Command, CommandError> {
    let variable =
        |name| std::env::var(name).map_err(|_| usage("--in-pod only works in a member's pod"));
    let identity = Identity {
        etcd: etcd.to_owned(),
        namespace: variable("POD_NAMESPACE")?,
        pod: variable("POD_NAME")?,
        uid: variable("POD_UID")?,
    };

    let file = std::fs::read("/var/etcd/data/etcd.conf.yaml").unwrap_or_default();
    let url = find_own_url(&file, &identity).ok_or_else(|| {
        let Identity { pod, namespace, .. } = &identity;
        CommandError::Failed(format!(
            "etcd hasn't started in {pod}: see etcd-warden status {etcd} -n {namespace}"
        ))
    })?;

    let mut command = Command::new("etcdctl");
    let mounted = Mounted::below(Path::new("/"));
    let paths = mounted.paths(&TlsFiles::CLIENT);
    let has_certificate = paths.ca.exists();

    // Leave the variable unset if the user gives the flag: etcdctl rejects having both.
    if !std::env::args().any(|argument| argument.starts_with("--endpoints")) {
        command.env("ETCDCTL_ENDPOINTS", &url);
    }

    if has_certificate {
        command.envs([
            ("ETCDCTL_CACERT", paths.ca),
            ("ETCDCTL_CERT", paths.client_certificate),
            ("ETCDCTL_KEY", paths.client_key),
        ]);
    } else if url.starts_with("https:") {
        command.envs([
            ("ETCDCTL_INSECURE_SKIP_TLS_VERIFY", "true"),
            ("ETCDCTL_INSECURE_TRANSPORT", "false"),
        ]);
    }

    if let [secret, key] = password_ref
        && !std::env::args().any(|argument| argument.starts_with("--user"))
    {
        let Some(cluster) = Cluster::connect(None).await.map_err(failed)? else {
            return Err(failed("the pod has no service account token"));
        };

        let password = ApiServer::new(cluster.client, identity)
            .read_password(&PasswordRef::new(secret, key))
            .await
            .map_err(|error| CommandError::Failed(error.to_string()))?;

        // Send the password, unless root has none in etcd and there is a client certificate. etcd
        // then takes the user from the certificate.
        if !has_certificate || !is_root_passwordless(&mounted, &url, &password).await {
            command.envs([("ETCDCTL_USER", ROOT), ("ETCDCTL_PASSWORD", &password)]);
        }
    }

    Ok(command)
}

/// Tries to log in, and returns whether etcd answers that root has no password. Any other failure
/// gives `false`, and is left to etcdctl to report.
async fn is_root_passwordless(mounted: &Mounted, url: &str, password: &str) -> bool {
    let Ok(endpoint) = mounted.connect(url, None) else { return false };
    matches!(endpoint.try_login(ROOT, password).await, Ok(LoginResult::Passwordless))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn url_on_the_volume_is_used_only_if_it_is_this_pods() {
        let identity = Identity {
            etcd: "main".to_owned(),
            namespace: "shop".to_owned(),
            pod: "main-0".to_owned(),
            uid: "uid-1".to_owned(),
        };

        let find = |urls: &str| {
            find_own_url(json!({"advertise-client-urls": urls}).to_string().as_bytes(), &identity)
        };
        let own = "https://main-0.main-peer.shop.svc:2379";
        assert_eq!(
            find(&format!("{own},http://main-0.main-peer.shop.svc:2379")).as_deref(),
            Some(own)
        );

        for host in
            ["main-0.main-peer.prod.svc", "main-1.main-peer.shop.svc", "old-0.old-peer.shop.svc"]
        {
            assert_eq!(find(&format!("http://{host}:2379")), None, "{host}");
        }
        assert_eq!(find_own_url(b"", &identity), None);

        for (name, expected) in [("p-main-0", Some(own)), ("p-main-1", None)] {
            let overridden = json!({
                "name": name,
                "advertise-client-urls": "https://a.example:443",
                "listen-client-urls": "https://[::]:2379",
            });
            let found = find_own_url(overridden.to_string().as_bytes(), &identity);
            assert_eq!(found.as_deref(), expected);
        }
    }
}
