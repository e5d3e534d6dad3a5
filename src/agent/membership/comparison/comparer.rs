//! Runs an agent's comparison in the background, and repeats the comparison with backoff until the
//! members are equal.
//!
//! A member that lags, or a compaction, only causes another attempt. A difference is checked again
//! after 30 s at the earliest, and the time between attempts doubles. Equal members count as equal
//! for a day, or for the rest of a join, unless the spec changes, or a voter joins or returns. The
//! equal result of a requested comparison stays for as long as the annotation does.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio_util::task::AbortOnDropHandle;

use super::{ComparisonOptions, compare};
use crate::agent::etcd::contact::{AtClientPort, Contact};
use crate::agent::etcd::tls::Mounted;
use crate::base::member::comparison::{Comparison, Verdict};
use crate::base::member::{Listed, MemberId};
use crate::base::text::shortened;
use crate::etcd_client::{Endpoint, EtcdError};

/// Longest message, in characters. A report may contain the message twice.
const MESSAGE_CHARS_MAX: usize = 600;
/// How long equal members count as equal, unless a member restarts.
const PROOF_LIFETIME: Duration = Duration::from_hours(24);

/// The members to compare, and how to reach the members.
#[derive(Clone)]
pub(crate) struct ComparedMembers {
    pub(crate) members: Vec<MemberId>,
    /// The members that are known to be equal to each other. Only the first of them is read.
    pub(crate) proved: Vec<MemberId>,
    /// Whether a person accepts that each member pauses to compute a hash.
    pub(crate) allows_pause: bool,
    /// The first endpoint is a voter's.
    pub(crate) endpoints: Vec<Endpoint>,
    pub(crate) mounted: Mounted,
    pub(crate) auth_revision: Option<u64>,
}

/// Repeats the comparison for one request of the controller, or for a learner or an alarm, which
/// need no request.
#[derive(Default)]
pub(crate) struct Comparer {
    request_id: Option<String>,
    running: Option<RunningComparison>,
    last: Option<FinishedComparison>,
    /// The voters at the last check.
    voters: BTreeSet<MemberId>,
    /// The voters that didn't answer at the last check.
    unhealthy: BTreeSet<MemberId>,
}

struct RunningComparison {
    task: AbortOnDropHandle<Comparison>,
    began: Instant,
    percent: Arc<AtomicU64>,
}

struct FinishedComparison {
    comparison: Comparison,
    /// The number of earlier results.
    repeats: u32,
    repeat_at: Instant,
}

impl Comparer {
    /// Returns the latest result for a request. A new request resets the comparer.
    pub(crate) fn result(&mut self, request_id: Option<&str>) -> Option<Comparison> {
        if self.request_id.as_deref() != request_id {
            self.request_id = request_id.map(str::to_owned);
            self.reset();
        }

        if let Some(attempt) = &mut self.running
            && let Some(ended) = (&mut attempt.task).now_or_never()
        {
            let comparison = ended.unwrap_or_else(|error| Comparison::undecided(error.to_string()));
            let repeats = self.last.as_ref().map_or(0, |last| last.repeats + 1);
            let repeat_at = Instant::now()
                + time_until_repeat(comparison.verdict, repeats, attempt.began.elapsed());
            self.last = Some(FinishedComparison { comparison, repeats, repeat_at });
            self.running = None;
        }

        // An equal result expires after `PROOF_LIFETIME`. Any other stays until the next result.
        self.last.take_if(|last| {
            last.comparison.verdict == Verdict::Equal && last.repeat_at <= Instant::now()
        });
        let last = self.last.as_ref()?;
        Some(Comparison { request_id: self.request_id.clone(), ..last.comparison.clone() })
    }

    /// Aborts a running comparison, and drops the last result: a person who asks again wants a new
    /// comparison.
    pub(crate) fn reset(&mut self) {
        self.running = None;
        self.last = None;
    }

    /// Notes the present members, and drops a result that a change among the voters has outdated.
    pub(crate) fn note_members(&mut self, members: &[Listed]) {
        let listed = members.iter().filter(|member| !member.learner);
        let voters: BTreeSet<MemberId> = listed.clone().map(|voter| voter.id).collect();
        let has_arrived = listed.clone().any(|voter| {
            !voter.unhealthy
                && (self.unhealthy.contains(&voter.id) || !self.voters.contains(&voter.id))
        });
        let has_left = !self.voters.is_subset(&voters);

        if has_arrived {
            // A voter that is new or back may have other data.
            self.reset();
        } else if has_left {
            // The voter that has left may have been the one that differed or didn't answer.
            self.last.take_if(|last| last.comparison.verdict != Verdict::Equal);
        }

        self.unhealthy = listed.filter(|voter| voter.unhealthy).map(|voter| voter.id).collect();
        self.voters = voters;
    }

    pub(crate) fn is_due(&self) -> bool {
        !self.is_running() && self.last.as_ref().is_none_or(|last| last.repeat_at <= Instant::now())
    }

    /// Whether a comparison has begun whose result [`Self::result`] hasn't collected yet.
    pub(crate) const fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Whether a comparison still sends requests.
    pub(crate) fn is_at_work(&self) -> bool {
        self.running.as_ref().is_some_and(|attempt| !attempt.task.is_finished())
    }

    /// Returns the progress of a running comparison, in steps of 10 percent: each change is a write
    /// of the report.
    pub(crate) fn percent(&self) -> Option<u64> {
        Some(self.running.as_ref()?.percent.load(Ordering::Relaxed) / 10 * 10)
    }

    /// Begins to compare these members in the background.
    pub(crate) fn begin(&mut self, mut subject: ComparedMembers) {
        // `NoHash` means that some member couldn't be read, and all others were equal. Those
        // needn't all be read again.
        if let Some(last) = &self.last
            && last.comparison.verdict == Verdict::NoHash
        {
            subject.proved = last.comparison.groups.concat();
        }

        self.spawn(|percent| subject.compare(percent));
    }

    /// Begins work that returns a comparison. It gets the counter for its progress.
    pub(crate) fn spawn<F>(&mut self, work: impl FnOnce(Arc<AtomicU64>) -> F)
    where
        F: Future<Output = Comparison> + Send + 'static,
    {
        let percent = Arc::new(AtomicU64::new(0));
        let task = AbortOnDropHandle::new(tokio::spawn(work(Arc::clone(&percent))));
        self.running = Some(RunningComparison { task, began: Instant::now(), percent });
    }
}

/// Returns the time until the next comparison. The time doubles with each repeat, up to a factor
/// of 128.
fn time_until_repeat(verdict: Verdict, repeats: u32, took: Duration) -> Duration {
    let first = match verdict {
        Verdict::Equal => return PROOF_LIFETIME,
        Verdict::Undecided => Duration::from_secs(1).max(took),
        Verdict::Different | Verdict::NoHash => Duration::from_secs(30).max(10 * took),
    };
    (first * (1 << repeats.min(7))).min(PROOF_LIFETIME)
}

impl ComparedMembers {
    pub(crate) async fn compare(mut self, percent: Arc<AtomicU64>) -> Comparison {
        self.proved.retain(|id| self.members.contains(id));
        let progress =
            |done: u64, all: u64| percent.store(100 * done / all.max(1), Ordering::Relaxed);
        let options = ComparisonOptions {
            allows_pause: self.allows_pause,
            proved: &self.proved,
            progress: &progress,
        };

        let began = Instant::now();
        let mut comparison = match self.find_contacts().await {
            Ok(contacts) => compare(&contacts, options).await,
            Err(error) => Comparison::undecided(error.to_string()),
        };

        let took = began.elapsed();
        tracing::info!(verdict = ?comparison.verdict, ?took, "compared the members: {}", comparison.message);
        comparison.message = shortened(&comparison.message, MESSAGE_CHARS_MAX);
        comparison
    }

    async fn find_contacts(&self) -> Result<Vec<Contact>, EtcdError> {
        let Some(voter) = self.endpoints.first() else { return Ok(Vec::new()) };
        let list = voter.list(None).await?;
        let answers = join_all(self.endpoints.clone().into_iter().map(AtClientPort::ask)).await;
        let known: Vec<AtClientPort> = answers.into_iter().flatten().collect();

        let mut asked = Vec::new();
        for member in list.members {
            if self.members.contains(&MemberId(member.id)) {
                asked.push(Contact::find(&self.mounted, list.cluster, member, &known));
            }
        }

        let mut contacts = join_all(asked).await;
        if let Some(revision) = self.auth_revision {
            for client in contacts.iter_mut().flat_map(|contact| &mut contact.client) {
                client.endpoint.set_auth_revision(revision);
            }
        }
        Ok(contacts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a result for three voters outlasts these lists of their health.
    fn outlasts(verdict: Verdict, lists: &[&[bool]]) -> bool {
        let list = |health: &[bool]| -> Vec<Listed> {
            let voter = |(id, healthy): (u64, &bool)| Listed {
                id: MemberId(id),
                name: String::new(),
                learner: false,
                unhealthy: !healthy,
            };
            (0..).zip(health).map(voter).collect()
        };

        let mut comparer = Comparer::default();
        comparer.note_members(&list(&[true; 3]));
        let comparison = Comparison { verdict, ..Comparison::default() };
        comparer.last = Some(FinishedComparison {
            comparison,
            repeats: 0,
            repeat_at: Instant::now() + PROOF_LIFETIME,
        });

        for health in lists {
            comparer.note_members(&list(health));
        }
        comparer.result(None).is_some()
    }

    #[tokio::test]
    async fn restart_of_a_voter_ends_a_running_comparison() {
        let list = |unhealthy| {
            [Listed { id: MemberId(1), name: String::new(), learner: false, unhealthy }]
        };
        let mut comparer = Comparer::default();
        comparer.note_members(&list(false));
        comparer.result(Some("another request"));
        let task = AbortOnDropHandle::new(tokio::spawn(std::future::pending()));
        comparer.running =
            Some(RunningComparison { task, began: Instant::now(), percent: Arc::default() });

        comparer.note_members(&list(false));
        comparer.note_members(&list(true));
        assert!(comparer.is_running());
        comparer.note_members(&list(false));
        assert!(comparer.is_due());
    }

    #[test]
    fn proof_outlasts_a_stop_and_a_removal_but_no_restart() {
        assert!(outlasts(Verdict::Equal, &[&[true, true, false], &[true, true]]));
        assert!(!outlasts(Verdict::Equal, &[&[true, true, false], &[true; 3]]));
        assert!(!outlasts(Verdict::Different, &[&[true, true]]));
    }
}
