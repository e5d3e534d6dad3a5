//! The parts of a takeover that need the members' answers, or an administrator's permissions.
//! In a takeover, etcd-warden begins to run a cluster of etcd-druid in place.

use std::collections::BTreeSet;
use std::process::Command;

use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use super::tunnel::Tunnel;
use super::{RemoteError, RemoteEtcd};
use crate::admin::import::{Survey, takeover_blockers};
use crate::base::kubernetes::Target;
use crate::base::member::Config;
use crate::base::pb::etcdserverpb::Member;
use crate::base::text::size;
use crate::controller::Etcd;
use crate::controller::takeover::{DRUID_FINALIZER, TakeoverCheck};
use crate::etcd::Minor;
use crate::etcd::desired::Port;
use crate::etcd_client::ClientFactory;

/// Asks each member through a tunnel to its pod. Fails if a listed member hasn't answered.
pub(crate) async fn survey(
    kubectl: impl Fn() -> Command,
    remote: &RemoteEtcd,
    etcd: &Etcd,
) -> Result<Survey, RemoteError> {
    let clients = ClientFactory::default();
    let mut tunnels = Vec::new();
    for ordinal in 0..etcd.spec.replicas {
        tunnels.push(Tunnel::open(kubectl(), remote, etcd, ordinal, &clients).await?);
    }

    let endpoints: Vec<_> = tunnels.iter().map(|tunnel| tunnel.endpoint.clone()).collect();
    let survey = Survey::collect(&endpoints, None)
        .await
        .map_err(|error| RemoteError::Member(error.to_string()))?;
    match survey.members.iter().find(|member| !survey.statuses.contains_key(&member.id)) {
        Some(silent) => Err(RemoteError::Member(format!(
            "{:?} doesn't, or isn't in a pod of this Etcd: repair or remove it",
            silent.name
        ))),
        None => Ok(survey),
    }
}

/// Returns each requirement of a takeover, with why the cluster fails it, or `None` if it is met.
pub(crate) fn checks_of_cluster(
    survey: &Survey,
    config: &Config,
    image: &str,
) -> [TakeoverCheck; 5] {
    let mismatch = (0..config.replicas)
        .find_map(|ordinal| compare_with_spec(&survey.members, config, ordinal));

    let mut releases = survey.statuses.values().map(|status| &status.version);
    let unfit_version = releases.find(|version| {
        Minor::of_version(version) != Minor::of_image(image)
            || Minor::of_version(version) < Some(Minor::new(3, 5))
    });
    let is_full = survey.size() >= config.etcd.quota_bytes;

    [
        (
            "all members are healthy voters, without an alarm",
            takeover_blockers(survey).into_iter().next(),
        ),
        ("they have the names and URLs of the spec", mismatch),
        (
            "the image has their minor, 3.5 or later",
            unfit_version.map(|version| {
                format!(
                    "a member runs {version}, and the image is {image}: give --image, or let \
                     etcd-druid update 3.4"
                )
            }),
        ),
        (
            "authentication is off",
            survey.has_authentication.then(|| {
                "run etcdctl auth disable, and enable it by the spec afterwards".to_owned()
            }),
        ),
        (
            "the database fits the quota",
            is_full.then(|| format!("it has {}: raise spec.etcd.quota", size(survey.size()))),
        ),
    ]
}

/// Says how the member list differs from the name and the peer URLs that the spec gives an ordinal.
/// The advice never removes a URL from the member, since a peer may depend on it.
fn compare_with_spec(members: &[Member], config: &Config, ordinal: u32) -> Option<String> {
    let name = config.member(ordinal);
    let Some(member) = members.iter().find(|member| member.name == name) else {
        return Some(format!("the cluster has no member {name}: let etcd-druid repair it first"));
    };

    let wanted = config.peer_urls(ordinal);
    if let Some(url) = member.peer_urls.iter().find(|url| !wanted.contains(url)) {
        return Some(format!(
            "{name} has the peer URL {url}, which the spec lacks: write it into {}",
            Port::Peers.urls_field()
        ));
    }

    let missing = wanted.iter().find(|url| !member.peer_urls.contains(url))?;
    Some(format!(
        "{name} lacks the peer URL {missing}: run etcdctl member update {:x} --peer-urls={}",
        member.id,
        wanted.join(",")
    ))
}

/// Returns the command that deletes etcd-druid's webhook configuration, if there is one. Without
/// etcd-druid's server, the webhook would reject every change of the objects.
pub(crate) async fn webhook(remote: &RemoteEtcd) -> Result<Option<String>, RemoteError> {
    const NAME: &str = "etcd-druid";
    let api: Api<ValidatingWebhookConfiguration> = Api::all(remote.cluster.client.clone());
    let found = Target::of_cluster("get", "validatingwebhookconfigurations", NAME)
        .call(api.get_metadata_opt(NAME))
        .await;
    Ok(found?.map(|_| format!("kubectl delete validatingwebhookconfiguration {NAME}")))
}

/// Removes etcd-druid's finalizer from the Secrets of a spec. The controller can't do that, since
/// it may write only its own Secrets.
pub(crate) async fn release_secrets(remote: &RemoteEtcd, etcd: &Etcd) -> Result<(), RemoteError> {
    let spec = json!(etcd.spec);
    let mut secrets = BTreeSet::new();
    collect_secret_names(&spec, &mut secrets);

    let api = remote.objects::<Secret>();
    for name in secrets {
        let target = |verb| Target::in_namespace(verb, "secrets", &remote.namespace, name);
        let Some(secret) = target("get").call(api.get_metadata_opt(name)).await? else {
            continue;
        };

        let others: Vec<&String> =
            secret.finalizers().iter().filter(|finalizer| *finalizer != DRUID_FINALIZER).collect();
        if others.len() < secret.finalizers().len() {
            let patch = Patch::Merge(json!({
                "metadata": {"resourceVersion": secret.resource_version(), "finalizers": others}
            }));
            target("patch").call(api.patch_metadata(name, &PatchParams::default(), &patch)).await?;
        }
    }

    Ok(())
}

/// Collects the names in all references to Secrets, at any depth.
fn collect_secret_names<'v>(value: &'v Value, names: &mut BTreeSet<&'v str>) {
    for (key, value) in value.as_object().into_iter().flatten() {
        let name = value.get("name").and_then(Value::as_str);
        // Matches both `secretRef` and names such as `authSecretRef`.
        let is_secret_ref = key.ends_with("ecretRef");
        names.extend(name.filter(|name| is_secret_ref && !name.is_empty()));
        collect_secret_names(value, names);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::member::testing::config;

    #[test]
    fn advice_about_peer_urls_drops_none() {
        let own = "http://main-0.main-peer.shop.svc:2380";
        let outside = "http://a.example:2380";
        let check = |config: &Config, urls: &[&str]| {
            let peer_urls = urls.iter().map(|url| (*url).to_owned()).collect();
            let member = Member { id: 10, name: "main-0".into(), peer_urls, ..Member::default() };
            compare_with_spec(&[member], config, 0).unwrap_or_default()
        };

        let mut config = config(1, &[]);
        for urls in [&[own, outside][..], &[outside]] {
            let advice = check(&config, urls);
            assert!(advice.ends_with("additionalAdvertisedURLs.peerURLs"), "{advice}");
        }

        config.endpoints.additional_peer_urls.insert("main-0".into(), vec![outside.into()]);
        assert_eq!(check(&config, &[outside, own]), "");
        let advice = check(&config, &[outside]);
        assert!(advice.ends_with(&format!("update a --peer-urls={own},{outside}")), "{advice}");
    }
}
