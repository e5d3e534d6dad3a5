//! Runs an agent's comparison in the background, and repeats it, so that its result is never old.

use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio_util::task::AbortOnDropHandle;

use super::compare;
use crate::agent::etcd::contact::{AtClientPort, Contact};
use crate::agent::etcd::tls::Mounted;
use crate::etcd_client::{Endpoint, Fault};
use crate::member::comparison::{Comparison, Verdict};
use crate::member::{Listed, MemberId};
use crate::text::shortened;

/// Longest message, in characters. A report may have it twice.
const MESSAGE_MAX: usize = 600;

/// The members to compare, and the way to them.
pub(in crate::agent) struct Subject {
    pub(in crate::agent) members: Vec<MemberId>,
    /// The first one is a voter's.
    pub(in crate::agent) endpoints: Vec<Endpoint>,
    pub(in crate::agent) mounted: Mounted,
}

/// The comparisons for one occasion.
#[derive(Default)]
pub(in crate::agent) struct Comparer {
    occasion: Option<String>,
    running: Option<AbortOnDropHandle<Finished>>,
    last: Option<Finished>,
}

struct Finished {
    comparison: Comparison,
    repeat_at: Instant,
}

impl Comparer {
    /// Returns the latest result for an occasion. It forgets all about another one.
    pub(in crate::agent) fn result(&mut self, occasion: Option<&str>) -> Option<Comparison> {
        if self.occasion.as_deref() != occasion {
            *self = Self { occasion: occasion.map(str::to_owned), ..Self::default() };
        }
        if let Some(ended) = self.running.as_mut().and_then(FutureExt::now_or_never) {
            self.running = None;
            self.last = ended.ok();
        }
        let last = self.last.as_ref()?;
        Some(Comparison { occasion: self.occasion.clone(), ..last.comparison.clone() })
    }

    /// Makes the next comparison due if a member that took part in a difference has left.
    pub(in crate::agent) fn note_members(&mut self, members: &[Listed]) {
        let Some(last) = &mut self.last else { return };
        let has_left = |id: &MemberId| members.iter().all(|member| member.id != *id);
        if last.comparison.verdict == Verdict::Different
            && last.comparison.groups.iter().flatten().any(has_left)
        {
            last.repeat_at = Instant::now();
        }
    }

    pub(in crate::agent) fn is_due(&self) -> bool {
        !self.is_running() && self.last.as_ref().is_none_or(|last| last.repeat_at <= Instant::now())
    }

    pub(in crate::agent) const fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(in crate::agent) fn begin(&mut self, subject: Subject) {
        self.running = Some(AbortOnDropHandle::new(tokio::spawn(subject.compare())));
    }
}

impl Subject {
    async fn compare(self) -> Finished {
        let contacts = self.find_contacts().await;
        let began = Instant::now();
        let mut comparison = match contacts {
            Ok(contacts) => compare(&contacts).await,
            Err(fault) => Comparison::undecided(fault.to_string()),
        };
        let took = began.elapsed();
        tracing::info!(verdict = ?comparison.verdict, ?took, "compared the members: {}", comparison.message);
        comparison.message = shortened(&comparison.message, MESSAGE_MAX);
        // A hash delays the writes of its member, so the pause grows with the database.
        let pause = match comparison.verdict {
            Verdict::Undecided => Duration::from_secs(1).max(3 * took),
            Verdict::Different | Verdict::NoHash => Duration::from_secs(30).max(10 * took),
            Verdict::Equal => Duration::from_mins(5).max(10 * took),
        };
        Finished { comparison, repeat_at: Instant::now() + pause }
    }

    async fn find_contacts(&self) -> Result<Vec<Contact>, Fault> {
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
        Ok(join_all(asked).await)
    }
}
