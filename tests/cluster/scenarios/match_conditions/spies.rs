//! Two servers that allow every dry run and keep its reviews. One has the shipped match conditions.
//! The other has none, and so shows the reviews that they skip.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use etcd_warden::Stage;
use etcd_warden::admission::{Audited, NoReview, Outcome, Policy, review};
use etcd_warden::internal::admission::timed_out;
use etcd_warden::internal::server::{Source, Validator};
use etcd_warden::rules::Settings;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::SOON;
use crate::harness::cases::Case;
use crate::harness::{Bed, Configurations, Replay, eventually};
use crate::support::pem::Authority;
use crate::support::{self, Running, reviews};

type Reviews = Vec<(Stage, Value)>;

#[derive(Default)]
struct Spy(Mutex<Reviews>);

impl Spy {
    fn take(&self) -> Reviews {
        std::mem::take(&mut self.0.lock().unwrap())
    }

    fn keep(&self, stage: Stage, body: &[u8]) {
        self.0.lock().unwrap().push((stage, serde_json::from_slice(body).unwrap()));
    }
}

impl Validator for Spy {
    fn review(&self, stage: Stage, body: &[u8]) -> Result<Outcome, NoReview> {
        self.keep(stage, body);
        self.timed_out(stage, body, Duration::ZERO)
    }

    fn timed_out(&self, _: Stage, body: &[u8], limit: Duration) -> Result<Outcome, NoReview> {
        // After a timeout, `/mutate` allows the request unchanged.
        timed_out(Stage::Mutate, body, limit, &Policy::default())
    }
}

pub(super) struct Spies {
    shipped: Arc<Spy>,
    unconditional: Arc<Spy>,
    _servers: Vec<Running>,
    _runtime: Runtime,
    _directory: TempDir,
}

/// The reviews of one request.
pub(super) struct Calls {
    matched: Reviews,
    skipped: Reviews,
}

impl Spies {
    pub(super) fn register(bed: &Bed) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::new("test CA");
        let (certificate, key) = authority.sign_host(&bed.host()).write(directory.path(), "server");
        let runtime = Runtime::new().unwrap();
        let mut servers = Vec::new();

        let mut start = |configurations: Configurations| {
            let spy = Arc::new(Spy::default());
            let _context = runtime.enter();
            let server = support::start(|config| {
                config.listen.set_ip(bed.host().parse().unwrap());
                config.tls.source =
                    Source::Files { certificate: certificate.clone(), key: key.clone() };
                config.validate = spy.clone();
            });
            let configurations = configurations.calling(server.addresses.https, &authority);
            bed.apply(&configurations.only_if("request.?dryRun.orValue(false)").to_list());
            servers.push(server);
            spy
        };
        let shipped = start(Configurations::shipped());
        let unconditional = start(Configurations::shipped().named("all").without_conditions());

        let api = bed.api();
        let mut creation = Case::from_review(&reviews::create(&reviews::etcd())).unwrap();
        creation.user = Value::Null;
        let replay = Replay::prepare(&api, &creation).unwrap();
        eventually(SOON, "the API server calls all four webhooks", || {
            replay.dry_run(&creation).ok();
            [shipped.take().len(), unconditional.take().len()] == [2, 2]
        });
        Self { shipped, unconditional, _servers: servers, _runtime: runtime, _directory: directory }
    }

    /// Sends an update. Panics if a match condition fails, or skips a review that matters.
    #[track_caller]
    pub(super) fn check(&self, replay: &Replay<'_>, case: &Case) -> Calls {
        let answer = replay.dry_run(case);
        // The API server itself rejects some odd objects. For a failed expression, it answers 403.
        let has_failed = answer.code == 403 || answer.message().contains("webhook");
        assert!(!has_failed, "{}: {case:?}", answer.message());

        let matched = self.shipped.take();
        let mut skipped = self.unconditional.take();
        skipped.retain(|(stage, _)| matched.iter().all(|(other, _)| other != stage));
        for (stage, review) in &skipped {
            check_skipped(*stage, review);
        }
        Calls { matched, skipped }
    }
}

impl Calls {
    /// Whether the shipped match conditions have skipped every webhook.
    pub(super) fn is_empty(&self) -> bool {
        self.matched.is_empty()
    }

    pub(super) fn skips_validation(&self) -> bool {
        self.skipped.iter().any(|(stage, _)| *stage == Stage::Validate)
    }

    /// Returns the rules for which `/validate` would reject the request.
    pub(super) fn broken_rules(&self) -> Vec<&'static str> {
        let validated = self.matched.iter().filter(|(stage, _)| *stage == Stage::Validate);
        validated.flat_map(|(stage, review)| decide(*stage, review, None).facts.rules).collect()
    }
}

fn decide(stage: Stage, request: &Value, controller: Option<&str>) -> Outcome {
    let settings =
        Settings { controller_user: controller.map(str::to_owned), ..Settings::default() };
    let policy = Policy::new(settings, Audited::Nothing);
    review(stage, request.to_string().as_bytes(), &policy).unwrap()
}

fn response(outcome: &Outcome) -> Value {
    serde_json::from_slice::<Value>(&outcome.body).unwrap()["response"].take()
}

/// Checks that a review gets the answer of an update that changes nothing. That answer may repeat
/// a warning about the stored object, or note its size.
#[track_caller]
fn check_skipped(stage: Stage, review: &Value) {
    let request = &review["request"];
    let mut unchanged = review.clone();
    unchanged["request"]["object"] = request["oldObject"].clone();

    for controller in [None, Some("controller")] {
        let outcome = decide(stage, review, controller);
        let answer = response(&outcome);
        let usual = response(&decide(stage, &unchanged, controller));
        assert_eq!(answer["patch"], usual["patch"], "{stage:?} misses {request}");

        // No CRD can reject labels and finalizers, so `/mutate` may leave them to `/validate`.
        if stage == Stage::Validate || request["subResource"].is_string() {
            assert_eq!(answer["allowed"], json!(true), "{stage:?} misses {request}: {answer}");
            assert_eq!(answer, usual, "{stage:?} misses {request}");
        }
    }
}
