//! Reads the member list of a cluster, asks each member for its status, and compares the members'
//! keys.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use url::Url;

use super::history::History;
use crate::agent::decide::facts::{self, Live};
use crate::agent::etcd::contact::{AtClientPort, Contact, Dial};
use crate::agent::etcd::observe::why_unhealthy;
use crate::agent::membership::comparison::{ComparisonOptions, compare, find_differing_key};
use crate::base::member::comparison::{Comparison, Verdict};
use crate::base::member::{Alarm, ClusterId, MemberId};
use crate::base::pb::etcdserverpb::{Member, StatusResponse};
use crate::base::pki::is_automatic;
use crate::etcd::{Minor, Release};
use crate::etcd_client::settings::EnabledDowngrade;
use crate::etcd_client::tls::Trusted;
use crate::etcd_client::{Endpoint, EtcdError, Kind, List, V2Keys};

/// Every Kubernetes API server writes this key, unless `--etcd-prefix` is changed.
const KUBERNETES_KEY: &[u8] = b"/registry/namespaces/kube-system";
/// How often the members are compared while the verdict is `Undecided`.
const COMPARISON_ATTEMPTS: u32 = 4;

/// A running cluster.
#[derive(Clone, Debug)]
pub(crate) struct Survey {
    pub(crate) cluster: ClusterId,
    /// The members, sorted by name.
    pub(crate) members: Vec<Member>,
    /// The status of each member that has answered at a client URL, by id.
    pub(crate) statuses: BTreeMap<u64, StatusResponse>,
    /// What is known about the other members, by id.
    pub(super) silent: BTreeMap<u64, Silent>,
    pub(super) alarms: Vec<Alarm>,
    pub(crate) has_authentication: bool,
    pub(super) v2_keys: V2Keys,
    pub(super) has_kubernetes_keys: bool,
    /// `None` if fewer than two members could be asked.
    pub(crate) comparison: Option<Comparison>,
    /// The first key in which the members differ. Only the user of `import` may see it.
    pub(super) differing_key: Option<Vec<u8>>,
    pub(super) settings: SourceSettings,
}

/// What the source's clients may rely on, or what breaks a new member.
#[derive(Clone, Debug, Default)]
pub(super) struct SourceSettings {
    pub(super) history: History,
    pub(super) downgrade: Option<EnabledDowngrade>,
    /// The highest `--max-txn-ops` of the members that could be asked.
    pub(super) txn_ops: Option<usize>,
    /// Whether authentication is enabled, and root was created without a password.
    pub(super) is_root_passwordless: bool,
}

impl SourceSettings {
    async fn probe(endpoint: &Endpoint, contacts: &[Contact], has_kubernetes_keys: bool) -> Self {
        let voters = contacts.iter().filter(|contact| !contact.member.is_learner);
        let txn_ops = join_all(voters.flat_map(|voter| &voter.client).map(probe_txn_ops));
        let history = History::probe(endpoint, has_kubernetes_keys);
        let (history, downgrade, txn_ops) =
            tokio::join!(history, endpoint.enabled_downgrade(), txn_ops);
        let txn_ops = txn_ops.into_iter().flatten().max();
        Self { history, downgrade, txn_ops, is_root_passwordless: false }
    }
}

/// Finds a member's `--max-txn-ops` by sending transactions. Skips a member before 3.6 whose file
/// has reached its quota, or whose quota is unknown: any transaction could raise `NOSPACE` there.
async fn probe_txn_ops(member: &AtClientPort) -> Option<usize> {
    let release: Release = member.status.version.parse().ok()?;
    if release.minor < Minor::new(3, 6) && member.status.db_size >= member.quota().await? {
        return None;
    }
    member.endpoint.txn_ops().await.ok()
}

/// A member that doesn't answer at its client URLs.
#[derive(Clone, Debug)]
pub(super) struct Silent {
    /// Names a URL, and the error there.
    pub(super) why: String,
    pub(super) evidence: SignOfLife,
}

/// What shows whether a silent member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SignOfLife {
    /// The member answers at a peer URL; contains its release, if the answer shows it.
    Runs(Option<Release>),
    /// The member answers nowhere, and the members that answer have no connection to the member
    /// either.
    Down,
    /// The member answers nowhere, but may only be out of reach from here.
    Unknown,
}

/// Why a cluster can't be surveyed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SurveyError {
    #[error("{}", explain_errors(.0))]
    Requests(Vec<EtcdError>),
    #[error(
        "{url} is of cluster {cluster}, and {other_url} of {other_cluster}: give the endpoints of \
         one"
    )]
    SeveralClusters { url: String, cluster: ClusterId, other_url: String, other_cluster: ClusterId },
}

impl From<EtcdError> for SurveyError {
    fn from(error: EtcdError) -> Self {
        Self::Requests(vec![error])
    }
}

impl Survey {
    /// Asks these endpoints. With `dial`, which connects to the URLs in the member list, also asks
    /// the members that no endpoint leads to, reads the settings, and compares all members.
    pub(crate) async fn collect(
        endpoints: &[Endpoint],
        dial: Option<(&dyn Dial, ComparisonOptions<'_>)>,
    ) -> Result<Self, SurveyError> {
        let answers = join_all(endpoints.iter().map(ask)).await;
        let Some((AtClientPort { endpoint, .. }, list)) = answers.iter().flatten().next() else {
            return Err(SurveyError::Requests(
                answers.into_iter().filter_map(Result::err).collect(),
            ));
        };
        if let Some((other, other_list)) =
            answers.iter().flatten().find(|(_, other)| other.cluster != list.cluster)
        {
            return Err(SurveyError::SeveralClusters {
                url: endpoint.url().to_owned(),
                cluster: list.cluster,
                other_url: other.endpoint.url().to_owned(),
                other_cluster: other_list.cluster,
            });
        }

        let reached: Vec<AtClientPort> =
            answers.iter().flatten().map(|(member, _)| member.clone()).collect();
        let answering: Vec<Endpoint> = reached.iter().map(|it| it.endpoint.clone()).collect();
        let mut survey = Self {
            cluster: list.cluster,
            members: list.members.clone(),
            statuses: reached
                .iter()
                .map(|it| (it.status.header.unwrap_or_default().member_id, it.status.clone()))
                .collect(),
            silent: BTreeMap::new(),
            v2_keys: V2Keys::find(&answering).await,
            alarms: endpoint.alarms().await?,
            has_authentication: endpoint.has_authentication().await?,
            has_kubernetes_keys: matches!(endpoint.get(KUBERNETES_KEY).await, Ok(Some(_))),
            comparison: None,
            differing_key: None,
            settings: SourceSettings::default(),
        };

        if survey.has_authentication {
            endpoint.check_password().await?;
        }

        survey.members.sort_by(|one, other| one.name.cmp(&other.name));
        if let Some((dial, options)) = dial {
            let asked = survey
                .members
                .iter()
                .map(|member| Contact::find(dial, list.cluster, member.clone(), &reached));
            let contacts = join_all(asked).await;
            survey.add_members(&contacts).await;
            survey.settings =
                SourceSettings::probe(endpoint, &contacts, survey.has_kubernetes_keys).await;
            survey.settings.is_root_passwordless =
                survey.has_authentication && endpoint.is_root_passwordless().await?;
            survey.compare(contacts, options).await;
        }

        Ok(survey)
    }

    /// Adds each member to `statuses`, or to `silent` if it doesn't answer at a client URL.
    async fn add_members(&mut self, contacts: &[Contact]) {
        for contact in contacts {
            let id = contact.member.id;
            let error = match &contact.client {
                Ok(client) => {
                    let db_size_quota = client.quota().await.unwrap_or_default();
                    self.statuses
                        .insert(id, StatusResponse { db_size_quota, ..client.status.clone() });
                    continue;
                }
                Err(error) => error,
            };

            let evidence = match &contact.peer {
                Ok(peer) => SignOfLife::Runs(peer.answer.release),
                Err(_) if is_disconnected(MemberId(id), contacts).await => SignOfLife::Down,
                Err(_) => SignOfLife::Unknown,
            };
            self.silent.insert(id, Silent { why: error.without_user_advice(), evidence });
        }
    }

    /// Compares the healthy voters that answer.
    async fn compare(&mut self, mut contacts: Vec<Contact>, options: ComparisonOptions<'_>) {
        contacts.retain(|contact| {
            !contact.member.is_learner
                && contact.why_silent().is_none()
                && self.why_unhealthy(contact.member.id).is_none()
        });

        if contacts.len() < 2 {
            return;
        }

        let mut pause = Duration::ZERO;
        for attempt in 0..COMPARISON_ATTEMPTS {
            sleep(pause).await;
            let began = Instant::now();
            let verdict = self.comparison.insert(compare(&contacts, options).await).verdict;
            if verdict == Verdict::Different {
                self.differing_key = find_differing_key(&contacts).await.ok().flatten();
            }
            if verdict != Verdict::Undecided {
                return;
            }
            // Pause for 1, 2 and 4 seconds, but at least as long as the comparison took.
            pause = began.elapsed().max(Duration::from_secs(1 << attempt));
        }
    }

    /// Returns the cluster as an agent would see it, if the agent could reach every member.
    pub(super) fn live(&self) -> Live {
        Live {
            cluster: self.cluster,
            members: self.members.iter().map(|member| self.member_facts(member)).collect(),
            alarms: self.alarms.iter().map(|alarm| describe_alarm(alarm, &self.members)).collect(),
        }
    }

    fn member_facts(&self, member: &Member) -> facts::Member {
        let unhealthy = self.why_unhealthy(member.id);
        facts::Member {
            id: MemberId(member.id),
            name: member.name.clone(),
            peer_urls: member.peer_urls.clone(),
            learner: member.is_learner,
            healthy_for: unhealthy.is_none().then_some(Duration::ZERO),
            unhealthy,
            release: self.release_of(member.id),
            listed_for: Duration::ZERO,
        }
    }

    fn why_unhealthy(&self, id: u64) -> Option<String> {
        if let Some(status) = self.statuses.get(&id) {
            return why_unhealthy(status);
        }

        let is_down = self.silent.get(&id)?.evidence == SignOfLife::Down;
        is_down.then(|| {
            format!(
                "it is down for the other members, too: start it, or run etcdctl member remove {}",
                MemberId(id)
            )
        })
    }

    fn release_of(&self, id: u64) -> Option<Release> {
        match self.silent.get(&id) {
            Some(Silent { evidence: SignOfLife::Runs(release), .. }) => *release,
            _ => self.statuses.get(&id)?.version.parse().ok(),
        }
    }

    /// Returns the different releases that the members run, the oldest first.
    pub(crate) fn releases(&self) -> Vec<Release> {
        let mut releases: Vec<Release> =
            self.members.iter().filter_map(|member| self.release_of(member.id)).collect();
        releases.sort();
        releases.dedup();
        releases
    }

    /// Returns the oldest release that a member runs.
    pub(crate) fn release(&self) -> Option<Release> {
        self.releases().first().copied()
    }

    /// Returns the size of the largest database.
    pub(crate) fn size(&self) -> u64 {
        self.statuses.values().map(|status| status.db_size.unsigned_abs()).max().unwrap_or_default()
    }
}

fn describe_alarm(alarm: &Alarm, members: &[Member]) -> String {
    let remedy = if alarm.kind == "NOSPACE" {
        "compact and defragment"
    } else {
        "replace the member that differs"
    };
    format!("{} ({remedy})", alarm.describe(members))
}

async fn ask(endpoint: &Endpoint) -> Result<(AtClientPort, List), EtcdError> {
    let mut answer = AtClientPort::ask(endpoint.clone()).await?;
    answer.status.db_size_quota = answer.quota().await.unwrap_or_default();
    let list = endpoint.list(answer.status.version.parse().ok()).await?;
    Ok((answer, list))
}

/// Whether the metrics of the other members show that no member is connected to `member`.
async fn is_disconnected(member: MemberId, contacts: &[Contact]) -> bool {
    let clients = contacts.iter().flat_map(|contact| &contact.client);
    let answers = join_all(clients.map(|client| client.endpoint.active_peers())).await;
    answers.iter().any(Option::is_some)
        && answers.iter().flatten().all(|peers| !peers.contains(&member))
}

fn explain_errors(errors: &[EtcdError]) -> String {
    let has = |kind| errors.iter().any(|error| error.is(kind));
    let remedy = if has(Kind::PasswordlessUser) {
        "omit --user, and give that user's certificate with --cert and --key"
    } else if has(Kind::Authentication) {
        "give root's password with --user and ETCDCTL_PASSWORD"
    } else if has(Kind::Certificate) {
        "check --cacert, --cert and --key"
    } else {
        "check the endpoints, their scheme, the certificates, and that the cluster has a quorum"
    };
    format!(
        "{}: {remedy}",
        errors.iter().map(EtcdError::without_user_advice).collect::<Vec<_>>().join("; ")
    )
}

/// Whether the server at an `https` URL has a certificate of etcd's automatic TLS. `None` if the
/// server can't be reached.
pub(crate) async fn has_automatic_tls(url: &str) -> Option<bool> {
    let url = Url::parse(url).ok()?;
    let host = url.host_str()?.trim_matches(['[', ']']).to_owned();
    let connector = TlsConnector::from(Arc::new(Trusted::Any.client_config().ok()?));

    let handshake = async {
        let stream =
            TcpStream::connect((host.as_str(), url.port_or_known_default()?)).await.ok()?;
        // With TLS 1.2, the handshake fails if the server demands a client certificate. A server
        // with automatic TLS demands none.
        let Ok(stream) = connector.connect(ServerName::try_from(host.clone()).ok()?, stream).await
        else {
            return Some(false);
        };
        Some(is_automatic(stream.get_ref().1.peer_certificates()?.first()?))
    };
    timeout(Duration::from_secs(3), handshake).await.ok()?
}
