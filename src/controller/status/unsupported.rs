//! Fields of a spec that the controller doesn't act on, and why: none is silently ignored.

use serde_json::Value;

use crate::base::member::{Endpoints, Scheme};
use crate::controller::change::growth::growth;
use crate::controller::change::operation::unusable_requests;
use crate::controller::change::tls::DORMANT;
use crate::controller::etcd::Etcd;
use crate::controller::observe::security::Security;
use crate::controller::observe::{Observed, Pod};
use crate::controller::render::Target;
use crate::etcd::desired::{FORMER_PEER_URLS, FurtherUrls, Port};
use crate::etcd::effects;
use crate::etcd::extras::reserved;
use crate::etcd::settings::check_settings;

/// Returns why the controller ignores a field, such as `spec.backup.port`. Returns `None` if the
/// controller acts on the field.
pub fn why_ignored(path: &str) -> Option<&'static str> {
    effects::why_ignored(path)
}

/// The end of the path of a Secret reference's namespace, for both `secretRef` and `…SecretRef`.
/// The field has no effect: a pod mounts only Secrets of its own namespace.
#[cfg(test)]
const SECRET_NAMESPACE_SUFFIX: &str = "ecretRef.namespace";

/// Whether the condition `Supported` can name a field as having no effect.
#[cfg(test)]
pub(crate) fn is_named(path: &str) -> bool {
    path.ends_with(SECRET_NAMESPACE_SUFFIX) || why_ignored(path).is_some()
}

/// Lists the fields that a spec asks for and the controller doesn't act on, each with the reason.
/// The CRD's defaults don't count: the user didn't set them.
pub(super) fn unsupported_fields(etcd: &Etcd, target: &Target) -> Vec<String> {
    let spec = serde_json::json!({"spec": etcd.spec});
    let value_at =
        |names: &[&str]| names.iter().try_fold(&spec, Value::get).cloned().unwrap_or_default();
    let provider = etcd.spec.backup.store.as_ref().and_then(|store| store.provider.as_deref());
    let ignored = effects::ignored_fields(value_at, provider);
    let ignored = ignored.into_iter().map(|(field, why)| (field, why.to_string()));
    let fields = ignored.chain(reserved(&spec)).map(|(field, why)| format!("{field}: {why}"));
    let unknown = etcd.unknown.iter().map(|field| format!("{field}: not known to this version"));
    let settings = check_settings(&etcd.spec.etcd.settings, None).into_iter();
    let settings = settings.map(|(name, why)| format!("spec.etcd.settings.{name}: {why}"));

    fields
        .chain(unknown)
        .chain(unusable_requests(etcd, &target.departed))
        .chain(settings)
        .chain(secrets_in_other_namespaces(etcd))
        .chain(changed_frozen_fields(etcd, target))
        .collect()
}

fn secrets_in_other_namespaces(etcd: &Etcd) -> Vec<String> {
    let etcd_spec = &etcd.spec.etcd;
    let blocks = [
        ("clientUrlTls", etcd_spec.client_url_tls.as_ref()),
        ("peerUrlTls", etcd_spec.peer_url_tls.as_ref().map(|tls| &tls.secrets)),
    ];
    let mut references = Vec::new();
    for (block, tls) in blocks {
        let Some(tls) = tls else { continue };
        let named = [
            ("tlsCASecretRef", Some(&tls.tls_ca_secret_ref.secret)),
            ("serverTLSSecretRef", Some(&tls.server_tls_secret_ref)),
            ("clientTLSSecretRef", tls.client_tls_secret_ref.as_ref()),
        ];
        references
            .extend(named.map(|(name, secret)| (format!("spec.etcd.{block}.{name}"), secret)));
    }

    let credentials = etcd.spec.backup.store.as_ref().and_then(|store| store.secret_ref.as_ref());
    references.push(("spec.backup.store.secretRef".to_owned(), credentials));
    references.push(("spec.etcd.authSecretRef".to_owned(), etcd_spec.auth_secret_ref.as_ref()));
    let mut found = Vec::new();
    for (reference, secret) in references {
        let Some(namespace) = secret.and_then(|secret| secret.namespace.as_deref()) else {
            continue;
        };
        if !namespace.is_empty() && namespace != etcd.namespace {
            found.push(format!(
                "{reference}.namespace: pods mount Secrets of their own namespace, not of \
                 {namespace:?}"
            ));
        }
    }

    found
}

/// Lists the ports and URLs that the spec has changed, although existing members have to keep
/// theirs.
fn changed_frozen_fields(etcd: &Etcd, target: &Target) -> Vec<String> {
    let Some(frozen) = &target.frozen else { return Vec::new() };
    let registered = &frozen.config.endpoints;
    let mut found = Vec::new();
    let mut add = |field: &str, kept: String| {
        found.push(format!("{field}: stays {kept}, which can't be changed once there are members"));
    };
    let desired = etcd.desired();
    if desired.peer_port() != registered.peer_port {
        add("spec.etcd.serverPort", registered.peer_port.to_string());
    }

    // The scheme may change with TLS, so compare all URLs as `http`.
    let plain = |url: &String| Scheme::Http.applied_to(url);
    for port in Port::ALL {
        let all = desired.further_urls(port);
        for member in frozen.members(etcd) {
            let wanted = all.get(member.as_str()).copied().unwrap_or_default();
            let kept = registered_urls(registered, port, &member);
            if wanted.overrides == kept.overrides
                && wanted.urls.iter().map(plain).eq(kept.urls.iter().map(plain))
            {
                continue;
            }

            // Peer URLs have two fields. Name the older one, unless the newer one is or was in use.
            let is_former =
                port == Port::Peers && !kept.overrides && desired.urls_block(port).is_none();
            let field = if is_former { FORMER_PEER_URLS } else { port.urls_field() };
            let mode = if kept.overrides { " with overrideDefaultURL" } else { "" };
            add(field, format!("{:?}{mode} for {member}", kept.urls));
        }
    }

    found
}

/// Returns the URLs that an existing member advertises next to its pod's own, or in their place.
fn registered_urls<'a>(registered: &'a Endpoints, port: Port, member: &str) -> FurtherUrls<'a> {
    let advertised = registered.advertised.get(member);
    match port {
        Port::Peers => FurtherUrls {
            urls: registered.additional_peer_urls.get(member).map_or(&[], Vec::as_slice),
            overrides: advertised.is_some_and(|it| it.overrides_peer_url),
        },
        Port::Clients => advertised.map_or_default(|it| FurtherUrls {
            urls: &it.client_urls,
            overrides: it.overrides_client_url,
        }),
    }
}

/// Lists the spec's settings of TLS and authentication that have no effect.
pub(super) fn unsupported_security(security: &Security) -> Vec<String> {
    let dormant = "an earlier release ignored it, so it stays without effect until you set \
                   spec.security.authentication: {}";
    let shared =
        "spec.etcd.peerUrlTls: peers keep their scheme while the cluster has members of others";
    let mut found = Vec::new();
    if security.next.is_dormant {
        found.push(format!("{DORMANT}{dormant}"));
    }
    if security.keeps_peer_scheme {
        found.push(shared.to_owned());
    }

    found
}

/// Says which volumes don't get the wanted size, and why.
pub(super) fn unsupported_sizes(observed: &Observed) -> Vec<String> {
    let field = "spec.storageCapacity";
    let rejected = growth(observed).rejected.into_iter().map(|(pod, claim, why)| {
        format!("{field}: the volume of {} stays {}: {why}", pod.name, claim.requested)
    });
    let larger = observed.inputs.pods.iter().filter_map(|pod| explain_larger_volume(observed, pod));
    rejected.chain(larger.map(|why| format!("{field}: {why}"))).collect()
}

/// Says why the PVC of a pod keeps requesting more than is wanted.
fn explain_larger_volume(observed: &Observed, pod: &Pod) -> Option<String> {
    if observed.claim_to_replace(&pod.name).is_some() {
        return None;
    }

    let wanted = observed.demanded_size()?;
    let claim = pod.claim.as_ref()?;
    let is_larger = claim.capacity()? >= wanted && claim.requested()? > wanted;
    if !is_larger {
        return None;
    }

    let name = &pod.name;
    let requested = &claim.requested;
    Some(match &claim.capacity {
        Some(capacity) if claim.is_growing() => format!(
            "the volume of {name} has {capacity}, and its PVC goes on requesting {requested}, \
             which Kubernetes lets be lowered only to more than {capacity}"
        ),
        _ => format!(
            "the volume of {name} stays {requested}: volumes can't shrink without \
             spec.replaceVolumes"
        ),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::etcd::crd::{Cel, Strength, schema};

    fn said(spec: &Value) -> Vec<String> {
        let metadata = json!({"name": "main", "namespace": "shop"});
        let object = json!({"apiVersion": "v", "kind": "Etcd", "metadata": metadata, "spec": spec});
        let etcd = Etcd::read(&serde_json::from_value(object).unwrap()).unwrap();
        unsupported_fields(&etcd, &Target::from_etcd(&etcd))
    }

    #[test]
    fn what_the_crd_fills_in_is_not_held_against_anybody() {
        let schema = schema(Strength::Structural, Cel::Omitted).unwrap();
        let default =
            |path: &str| schema.pointer(path).and_then(|field| field.get("default")).cloned();
        let timeout =
            default("/properties/spec/properties/etcd/properties/etcdDefragTimeout").unwrap();
        let retained_image =
            default("/properties/spec/properties/backup/properties/maxBackupsLimitBasedGC")
                .unwrap();
        assert_eq!(
            said(&json!({
                "etcd": {"etcdDefragTimeout": timeout},
                "backup": {"maxBackupsLimitBasedGC": retained_image}
            })),
            Vec::<String>::new()
        );
    }

    #[test]
    fn what_is_asked_for_is_named_once() {
        let store = json!({"store": {"prefix": "p", "provider": "openstack"}, "port": 1});
        assert_eq!(
            said(&json!({"backup": store})),
            [
                "spec.backup.port: the backup process has no port",
                "spec.backup.store.provider: no backups are taken to openstack",
            ]
        );
        assert_eq!(
            said(&json!({"backup": {"store": {"prefix": "p", "provider": "aws"}}})),
            Vec::<String>::new()
        );

        let more = json!({
            "etcd": {
                "heartbeatDuration": "7m",
                "peerUrlTls": {"serverTLSSecretRef": {"name": "x", "namespace": "other"}}
            }
        });
        let said = said(&more);
        assert!(said[0].contains("heartbeatDuration"), "{said:?}");
        assert!(said[1].contains("\"other\""), "{said:?}");
        assert_eq!(said.len(), 2, "{said:?}");
    }
}
