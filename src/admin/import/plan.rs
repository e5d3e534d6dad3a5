//! Derives the Etcd that joins a cluster, and names what would stop the join. The plan is a pure
//! function, and uses the agent's preflight.

use serde_json::{Value, json};

use super::Survey;
use super::notes::notes;
use super::request::{ImportRequest, names_in_spec};
use crate::agent::decide::facts;
use crate::agent::membership::preflight::{self, Joiner, Room};
use crate::base::member::comparison::{SEE_PAGE, Verdict};
use crate::base::pb::etcdserverpb::Member;
use crate::base::text::{printable, shortened};
use crate::etcd::checks::Quantity;
use crate::etcd::json::path::is_within;
use crate::etcd::raw::at;
use crate::etcd::source_names::takes_pod_name;
use crate::etcd::space::{capacity_for, quantity, wal_bytes};
use crate::etcd::{Address, Etcd, GROUP, KIND, Minor, Release, VERSION};
use crate::etcd_client::{DEFAULT_TXN_OPS, V2Keys};
use crate::rules::{self, BOOTSTRAP, Request, Settings, View};

const GIBIBYTE: u64 = 1 << 30;
/// The quota of an etcd that sets none.
const DEFAULT_QUOTA_BYTES: u64 = 2 * GIBIBYTE;

/// The Etcd that joins a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Import {
    pub(crate) manifest: Value,
    /// What would stop the join, each with its fix.
    pub(crate) blockers: Vec<String>,
    /// What a person must prepare or check.
    pub(crate) notes: Vec<String>,
}

/// Returns etcd's own image for new members of a cluster that runs this release: of the same minor,
/// or else of the oldest supported minor.
pub(crate) fn image_for(running: Release) -> String {
    let tested = Release::tested().into_iter().find(|tested| tested.minor >= running.minor);
    // Never choose an older release than the running one.
    tested.unwrap_or(running).max(running).image()
}

/// Lists what keeps a cluster from being taken over in place. Unlike a join, a takeover needs every
/// member.
pub(crate) fn takeover_blockers(survey: &Survey) -> Vec<String> {
    let live = survey.live();
    let unhealthy = live.members.iter().filter(|member| member.unhealthy.is_some());
    // A takeover has no new manifest, so no image, quota or volume of one is checked.
    let no_manifest = Value::Null;
    obstacles(survey, &no_manifest).chain(unhealthy.map(facts::Member::trouble)).collect()
}

/// Runs the check that an agent makes before it joins, and lists what would keep it waiting. A
/// quota or a capacity that the manifest lacks counts as unlimited.
fn obstacles(survey: &Survey, manifest: &Value) -> impl Iterator<Item = String> + use<> {
    let bytes = |path| Quantity::read(at(manifest, path).as_str()?)?.rounded_up();
    let candidate = Joiner {
        release: at(manifest, "spec.etcd.image").as_str().and_then(release_of_image),
        quota_bytes: bytes("spec.etcd.quota").unwrap_or(u64::MAX),
        room: Room {
            database: survey.size(),
            free: bytes("spec.storageCapacity").unwrap_or(u64::MAX),
        },
        begins_join: true,
        finds_v2_keys: survey.v2_keys == V2Keys::Present,
    };
    preflight::obstacles(&survey.live(), &candidate).into_iter().map(|blocker| blocker.message)
}

/// Returns the release of an image. A tag such as `3.5` stands for a recent release.
fn release_of_image(image: &str) -> Option<Release> {
    Release::of_image(image).or_else(|| {
        Release::tested().into_iter().find(|tested| Some(tested.minor) == Minor::of_image(image))
    })
}

/// Says why the comparison of the source's members would prevent a learner's promotion.
fn disagreement(survey: &Survey) -> Option<String> {
    /// Longest key in a message, in characters.
    const KEY_MAX: usize = 200;

    let comparison = survey.comparison.as_ref()?;
    let key = survey.differing_key.as_ref().map(|key| {
        let key = shortened(&printable(key), KEY_MAX);
        format!(". The first key whose value or revision differs is {key}")
    });
    match comparison.verdict {
        Verdict::Equal | Verdict::NoHash => None,
        Verdict::Different => {
            Some(format!("{}{}. {SEE_PAGE}", comparison.message, key.unwrap_or_default()))
        }
        Verdict::Undecided => {
            Some(format!("the members can't be compared now: {}. {SEE_PAGE}", comparison.message))
        }
    }
}

/// Blocks the join if the source has a downgrade enabled: a new member of the source's own minor
/// would crash.
fn enabled_downgrade(survey: &Survey) -> Option<String> {
    let target = survey.settings.downgrade.as_ref()?.target.as_ref();
    let to_target = target.map_or_default(|target| format!(" to etcd {target}"));
    Some(format!(
        "a downgrade{to_target} is enabled, so new members would crash: finish it, or run \
         etcdctl downgrade cancel"
    ))
}

/// Blocks the join if the agents couldn't log in at the source. They need root's password, or a
/// client certificate.
fn missing_login(survey: &Survey, manifest: &Value) -> Option<String> {
    let has_certificate = !at(manifest, "spec.etcd.clientUrlTls").is_null();
    (survey.settings.is_root_passwordless && !has_certificate).then(|| {
        "root has no password, so the new pods need a client certificate: give endpoints with \
         https, and --cacert, --cert and --key"
            .to_owned()
    })
}

/// Blocks the join if a pod of the source has a name that the Etcd needs for its own pods.
fn taken_pod_name(survey: &Survey, request: &ImportRequest) -> Option<String> {
    let mut urls = survey.members.iter().flat_map(|member| &member.peer_urls);
    let url = urls.find(|url| takes_pod_name(url, &request.name, request.namespace.as_deref()))?;
    Some(format!(
        "the source's pod at {url} has a name that the Etcd {} needs for its own pods: give \
         another name, or another --namespace",
        request.name
    ))
}

/// Derives the manifest, with the blockers that would stop the join, and the notes.
pub(crate) fn plan(survey: &Survey, request: &ImportRequest) -> Import {
    let mut manifest = manifest(survey, request);
    if let Some(patch) = &request.patch {
        // A retention means something else in each mode, so drop both before the patch sets one.
        if !at(patch, "spec.sharedConfig").is_null() {
            json_patch::merge(&mut manifest, &json!({"spec": {"sharedConfig": null}}));
        }
        // Secrets in the spec would take the place of the issued certificates.
        if !at(patch, "spec.security.tls").is_null() {
            let without_secrets = json!({"clientUrlTls": null, "peerUrlTls": null});
            json_patch::merge(&mut manifest, &json!({"spec": {"etcd": without_secrets}}));
        }
        json_patch::merge(&mut manifest, patch);
    }

    let blockers = obstacles(survey, &manifest).collect();
    let mut import = Import { blockers, notes: notes(survey, request, &manifest), manifest };
    import.blockers.extend(disagreement(survey));
    import.blockers.extend(enabled_downgrade(survey));
    import.blockers.extend(other_scheme(survey, request));
    import.blockers.extend(missing_login(survey, &import.manifest));
    import.blockers.extend(taken_pod_name(survey, request));

    let namespace = request.namespace.as_deref().unwrap_or("default");
    // If this Etcd has joined already, that is the only blocker worth showing.
    let first_member_url = format!("://{0}-0.{0}-peer.{namespace}.svc", request.name);
    let mut listed_urls = survey.members.iter().flat_map(|member| &member.peer_urls);
    if listed_urls.any(|url| url.contains(&first_member_url)) {
        import.blockers = vec![format!(
            "{0} is in this cluster already: see etcd-warden status {0} -n {namespace}, or give \
             another name to add a second Etcd",
            request.name
        )];
    }

    // Run the rules only without another blocker, which they might repeat: a member without a name,
    // for example, is an obstacle and also breaks rules.
    if import.blockers.is_empty() {
        import.blockers = rule_violations(&import.manifest, namespace);
    }

    import
}

/// Lists the violations for which the webhook would reject the manifest.
fn rule_violations(manifest: &Value, namespace: &str) -> Vec<String> {
    let text = manifest.to_string();
    let Some(etcd) = Etcd::parse(&text) else { return Vec::new() };

    let settings =
        Settings { controller_user: Some(Settings::UNNAMED_CONTROLLER), ..Settings::default() };
    let view = View::new(&etcd, namespace);
    let verdict = rules::validate(&Request::Create(&view), &settings, "");

    let mut blockers = Vec::new();
    for violation in &verdict.violations {
        let is_about_peer_urls = view.members.iter().any(|(index, _)| {
            is_within(&violation.field, &format!("{BOOTSTRAP}.members[{index}].peerUrls"))
        });
        let remedy = if is_about_peer_urls {
            " (in the source: etcdctl member update ID --peer-urls=URL)"
        } else {
            ""
        };
        blockers.push(format!("{}: {}{remedy}", violation.field, violation.message));
    }
    blockers
}

fn is_https(url: &str) -> bool {
    url.starts_with("https:")
}

fn has_peer_tls(survey: &Survey) -> bool {
    survey.members.iter().flat_map(|member| &member.peer_urls).any(|url| is_https(url))
}

/// Whether another host could use the URL, judging by its text. A loopback address fails.
fn is_reachable(url: &str) -> bool {
    Address::with_underscores(url, Address::read)
        .is_ok_and(|address| address.unreachable().is_none())
}

fn advertised_urls(survey: &Survey) -> impl Iterator<Item = &String> {
    survey.members.iter().flat_map(|member| &member.client_urls).filter(|url| is_reachable(url))
}

/// Returns the endpoints for the new pods: the given ones, or the members' advertised URLs if the
/// given ones work only on this machine, as those of a tunnel do. Keeps only URLs with the scheme
/// that the user has given.
fn client_endpoints(survey: &Survey, request: &ImportRequest) -> Vec<String> {
    const ENDPOINTS_MAX: usize = 10;

    let has_tls = request.endpoints.iter().any(|url| is_https(url));
    let given: Vec<&String> = request.endpoints.iter().filter(|url| is_reachable(url)).collect();
    let advertised: Vec<&String> = advertised_urls(survey).collect();
    let candidates = if !given.is_empty() {
        given
    } else if !advertised.is_empty() {
        advertised
    } else {
        request.endpoints.iter().collect()
    };

    let mut urls: Vec<String> = Vec::new();
    for url in candidates {
        if is_https(url) == has_tls && !urls.contains(url) {
            urls.push(url.clone());
        }
    }
    urls.truncate(ENDPOINTS_MAX);
    urls
}

/// Names the scheme that the new pods need, if the cluster was reached through a local port with
/// the other scheme.
fn other_scheme(survey: &Survey, request: &ImportRequest) -> Option<String> {
    let url = advertised_urls(survey).next()?;
    if !client_endpoints(survey, request).is_empty() {
        return None;
    }

    Some(if is_https(url) {
        format!(
            "the members advertise only TLS, which the new pods have to use: give --endpoints \
             {url} with --cacert, --cert and --key"
        )
    } else {
        format!(
            "the members advertise no TLS, so the new pods can't use it: give --endpoints {url}"
        )
    })
}

fn manifest(survey: &Survey, request: &ImportRequest) -> Value {
    let source_quota = survey
        .statuses
        .values()
        .map(|status| status.db_size_quota.unsigned_abs())
        .max()
        .unwrap_or_default();
    let quota_gib = DEFAULT_QUOTA_BYTES
        .max(source_quota)
        .max(survey.size().saturating_mul(2))
        .div_ceil(GIBIBYTE);
    let capacity = capacity_for(quota_gib.saturating_mul(GIBIBYTE), wal_bytes(None));

    let members = survey.members.iter().zip(names_in_spec(survey, request));
    let members = members.map(
        |(member, name)| json!({"name": name, "peerUrls": peer_urls(member, has_peer_tls(survey))}),
    );
    let mut manifest = json!({
        "apiVersion": format!("{GROUP}/{VERSION}"), "kind": KIND,
        "metadata": {"name": request.name},
        "spec": {
            "replicas": request.replicas, "labels": {}, "backup": {},
            "storageCapacity": quantity(capacity),
            "etcd": {
                "quota": format!("{quota_gib}Gi"),
                // The gateway is on in a plain etcd, and clients such as APISIX need it.
                "enableGRPCGateway": true,
                "bootstrapWithExistingCluster": {
                    "members": members.collect::<Vec<_>>(),
                    "clientEndpoints": client_endpoints(survey, request)
                },
            },
        },
    });

    let secret = |purpose: &str| json!({"name": format!("{}-{purpose}", request.name)});
    let peer_tls = match request.peer_auto_tls {
        _ if !has_peer_tls(survey) => json!({}),
        Some(true) => json!({"security": {"peerAutoTLS": true}}),
        _ => {
            json!({
                "etcd": {
                    "peerUrlTls": {
                        "tlsCASecretRef": secret("peer"),
                        "serverTLSSecretRef": secret("peer")
                    }
                }
            })
        }
    };

    let client_tls = match request.client_auto_tls {
        _ if !request.endpoints.iter().any(|url| is_https(url)) => json!({}),
        true => json!({"security": {"clientAutoTLS": true}}),
        false => json!({"etcd": {"clientUrlTls": {
            "tlsCASecretRef": secret("server"),
            "serverTLSSecretRef": secret("server"),
            "clientTLSSecretRef": secret("client"),
        }}}),
    };

    let image = request.image.clone().or_else(|| survey.release().map(image_for));
    let has_password = survey.has_authentication && !survey.settings.is_root_passwordless;
    let image_and_login = json!({
        "etcd": {
            "image": image,
            "authSecretRef": has_password.then(|| secret("password"))
        }
    });
    // A merge patch leaves out each field that is `null`, such as a missing image or namespace.
    for spec in [peer_tls, client_tls, image_and_login].into_iter().chain(kept_settings(survey)) {
        json_patch::merge(
            &mut manifest,
            &json!({"metadata": {"namespace": request.namespace}, "spec": spec}),
        );
    }
    manifest
}

/// Returns the parts of a spec that keep what the source's clients may rely on.
fn kept_settings(survey: &Survey) -> impl Iterator<Item = Value> {
    let history = json!({"sharedConfig": survey.settings.history.shared_config()});
    let txn_ops = survey.settings.txn_ops.filter(|limit| *limit > DEFAULT_TXN_OPS);
    let txn_ops = txn_ops.map(|limit| json!({"etcd": {"settings": {"max-txn-ops": limit}}}));
    [history].into_iter().chain(txn_ops)
}

/// Chooses the peer URLs that the rules accept. If a member has no such URL, the rules say what is
/// wrong with the member's URLs.
fn peer_urls(member: &Member, has_tls: bool) -> Vec<&String> {
    const PEER_URLS_MAX: usize = 5;

    let usable =
        member.peer_urls.iter().filter(|url| is_reachable(url) && is_https(url) == has_tls);
    let usable: Vec<&String> = usable.take(PEER_URLS_MAX).collect();
    if usable.is_empty() { member.peer_urls.iter().collect() } else { usable }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::import::history::History;
    use crate::admin::import::survey::{SignOfLife, Silent, SourceSettings};
    use crate::base::member::{Alarm, ClusterId, MemberId};
    use crate::base::pb::etcdserverpb::StatusResponse;

    fn survey() -> Survey {
        let member = |id: u64| Member {
            id,
            name: format!("m{id}"),
            peer_urls: vec![format!("http://10.0.0.{id}:2380")],
            client_urls: vec![
                "http://localhost:2379".to_owned(),
                format!("http://10.0.0.{id}:2379"),
            ],
            is_learner: false,
        };

        let status = StatusResponse {
            version: "3.5.30".to_owned(),
            db_size: 3 << 29,
            leader: 1,
            ..StatusResponse::default()
        };

        Survey {
            v2_keys: V2Keys::NoneServed,
            has_kubernetes_keys: false,
            comparison: None,
            differing_key: None,
            settings: SourceSettings::default(),
            cluster: ClusterId(7),
            members: (1..=3).map(member).collect(),
            statuses: (1..=3).map(|id| (id, status.clone())).collect(),
            silent: [].into(),
            alarms: Vec::new(),
            has_authentication: false,
        }
    }

    fn request() -> ImportRequest {
        ImportRequest {
            name: "main".to_owned(),
            replicas: 3,
            endpoints: vec!["http://127.0.0.1:2379".to_owned()],
            ..ImportRequest::default()
        }
    }

    #[test]
    fn tunnel_is_replaced_by_the_advertised_urls() {
        let Import { manifest, blockers, .. } = plan(&survey(), &request());
        let etcd = &manifest["spec"]["etcd"];
        assert_eq!(blockers, [""; 0]);
        assert_eq!(
            etcd["bootstrapWithExistingCluster"]["clientEndpoints"],
            json!([1, 2, 3].map(|id| format!("http://10.0.0.{id}:2379")))
        );
        assert_eq!(
            [&etcd["quota"], &etcd["image"]],
            ["3Gi", "gcr.io/etcd-development/etcd:v3.5.37"]
        );
        assert_eq!(manifest["spec"]["storageCapacity"], "9Gi");
    }

    fn silence(survey: &mut Survey, evidence: SignOfLife) {
        survey.statuses.remove(&3);
        survey
            .silent
            .insert(3, Silent { why: "http://10.0.0.3:2379: refused".to_owned(), evidence });
    }

    #[test]
    fn member_is_down_only_on_proof() {
        for evidence in [SignOfLife::Unknown, SignOfLife::Runs(None)] {
            let mut survey = survey();
            silence(&mut survey, evidence);
            let Import { blockers, notes, .. } = plan(&survey, &request());
            assert_eq!(blockers, [""; 0]);
            assert!(
                notes
                    .iter()
                    .any(|note| note.contains("10.0.0.3:2379") && note.contains("--endpoints"))
            );
        }
    }

    #[test]
    fn any_names_and_many_urls_give_a_valid_manifest() {
        for names in [["a.b", "a-b", "A_B"], ["default"; 3], ["Main.0", "ü", "ö"]] {
            let mut survey = survey();
            for (member, name) in survey.members.iter_mut().zip(names) {
                member.name = name.to_owned();
                member.peer_urls =
                    (1..=6).map(|port| format!("http://shop_etcd_{}:{port}", member.id)).collect();
                member.peer_urls.insert(0, format!("http://localhost:{}", member.id));
            }
            assert_eq!(plan(&survey, &request()).blockers, [""; 0], "{names:?}");
        }
    }

    #[test]
    fn prefix_is_offered_and_accepted_only_where_it_works() {
        for (domain, can_work) in [
            ("main", false),
            ("main.shop", false),
            ("main-headless.shop.svc.cluster.local", false),
            ("main.old.svc", true),
            ("example.org", true),
        ] {
            let mut survey = survey();
            for member in &mut survey.members {
                member.name = format!("main-{}", member.id);
                member.peer_urls = vec![format!("http://{}.{domain}:2380", member.name)];
            }
            let request = ImportRequest { namespace: Some("shop".to_owned()), ..request() };
            let patch = Some(json!({"spec": {"memberNamePrefix": "new"}}));

            let Import { manifest, blockers, .. } = plan(&survey, &request);
            for blockers in [blockers, rule_violations(&manifest, "shop")].map(|all| all.join("\n"))
            {
                assert!(blockers.contains("another name"), "{domain}: {blockers}");
                assert_eq!(blockers.contains("memberNamePrefix"), can_work, "{domain}: {blockers}");
            }
            let blockers = plan(&survey, &ImportRequest { patch, ..request }).blockers;
            assert_eq!(blockers.is_empty(), can_work, "{domain}: {blockers:?}");
        }
    }

    #[test]
    fn defragmenting_is_advised_only_where_it_gains_room() {
        for (file, in_use, defragment, raise) in [
            (30, 30, false, false),
            (90, 30, true, false),
            (70, 69, false, true),
            (95, 60, true, true),
        ] {
            let mut survey = survey();
            let status = survey.statuses.get_mut(&2).unwrap();
            (status.db_size, status.db_size_in_use, status.db_size_quota) = (file, in_use, 100);

            let notes = plan(&survey, &request()).notes.join("\n");
            let advised = ["etcdctl defrag", "raise --quota"].map(|words| notes.contains(words));
            assert_eq!(advised, [defragment, raise], "{notes}");
        }
    }

    #[test]
    fn issued_certificates_need_no_secrets_by_hand() {
        let mut survey = survey();
        for member in &mut survey.members {
            for url in member.peer_urls.iter_mut().chain(&mut member.client_urls) {
                *url = url.replace("http:", "https:");
            }
        }
        let endpoints = vec!["https://127.0.0.1:2379".to_owned()];
        let patch = Some(json!({"spec": {"security": {"tls": {"caSecretName": "old-ca"}}}}));

        let Import { manifest, notes, blockers } =
            plan(&survey, &ImportRequest { patch, endpoints, ..request() });

        assert_eq!(blockers, [""; 0]);
        assert!(!manifest.to_string().contains("UrlTls"), "{manifest}");
        assert!(!notes.join("\n").contains("create the Secret"), "{notes:?}");
    }

    #[test]
    fn patched_retention_gets_no_derived_mode() {
        let mut survey = survey();
        survey.settings.history = History::Revisions(5000);
        let compaction = json!({"autoCompactionRetention": "2"});
        let patch = Some(json!({"spec": {"sharedConfig": compaction}}));

        let Import { manifest, notes, .. } = plan(&survey, &ImportRequest { patch, ..request() });

        assert_eq!(manifest["spec"]["sharedConfig"], compaction);
        assert!(!notes.join("\n").contains("revisions"), "{notes:?}");
    }

    #[test]
    fn password_is_asked_for_only_if_root_has_one() {
        let mut survey = Survey { has_authentication: true, ..survey() };
        let with_tls =
            ImportRequest { endpoints: vec!["https://10.0.0.1:2379".to_owned()], ..request() };
        for has_password in [true, false] {
            survey.settings.is_root_passwordless = !has_password;

            let Import { manifest, blockers, notes } = plan(&survey, &with_tls);
            let notes = notes.join("\n");
            assert_eq!(blockers, [""; 0]);
            assert_eq!(manifest["spec"]["etcd"]["authSecretRef"].is_object(), has_password);
            assert_eq!(notes.contains("with the password of root"), has_password, "{notes}");
            assert_eq!(notes.contains("root has no password"), !has_password, "{notes}");
            assert_eq!(plan(&survey, &request()).blockers.is_empty(), has_password);
        }
    }

    #[test]
    fn unknown_quota_is_called_a_guess() {
        assert!(
            plan(&survey(), &request()).notes.iter().any(|note| note.contains("quota is a guess"))
        );
    }

    #[test]
    fn plain_loopback_port_of_a_cluster_with_tls_is_rejected() {
        let mut survey = survey();
        for member in &mut survey.members {
            member.client_urls = vec![format!("https://10.0.0.{}:2379", member.id)];
        }

        let block =
            json!({"bootstrapWithExistingCluster": {"clientEndpoints": ["http://10.0.0.1:2379"]}});
        for patch in [None, Some(json!({"spec": {"etcd": block}}))] {
            let blockers = plan(&survey, &ImportRequest { patch, ..request() }).blockers;
            let expected = "https://10.0.0.1:2379 with --cacert";
            assert!(matches!(&blockers[..], [only] if only.contains(expected)), "{blockers:?}");
        }
    }

    #[test]
    fn each_obstacle_is_named_with_its_fix() {
        type Change = fn(&mut Survey, &mut ImportRequest);
        let cases: [(Change, &str); 9] = [
            (|survey, _| survey.members[1].name.clear(), "etcdctl member remove 2"),
            (|survey, _| survey.members[1].is_learner = true, "is a learner"),
            (|survey, _| silence(survey, SignOfLife::Down), "etcdctl member remove 3"),
            (
                |survey, _| survey.statuses.get_mut(&2).unwrap().version = "3.5.9".to_owned(),
                "update to 3.5.26",
            ),
            (
                |survey, _| {
                    survey.alarms.push(Alarm { kind: "NOSPACE".to_owned(), member: MemberId(1) });
                },
                "defragment",
            ),
            (
                |survey, _| survey.members[0].peer_urls[0] = "http://localhost:2380".to_owned(),
                "etcdctl member update",
            ),
            (
                |_, request| request.image = Some("etcd:v3.7.0".to_owned()),
                "use an image of 3.5 or 3.6",
            ),
            (
                |_, request| request.patch = Some(json!({"spec": {"etcd": {"quota": "1Gi"}}})),
                "raise it in spec.etcd.quota",
            ),
            (|_, request| request.name = "Main".to_owned(), "[name]"),
        ];

        for (change, expected) in cases {
            let mut survey = survey();
            let mut request = request();
            change(&mut survey, &mut request);
            let blockers = plan(&survey, &request).blockers;
            assert_eq!(blockers.len(), 1, "{expected}: {blockers:?}");
            assert!(blockers[0].contains(expected), "{expected}: {blockers:?}");
        }
    }
}
