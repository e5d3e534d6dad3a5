//! Reads the latest version of all keys in small pages, with serializable range requests, from one
//! member at a time.
//!
//! Reading all members at once would be quicker, but would load the disks of a whole quorum, and
//! one page of large values could exhaust its memory.
//!
//! Each page is read at the latest revision, so a compaction costs one page, however long the whole
//! comparison takes.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::cursor::KeyCursor;
use super::sample::{APPLY_TIMEOUT, POLL_INTERVAL, find_behind, highest_revision};
use super::verdict::MemberSample;
use crate::agent::etcd::contact::Contact;
use crate::etcd_client::endpoint::{Hashed, KeyHash};
use crate::etcd_client::scan::{PageRange, PageSummary, checksum};
use crate::etcd_client::{Endpoint, EtcdError, Kind};

/// How often one page may fail. The pauses in between add up to a minute, to outlast a member's
/// defragmentation.
const PAGE_ATTEMPTS_MAX: u32 = 8;
const FIRST_PAUSE: Duration = Duration::from_millis(250);

struct MemberReader<'a> {
    contact: &'a Contact,
    endpoint: &'a Endpoint,
    /// Covers all pages so far.
    checksum: u32,
    /// Whether the member has lost writes, and so lacks the others' latest revision.
    is_behind: bool,
}

/// What happens if a member fails to return a page.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnError {
    Fail,
    /// Wait and ask again, since beginning again would cost more.
    Retry,
}

/// Returns a sample for each member, with a checksum of its keys if it lets this client read them.
/// If a member has lost writes, the members are known to differ, and no key is read.
pub(super) async fn checksum_keys(
    members: &[Contact],
    on_error: OnError,
    progress: &(dyn Fn(u64, u64) + Sync),
) -> Result<Vec<MemberSample>, EtcdError> {
    let mut samples: Vec<MemberSample> =
        members.iter().map(|contact| MemberSample::new(contact, Ok(None))).collect();
    let start_revision = highest_revision(members).await?;
    let behind = find_behind(members, start_revision).await?;
    if !behind.is_empty() {
        for sample in &mut samples {
            sample.stuck_at = behind.get(&sample.id).copied();
        }
        return Ok(samples);
    }

    let (mut readers, key_count) = find_readers(members).await?;
    let mut cursor = KeyCursor::new();
    let mut done = 0;
    let mut revision = start_revision;
    // With fewer than two readers, there is nothing to compare.
    let mut has_more = readers.len() > 1;
    while has_more {
        let (pages, slowest) = read_with_retries(&readers, &mut cursor, on_error).await?;
        for (reader, page) in readers.iter_mut().zip(&pages) {
            reader.checksum = checksum([reader.checksum, page.checksum].map(u32::to_be_bytes));
        }

        if let Some(page) = pages.first() {
            done += page.keys;
            revision = page.latest;
        }

        progress(done, key_count.max(done));
        has_more = cursor.advance(&pages, slowest);
    }

    for sample in &mut samples {
        let Some(reader) = readers.iter().find(|reader| reader.contact.id() == sample.id) else {
            continue;
        };
        // The checksum takes the place of etcd's hash. It doesn't depend on compactions, so all
        // members get the same `compacted`, which makes their samples comparable.
        let keys = KeyHash { revision, hash: reader.checksum, compacted: start_revision };
        sample.hash = Ok(Some(Hashed::new(keys, revision)));
    }
    Ok(samples)
}

/// Returns the first key that not all members have with the same value and revisions. The key
/// belongs in no report.
pub(crate) async fn find_differing_key(members: &[Contact]) -> Result<Option<Vec<u8>>, EtcdError> {
    let (mut readers, _) = find_readers(members).await?;
    let behind = find_behind(members, highest_revision(members).await?).await?;
    for reader in &mut readers {
        reader.is_behind = behind.contains_key(&reader.contact.id());
    }
    // The first reader sets each page's revision, so the members that are behind come last.
    readers.sort_by_key(|reader| reader.is_behind);

    let mut cursor = KeyCursor::new();
    loop {
        let (pages, slowest) = read_with_retries(&readers, &mut cursor, OnError::Fail).await?;
        if pages.array_windows().all(|[one, other]| one.checksum == other.checksum) {
            if !cursor.advance(&pages, slowest) {
                return Ok(None);
            }
        } else if pages.iter().all(|page| page.keys <= 1) {
            return Ok(pages
                .into_iter()
                .filter(|page| page.keys == 1)
                .map(|page| page.first)
                .min());
        } else {
            // Read the same range with a smaller limit, until the differing page has one key.
            cursor.shrink();
        }
    }
}

/// Returns the members whose keys can be read, and the number of keys.
async fn find_readers(members: &[Contact]) -> Result<(Vec<MemberReader<'_>>, u64), EtcdError> {
    let mut readers = Vec::new();
    let mut key_count = 0;
    for contact in members {
        let Ok(client) = &contact.client else { continue };
        match client.endpoint.summarize(contact.id(), PageRange::first_key(), Hashed::LATEST).await
        {
            Ok(page) => key_count = page.in_range.unsigned_abs(),
            Err(error) if matches!(error.class(), Kind::Authentication | Kind::Learner) => continue,
            Err(error) => return Err(error),
        }
        readers.push(MemberReader {
            contact,
            endpoint: &client.endpoint,
            checksum: 0,
            is_behind: false,
        });
    }

    Ok((readers, key_count))
}

/// Reads the next page from each member, with a smaller limit after each failure. A compaction or
/// an oversized answer is always retried, and any other error only if `on_error` says so.
async fn read_with_retries(
    readers: &[MemberReader<'_>],
    cursor: &mut KeyCursor,
    on_error: OnError,
) -> Result<(Vec<PageSummary>, Duration), EtcdError> {
    for attempt in 0..PAGE_ATTEMPTS_MAX {
        match read_from_each(readers, &cursor.next_range()).await {
            Err(error) if error.is(Kind::Compacted) || error.is(Kind::ResponseTooLarge) => {}
            Err(_) if on_error == OnError::Retry => sleep(FIRST_PAUSE * (1 << attempt)).await,
            answer => return answer,
        }
        cursor.shrink();
    }
    read_from_each(readers, &cursor.next_range()).await
}

/// Reads one page from each member, at the first member's latest revision. A member that has lost
/// writes never reaches that revision, and is read at its own. Also returns the time of the slowest
/// answer.
async fn read_from_each(
    readers: &[MemberReader<'_>],
    range: &PageRange,
) -> Result<(Vec<PageSummary>, Duration), EtcdError> {
    let mut pages: Vec<PageSummary> = Vec::new();
    let mut slowest = Duration::ZERO;
    for reader in readers {
        let revision = match pages.first() {
            Some(first) if !reader.is_behind => first.latest,
            _ => Hashed::LATEST,
        };
        let deadline = Instant::now() + APPLY_TIMEOUT;
        loop {
            let began = Instant::now();
            match reader.endpoint.summarize(reader.contact.id(), range.clone(), revision).await {
                Err(error) if error.is(Kind::FutureRevision) && began < deadline => {
                    sleep(POLL_INTERVAL).await;
                }
                answer => {
                    pages.push(answer?);
                    slowest = slowest.max(began.elapsed());
                    break;
                }
            }
        }
    }

    Ok((pages, slowest))
}
