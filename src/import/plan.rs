//! Derives the Etcd that joins a cluster, and names what would stop the join.

use serde_json::{Value, json};

use super::Survey;
use crate::etcd::checks::Quantity;
use crate::etcd::json::path::is_within;
use crate::etcd::raw::at;
use crate::etcd::{Address, Etcd, GROUP, KIND, Minor, Release, VERSION};
use crate::member::MemberId;
use crate::pb::etcdserverpb::Member;
use crate::rules::{self, BOOTSTRAP, Request, Settings, View};
use crate::text::size;

const GIBIBYTE: u64 = 1 << 30;
/// The quota of an etcd that sets none.
const DEFAULT_QUOTA: u64 = 2 * GIBIBYTE;
/// The releases that the tests run.
const TESTED: [Release; 3] = [Release::new(3, 5, 35), Release::new(3, 6, 16), Release::new(3, 7, 3)];

/// What a person has asked for, and what was seen on the way to the cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Wish {
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
    pub(crate) replicas: u32,
    pub(crate) image: Option<String>,
    /// A merge patch of the manifest.
    pub(crate) patch: Option<Value>,
    pub(crate) endpoints: Vec<String>,
    /// Whether peers have etcd's automatic TLS. `None` if none could be reached.
    pub(crate) peer_auto_tls: Option<bool>,
    pub(crate) client_auto_tls: bool,
}

/// The Etcd that joins a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Import {
    pub(crate) manifest: Value,
    /// What would stop the join, each with its fix.
    pub(crate) faults: Vec<String>,
    /// What a person must prepare or check.
    pub(crate) notes: Vec<String>,
}

/// Returns etcd's own image for members next to those of a release: of the same minor, or else of the oldest supported one.
pub(crate) fn image_for(running: Release) -> String {
    let tested = TESTED.into_iter().find(|tested| tested.minor >= running.minor);
    format!("gcr.io/etcd-development/etcd:v{}", tested.unwrap_or(running).max(running))
}

fn title(member: &Member) -> String {
    if member.name.is_empty() { format!("member {}", MemberId(member.id)) } else { member.name.clone() }
}

/// Lists what keeps a cluster from changing its members safely.
pub(crate) fn faults(survey: &Survey) -> Vec<String> {
    let mut faults = Vec::new();
    for member in &survey.members {
        let (name, id, status) = (title(member), MemberId(member.id), survey.statuses.get(&member.id));
        let release = status.and_then(|status| status.version.parse::<Release>().ok());
        faults.extend(match release {
            _ if member.name.is_empty() => {
                Some(format!("{name} has never started: start it, or run etcdctl member remove {id}"))
            }
            _ if member.is_learner => {
                Some(format!("{name} is a learner: run etcdctl member promote {id}, or remove it"))
            }
            None if survey.down.contains(&member.id) => {
                Some(format!("{name} is down: start it, or run etcdctl member remove {id}"))
            }
            _ if status.is_some_and(|status| status.leader == 0) => {
                Some(format!("{name} has no leader: check its network"))
            }
            Some(release) if release.loses_promotions() => Some(format!(
                "{name} runs etcd {release}, which doesn't store promotions: update it to 3.5.26 or newer"
            )),
            Some(release) if release.minor < Minor::new(3, 4) => {
                Some(format!("{name} runs etcd {release}: update it to 3.4 or newer"))
            }
            _ => None,
        });
    }
    faults.extend(survey.alarms.iter().map(|alarm| {
        let remedy = if alarm.kind == "NOSPACE" { "compact and defragment" } else { "replace that member" };
        format!(
            "member {} has raised the alarm {}: {remedy}, and run etcdctl alarm disarm",
            alarm.member, alarm.kind
        )
    }));
    faults.extend(survey.has_v2_keys.then(|| {
        "it has keys of the v2 API, which new members don't serve: move their clients to v3 (Patroni: the section etcd3), and \
         delete the keys that ETCDCTL_API=2 etcdctl ls shows"
            .to_owned()
    }));
    faults
}

/// Makes the plan.
pub(crate) fn plan(survey: &Survey, wish: &Wish) -> Import {
    let mut manifest = manifest(survey, wish);
    if let Some(patch) = &wish.patch {
        json_patch::merge(&mut manifest, patch);
    }
    let mut import = Import { faults: faults(survey), notes: notes(survey, wish, &manifest), manifest };
    import.faults.extend(mismatches(survey, &import.manifest));
    import.faults.extend(other_scheme(survey, wish));
    let namespace = wish.namespace.as_deref().unwrap_or("default");
    let own = format!("://{0}-0.{0}-peer.{namespace}.svc", wish.name);
    if survey.members.iter().flat_map(|member| &member.peer_urls).any(|url| url.contains(&own)) {
        import.faults = vec![format!(
            "{0} is in this cluster already: see etcd-warden status {0} -n {namespace}, or give another name to add a second Etcd",
            wish.name
        )];
    }
    if at(&import.manifest, "spec.replicas") == 0 {
        import.notes.push("with 0 replicas, no member joins".to_owned());
    }
    let text = import.manifest.to_string();
    let settings = Settings { controller_user: Some(String::new()), ..Settings::default() };
    // A member without a name breaks rules, too.
    if let Some(etcd) = Etcd::parse(&text).filter(|_| import.faults.is_empty()) {
        let view = View::new(&etcd, namespace);
        let verdict = rules::validate(&Request::Create(&view), &settings, "");
        import.faults.extend(verdict.violations.iter().map(|violation| {
            let is_in = |(index, _): &(usize, _)| {
                is_within(&violation.field, &format!("{BOOTSTRAP}.members[{index}].peerUrls"))
            };
            let remedy = if view.members.iter().any(is_in) {
                " (in the source: etcdctl member update ID --peer-urls=URL)"
            } else {
                ""
            };
            format!("{}: {}{remedy}", violation.field, violation.message)
        }));
    }
    import
}

fn is_https(url: &str) -> bool {
    url.starts_with("https:")
}

fn has_peer_tls(survey: &Survey) -> bool {
    survey.members.iter().flat_map(|member| &member.peer_urls).any(|url| is_https(url))
}

fn is_reachable(url: &str) -> bool {
    Address::read(url).is_ok_and(|address| address.unreachable().is_none())
}

fn advertised_urls(survey: &Survey) -> impl Iterator<Item = &String> {
    survey.members.iter().flat_map(|member| &member.client_urls).filter(|url| is_reachable(url))
}

/// Returns the endpoints for the new pods: the given ones, unless they are of a tunnel from this machine.
fn client_endpoints(survey: &Survey, wish: &Wish) -> Vec<String> {
    const MOST: usize = 10;

    let has_tls = wish.endpoints.iter().any(|url| is_https(url));
    let given: Vec<&String> = wish.endpoints.iter().filter(|url| is_reachable(url)).collect();
    let advertised: Vec<&String> = advertised_urls(survey).collect();
    let mut urls: Vec<String> = Vec::new();
    for url in [given, advertised, wish.endpoints.iter().collect()]
        .into_iter()
        .find(|urls| !urls.is_empty())
        .unwrap_or_default()
    {
        urls.extend(Some(url.clone()).filter(|url| is_https(url) == has_tls && !urls.contains(url)));
    }
    urls.truncate(MOST);
    urls
}

/// Names the scheme that the new pods need, if the cluster was reached through a local port with the other one.
fn other_scheme(survey: &Survey, wish: &Wish) -> Option<String> {
    let url = advertised_urls(survey).next().filter(|_| client_endpoints(survey, wish).is_empty())?;
    Some(if is_https(url) {
        format!(
            "the members advertise only TLS, which the new pods have to use: give --endpoints {url} with --cacert, --cert and --key"
        )
    } else {
        format!("the members advertise no TLS, so the new pods can't use it: give --endpoints {url}")
    })
}

fn manifest(survey: &Survey, wish: &Wish) -> Value {
    let of_source =
        survey.statuses.values().map(|status| status.db_size_quota.unsigned_abs()).max().unwrap_or_default();
    let quota = DEFAULT_QUOTA.max(of_source).max(survey.size().saturating_mul(2)).div_ceil(GIBIBYTE);
    let members =
        survey.members.iter().map(|member| json!({"name": member.name, "peerUrls": member.peer_urls}));
    let mut manifest = json!({
        "apiVersion": format!("{GROUP}/{VERSION}"), "kind": KIND, "metadata": {"name": wish.name},
        "spec": {
            "replicas": wish.replicas, "labels": {}, "backup": {},
            // Room for a defragmentation, and for the WAL.
            "storageCapacity": format!("{}Gi", 2 * quota + 2),
            "etcd": {
                "quota": format!("{quota}Gi"),
                // etcd has it unless it is switched off, and APISIX needs it.
                "enableGRPCGateway": true,
                "bootstrapWithExistingCluster": {"members": members.collect::<Vec<_>>(), "clientEndpoints": client_endpoints(survey, wish)},
            },
        },
    });
    let secret = |purpose: &str| json!({"name": format!("{}-{purpose}", wish.name)});
    let peers = match wish.peer_auto_tls {
        _ if !has_peer_tls(survey) => json!({}),
        Some(true) => json!({"security": {"peerAutoTLS": true}}),
        _ => {
            json!({"etcd": {"peerUrlTls": {"tlsCASecretRef": secret("peer"), "serverTLSSecretRef": secret("peer")}}})
        }
    };
    let clients = match wish.client_auto_tls {
        _ if !wish.endpoints.iter().any(|url| is_https(url)) => json!({}),
        true => json!({"security": {"clientAutoTLS": true}}),
        false => json!({"etcd": {"clientUrlTls": {
            "tlsCASecretRef": secret("server"), "serverTLSSecretRef": secret("server"), "clientTLSSecretRef": secret("client"),
        }}}),
    };
    let image = wish.image.clone().or_else(|| survey.release().map(image_for));
    let others = json!({"etcd": {"image": image, "authSecretRef": survey.has_authentication.then(|| secret("password"))}});
    for spec in [peers, clients, others] {
        json_patch::merge(&mut manifest, &json!({"metadata": {"namespace": wish.namespace}, "spec": spec}));
    }
    manifest
}

/// Checks what a person may have changed.
fn mismatches(survey: &Survey, manifest: &Value) -> Vec<String> {
    let image = at(manifest, "spec.etcd.image").as_str().and_then(Minor::of_image);
    let version = image.zip(survey.release()).filter(|(image, running)| !running.minor.may_become(*image));
    let version = version.map(|(image, Release { minor, .. })| {
        format!(
            "the image has etcd {image}, and the source {minor}: use an image of {minor} or {}",
            minor.next()
        )
    });
    let bytes = |path| Quantity::read(at(manifest, path).as_str()?)?.rounded_up();
    let small = [("spec.etcd.quota", 1), ("spec.storageCapacity", 2)]
        .into_iter()
        .filter(|(path, copies)| {
            bytes(path).is_some_and(|room| room <= survey.size().saturating_mul(*copies))
        })
        .map(|(path, _)| format!("{path} is too small for a database of {}: raise it", size(survey.size())));
    version.into_iter().chain(small).collect()
}

fn notes(survey: &Survey, wish: &Wish, manifest: &Value) -> Vec<String> {
    let (name, namespace) = (&wish.name, wish.namespace.as_deref().unwrap_or("NAMESPACE"));
    let (pods, mut notes) = (format!("*.{name}-peer.{namespace}.svc"), Vec::new());
    let secret = |path: &str| at(manifest, &format!("spec.etcd.{path}.name")).as_str();
    if let Some(secret) = secret("peerUrlTls.serverTLSSecretRef") {
        let unknown = wish
            .peer_auto_tls
            .is_none()
            .then_some(". If the source has --peer-auto-tls, give that flag instead");
        notes.push(format!(
            "create the Secret {secret} with the source's peer CA in ca.crt, and with tls.crt and tls.key from that CA: for \
             {name}-0.{name}-peer.{namespace}.svc and each further pod by its name, with serverAuth and clientAuth{}",
            unknown.unwrap_or_default()
        ));
    }
    if let Some((server, client)) =
        secret("clientUrlTls.serverTLSSecretRef").zip(secret("clientUrlTls.clientTLSSecretRef"))
    {
        notes.push(format!(
            "create the Secret {server} with the source's CA in ca.crt, and with tls.crt and tls.key for {pods}, {name}-client and \
             {name}-client.{namespace}.svc, with serverAuth and clientAuth; \
             and the Secret {client} with a client's tls.crt and tls.key. The new members demand a certificate of each client"
        ));
    }
    if let Some(secret) = secret("authSecretRef") {
        notes.push(format!("create the Secret {secret} with the password of root in the key password"));
    }
    let is_chosen = wish.patch.as_ref().is_some_and(|patch| !at(patch, "spec.etcd.quota").is_null());
    if !is_chosen && survey.statuses.values().all(|status| status.db_size_quota <= 0) {
        notes.push("spec.etcd.quota is a guess, since the source shows none: compare it with its --quota-backend-bytes".to_owned());
    }
    let silent = survey
        .members
        .iter()
        .filter(|member| !survey.statuses.contains_key(&member.id) && !survey.down.contains(&member.id));
    let silent: Vec<String> = silent.map(title).collect();
    if !silent.is_empty() {
        notes.push(format!(
            "no answer from {}, perhaps only from here: the join waits until all are healthy",
            silent.join(", ")
        ));
    }
    let is_outside = |member: &Member| !member.peer_urls.iter().any(|url| url.contains(".svc"));
    if survey.members.iter().any(is_outside)
        && at(manifest, "spec.etcd.additionalAdvertisePeerURLs").is_null()
    {
        notes.push(format!("the source must resolve and reach {pods}, or the URLs that you add in spec.etcd.additionalAdvertisePeerURLs"));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::{Alarm, ClusterId};
    use crate::pb::etcdserverpb::StatusResponse;

    fn survey() -> Survey {
        let member = |id: u64| Member {
            id,
            name: format!("m{id}"),
            peer_urls: vec![format!("http://10.0.0.{id}:2380")],
            client_urls: vec!["http://localhost:2379".to_owned(), format!("http://10.0.0.{id}:2379")],
            is_learner: false,
        };
        let status = StatusResponse {
            version: "3.5.30".to_owned(),
            db_size: 3 << 29,
            leader: 1,
            ..StatusResponse::default()
        };
        Survey {
            has_v2_keys: false,
            cluster: ClusterId(7),
            members: (1..=3).map(member).collect(),
            statuses: (1..=3).map(|id| (id, status.clone())).collect(),
            down: Vec::new(),
            alarms: Vec::new(),
            has_authentication: false,
        }
    }

    fn wish() -> Wish {
        Wish {
            name: "main".to_owned(),
            replicas: 3,
            endpoints: vec!["http://127.0.0.1:2379".to_owned()],
            ..Wish::default()
        }
    }

    #[test]
    fn tunnel_is_replaced_by_the_advertised_urls() {
        let Import { manifest, faults, .. } = plan(&survey(), &wish());
        let etcd = &manifest["spec"]["etcd"];
        assert_eq!(faults, [""; 0]);
        assert_eq!(
            etcd["bootstrapWithExistingCluster"]["clientEndpoints"],
            json!([1, 2, 3].map(|id| format!("http://10.0.0.{id}:2379")))
        );
        assert_eq!([&etcd["quota"], &etcd["image"]], ["3Gi", "gcr.io/etcd-development/etcd:v3.5.35"]);
    }

    #[test]
    fn unknown_quota_is_called_a_guess() {
        assert!(plan(&survey(), &wish()).notes.iter().any(|note| note.contains("quota is a guess")));
    }

    #[test]
    fn plain_loopback_port_of_a_cluster_with_tls_is_rejected() {
        let mut survey = survey();
        for member in &mut survey.members {
            member.client_urls = vec![format!("https://10.0.0.{}:2379", member.id)];
        }
        let block = json!({"bootstrapWithExistingCluster": {"clientEndpoints": ["http://10.0.0.1:2379"]}});
        for patch in [None, Some(json!({"spec": {"etcd": block}}))] {
            let faults = plan(&survey, &Wish { patch, ..wish() }).faults;
            assert!(
                matches!(&faults[..], [only] if only.contains("https://10.0.0.1:2379 with --cacert")),
                "{faults:?}"
            );
        }
    }

    #[test]
    fn each_obstacle_is_named_with_its_fix() {
        type Change = fn(&mut Survey, &mut Wish);
        let cases: [(Change, &str); 9] = [
            (|survey, _| survey.members[1].name.clear(), "etcdctl member remove 2"),
            (|survey, _| survey.members[1].is_learner = true, "etcdctl member promote 2"),
            (|survey, _| survey.down.extend(survey.statuses.pop_last().map(|(id, _)| id)), "m3 is down"),
            (
                |survey, _| survey.statuses.get_mut(&2).unwrap().version = "3.5.9".to_owned(),
                "update it to 3.5.26",
            ),
            (
                |survey, _| survey.alarms.push(Alarm { kind: "NOSPACE".to_owned(), member: MemberId(1) }),
                "defragment",
            ),
            (
                |survey, _| survey.members[0].peer_urls[0] = "http://localhost:2380".to_owned(),
                "etcdctl member update",
            ),
            (|_, wish| wish.image = Some("etcd:v3.7.0".to_owned()), "use an image of 3.5 or 3.6"),
            (
                |_, wish| wish.patch = Some(json!({"spec": {"etcd": {"quota": "1Gi"}}})),
                "spec.etcd.quota is too small",
            ),
            (|_, wish| wish.name = "Main".to_owned(), "[name]"),
        ];
        for (change, expected) in cases {
            let (mut survey, mut wish) = (survey(), wish());
            change(&mut survey, &mut wish);
            let faults = plan(&survey, &wish).faults;
            assert!(faults.len() == 1 && faults[0].contains(expected), "{expected}: {faults:?}");
        }
    }
}
