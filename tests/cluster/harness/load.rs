//! Creates Etcds at a steady rate while a test does something to the server.

use std::fmt;
use std::io::Write as _;
use std::time::{Duration, Instant};

use http_body_util::BodyExt as _;
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;

use super::{Namespace, fixture, mislabelled};

/// Time between two creations: 50 a second.
const PACE: Duration = Duration::from_millis(20);

/// One Etcd in so many breaks a rule, and must be rejected for it: a server that accepts everything
/// must not pass.
const BROKEN: usize = 10;

/// Most Etcds to create: a scenario that doesn't end must not fill a bed.
const MOST: usize = 50 * 600;

/// Longer than the API server waits for a webhook that doesn't answer.
const PATIENCE: Duration = Duration::from_secs(30);

/// A client that creates Etcds in the background.
pub struct Load {
    end: CancellationToken,
    work: std::thread::JoinHandle<Report>,
}

/// The results of all creations.
#[derive(Debug, Default)]
pub struct Report {
    pub created: usize,
    /// Etcds that broke a rule and were rejected for it.
    pub rejected: usize,
    /// Creations that neither succeeded nor were rejected for the broken rule: when they began, and
    /// the error message.
    pub failed: Vec<(Duration, String)>,
    pub slowest: Duration,
    pub took: Duration,
    pace: Duration,
}

enum Outcome {
    Created,
    Rejected,
    Failed(String),
}

struct Done {
    outcome: Outcome,
    began: Duration,
    took: Duration,
}

impl Load {
    /// Starts to create Etcds in a namespace through the API server, each with a name of its own.
    pub fn on(namespace: &Namespace<'_>) -> Self {
        Self::paced(namespace, PACE)
    }

    /// Does the same with another time between two creations.
    pub fn paced(namespace: &Namespace<'_>, pace: Duration) -> Self {
        let (kubeconfig, namespace) =
            (namespace.bed.kubeconfig().to_owned(), namespace.name.clone());
        let end = CancellationToken::new();
        let stop = end.clone();
        let work = std::thread::spawn(move || {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async {
                // No retries: a user would see each failure.
                let client = super::api::client(&kubeconfig, false).await;
                run(client, &namespace, pace, stop).await
            })
        });
        Self { end, work }
    }

    /// Stops the creations, waits for all responses, and returns the results.
    pub fn ended(self) -> Report {
        self.end.cancel();
        self.work.join().unwrap()
    }
}

impl Report {
    /// Returns the number of attempted creations.
    fn made(&self) -> u128 {
        (self.created + self.rejected + self.failed.len()) as u128
    }

    /// Prints the results, even if the test passes.
    pub fn said(self, what: &str) -> Self {
        writeln!(std::io::stderr(), "under load, {what}: {self}").unwrap();
        self
    }

    /// Checks that no creation has failed, and that at least half of the planned ones were made: a
    /// busy machine makes fewer.
    #[track_caller]
    pub fn nothing_failed(&self) {
        assert!(self.failed.is_empty(), "{self}");
        let (made, asked_for) = (self.made(), self.took.as_millis() / self.pace.as_millis());
        assert!(made * 2 > asked_for, "the load was no load: {made} in {:?}", self.took);
        assert!(self.rejected > 0, "nothing was rejected: {self}");
    }
}

impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { created, rejected, failed, slowest, took, .. } = self;
        let pace = self.made() * 1000 / took.as_millis().max(1);
        write!(
            formatter,
            "{created} created and {rejected} rejected as they should be, in {took:.1?} ({pace}/s, \
             slowest {slowest:.2?}); {} failed",
            failed.len()
        )?;

        for (began, message) in failed.iter().take(10) {
            write!(formatter, "\n  after {began:.1?}: {message}")?;
        }
        Ok(())
    }
}

async fn run(client: Client, namespace: &str, pace: Duration, stop: CancellationToken) -> Report {
    let path = format!("/apis/druid.gardener.cloud/v1alpha1/namespaces/{namespace}/etcds");
    let (mut report, mut under_way) = (Report { pace, ..Report::default() }, JoinSet::new());
    let (mut clock, start) = (interval(pace), Instant::now());

    // After a pause in which the machine was busy, the missed creations follow at once.
    clock.set_missed_tick_behavior(MissedTickBehavior::Burst);
    for number in 0..MOST {
        tokio::select! {
            biased;
            () = stop.cancelled() => break,
            _ = clock.tick() => {}
        }
        under_way.spawn(creation(client.clone(), path.clone(), number, start));

        while let Some(done) = under_way.try_join_next() {
            report.count(done.unwrap());
        }
    }

    report.took = start.elapsed();
    while let Some(done) = under_way.join_next().await {
        report.count(done.unwrap());
    }
    report
}

impl Report {
    fn count(&mut self, done: Done) {
        self.slowest = self.slowest.max(done.took);
        match done.outcome {
            Outcome::Created => self.created += 1,
            Outcome::Rejected => self.rejected += 1,
            Outcome::Failed(message) => self.failed.push((done.began, message)),
        }
    }
}

async fn creation(client: Client, path: String, number: usize, start: Instant) -> Done {
    let is_broken = number % BROKEN == BROKEN - 1;
    let (began, at) = (start.elapsed(), Instant::now());
    let answer = timeout(PATIENCE, create(client, &path, &etcd(number, is_broken))).await;
    let outcome = match answer {
        Err(_) => Outcome::Failed(format!("no answer within {PATIENCE:?}")),
        Ok(Err(error)) => Outcome::Failed(error.to_string()),
        Ok(Ok((201, _))) if !is_broken => Outcome::Created,
        Ok(Ok((422, message))) if is_broken && message.contains("[labels]") => Outcome::Rejected,
        Ok(Ok((201, _))) => Outcome::Failed("created, although it breaks a rule".to_owned()),
        Ok(Ok((code, message))) => Outcome::Failed(format!("{code}: {message}")),
    };
    Done { outcome, began, took: at.elapsed() }
}

async fn create(client: Client, path: &str, object: &Value) -> Result<(u16, String), kube::Error> {
    let request = http::Request::post(path).header("Content-Type", "application/json");
    let response =
        client.send(request.body(Body::from(object.to_string().into_bytes())).unwrap()).await?;
    let code = response.status().as_u16();
    let body = response.into_body().collect().await?.to_bytes();
    let status: Value = serde_json::from_slice(&body).unwrap_or_default();
    Ok((code, status["message"].as_str().unwrap_or_default().to_owned()))
}

fn etcd(number: usize, is_broken: bool) -> Value {
    let mut etcd = if is_broken {
        mislabelled()
    } else {
        fixture("bootstrap-members/accepted-one-member.json")
    };
    etcd["metadata"]["name"] = json!(format!("load-{number}"));
    etcd
}
