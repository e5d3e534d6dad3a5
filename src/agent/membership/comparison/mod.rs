//! Compares the keys of members while clients write. A comparison changes nothing, and stops no
//! member.
//!
//! etcd's own hash also covers the history, and works at the peer port. But a member answers
//! nothing during the computation of that hash. So `ranges` reads the keys in small pages, and
//! `sample` adds the hash only for a small database, or with a person's consent. `verdict` says
//! what the answers prove.
//!
//! The first learner of a join is compared with all healthy voters, and later ones with a new
//! member that was found equal. For a database above 8 MiB and without consent, only the latest
//! version of each key is compared, so different histories go unnoticed. The status and the events
//! never contain a key.

mod comparer;
mod cursor;
mod ranges;
mod sample;
mod verdict;

use std::time::Duration;

use tokio::time::sleep;

use crate::agent::etcd::contact::Contact;
use crate::base::member::MemberId;
use crate::base::member::comparison::{Comparison, Scope, Verdict};
use crate::etcd_client::EtcdError;
pub(crate) use comparer::{ComparedMembers, Comparer};
use ranges::OnError;
pub(crate) use ranges::find_differing_key;
use verdict::MemberSample;

/// Time before a different or missing hash is checked again. A difference may be transient, since
/// etcd commits a compaction to the database in batches, every 100 ms.
const CONFIRMATION_DELAY: Duration = Duration::from_millis(500);

/// How fast etcd hashes a database that isn't cached: etcd reads page by page, and a small cloud
/// disk serves 3,000 reads a second.
const COLD_BYTES_PER_SECOND: u64 = 3000 * 4096;
/// Hashing this much takes less than etcd's default election timeout, even if nothing is cached.
const HARMLESS_BYTES: u64 = 8 << 20;

/// How members are compared.
#[derive(Clone, Copy)]
pub(crate) struct ComparisonOptions<'a> {
    /// Whether a person accepts that each member pauses to compute a hash.
    pub(crate) allows_pause: bool,
    /// Members that are known to be equal. Only the first of these members is read.
    pub(crate) proved: &'a [MemberId],
    /// Is called with the number of compared keys, and of all keys.
    pub(crate) progress: &'a (dyn Fn(u64, u64) + Sync),
}

/// Compares these members.
pub(crate) async fn compare(members: &[Contact], options: ComparisonOptions<'_>) -> Comparison {
    let comparison = Round::new(members, options).compare().await;
    let has_skipped_members = options.proved.len() > 1;
    if comparison.verdict != Verdict::Different || !has_skipped_members {
        return comparison;
    }

    // Read all members now: the one that stood for the other proved members may have changed.
    Round::new(members, ComparisonOptions { proved: &[], ..options }).compare().await
}

/// One attempt to compare the members.
struct Round<'a> {
    /// The members whose keys are read.
    read: Vec<Contact>,
    /// The members that aren't read, and count as equal to the first proved member.
    skipped: Vec<Contact>,
    options: ComparisonOptions<'a>,
}

impl<'a> Round<'a> {
    fn new(members: &[Contact], options: ComparisonOptions<'a>) -> Self {
        let is_skipped =
            |contact: &Contact| options.proved.iter().skip(1).any(|id| *id == contact.id());
        let (skipped, read) = members.iter().cloned().partition(is_skipped);
        Self { read, skipped, options }
    }

    async fn compare(&self) -> Comparison {
        for contact in &self.read {
            if let Some(why) = contact.why_silent() {
                return Comparison::undecided(format!("{}: {why}", contact.member.name));
            }
        }

        let clients = self.read.iter().flat_map(|contact| &contact.client);
        let Some(bytes) = clients.map(|client| client.status.db_size_in_use.unsigned_abs()).max()
        else {
            return Comparison::undecided("no member answers at a client URL".to_owned());
        };

        let is_large = bytes > HARMLESS_BYTES;
        let on_error = if is_large { OnError::Retry } else { OnError::Fail };
        let mut by_keys =
            self.decide(ranges::checksum_keys(&self.read, on_error, self.options.progress).await);
        by_keys.scope = Some(Scope::PresentKeys);

        // A large database is hashed only with consent, and only if its keys show no difference.
        if !is_large || (self.options.allows_pause && by_keys.verdict != Verdict::Different) {
            let mut by_hashes = self.compare_hashes().await;
            if is_large && by_hashes.verdict == Verdict::Different {
                by_hashes.scope = Some(Scope::History);
            }
            return verdict::combine(by_keys, by_hashes);
        }

        if by_keys.verdict == Verdict::NoHash {
            by_keys.message = self.explain_unread(&by_keys, bytes);
        }
        by_keys
    }

    /// Compares etcd's own hashes. A difference, or a missing hash, counts only if a second attempt
    /// finds the same.
    async fn compare_hashes(&self) -> Comparison {
        let first = self.decide(sample::collect_hashes(&self.read).await);
        if matches!(first.verdict, Verdict::Equal | Verdict::Undecided) {
            return first;
        }

        sleep(CONFIRMATION_DELAY).await;
        let second = self.decide(sample::collect_hashes(&self.read).await);
        if second.verdict == first.verdict && second.groups == first.groups {
            return second;
        }
        Comparison::undecided(format!("a second round didn't confirm that {}", first.message))
    }

    /// Returns the verdict on the samples. Each skipped member gets the first proved member's hash.
    fn decide(&self, samples: Result<Vec<MemberSample>, EtcdError>) -> Comparison {
        let mut samples = match samples {
            Ok(samples) => samples,
            Err(error) => return Comparison::undecided(error.to_string()),
        };

        let proved = samples.iter().find(|sample| self.options.proved.first() == Some(&sample.id));
        let hash = proved.map_or(Ok(None), |proved| proved.hash.clone());
        samples.extend(self.skipped.iter().map(|contact| MemberSample::new(contact, hash.clone())));
        verdict::decide(&samples)
    }

    /// Explains why a large database wasn't compared: some members' keys can't be read.
    fn explain_unread(&self, comparison: &Comparison, bytes: u64) -> String {
        let unread =
            self.read.iter().filter(|contact| comparison.group_of(&[contact.id()]).is_none());
        let names: Vec<&str> = unread.clone().map(|contact| contact.member.name.as_str()).collect();
        let error = unread
            .filter_map(|contact| contact.client.as_ref().err())
            .map(EtcdError::without_user_advice)
            .next();

        format!(
            "not compared: etcd's hash would stop each member for up to {} s, and the keys of {} \
             can't be read ({})",
            bytes.div_ceil(COLD_BYTES_PER_SECOND),
            names.join(", "),
            error.as_deref().unwrap_or("permission denied"),
        )
    }
}
