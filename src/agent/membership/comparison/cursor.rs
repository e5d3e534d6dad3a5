//! Chooses the pages in which all keys are read, so that each page costs a member little.
//!
//! A page is the answer to one range request, and the cursor adapts two things. The limit grows
//! while pages are small and quick, and shrinks otherwise. The range is narrowed to a prefix while
//! it has many keys, since etcd counts them all for each request.

use std::time::Duration;

use crate::etcd_client::kv::prefix_range;
use crate::etcd_client::scan::{PageRange, PageSummary};

/// The most keys in a page. With values of etcd's default maximum of 1.5 MiB, a member needs
/// 384 MiB for such a page.
const KEYS_MAX: i64 = 256;
/// The size above which the limit shrinks.
const PAGE_BYTES: usize = 2 << 20;
/// How much longer than the quickest page a page may occupy a disk or a link.
const PAGE_TIME: Duration = Duration::from_millis(200);
/// The most keys in a range. etcd counts all keys of a range, whatever the limit, and writes wait
/// for the index meanwhile.
const COUNTED_MAX: i64 = 10_000;

pub(super) struct KeyCursor {
    /// The start of the next range.
    from: Vec<u8>,
    /// The next range has only keys that share so many leading bytes with `from`.
    prefix_len: usize,
    limit: i64,
    /// The shortest time that a page has taken so far.
    quickest: Duration,
}

impl KeyCursor {
    pub(super) const fn new() -> Self {
        Self { from: Vec::new(), prefix_len: 0, limit: 4, quickest: Duration::MAX }
    }

    pub(super) fn next_range(&self) -> PageRange {
        let (key, range_end) =
            prefix_range(&self.from, self.from.get(..self.prefix_len).unwrap_or(&self.from));
        PageRange { key, range_end, limit: self.limit }
    }

    pub(super) fn shrink(&mut self) {
        self.limit = (self.limit / 4).max(1);
    }

    /// Moves past the pages that the members have sent for the last range, one each. `slowest` is
    /// the time of the slowest answer. Returns whether keys may be left.
    pub(super) fn advance(&mut self, pages: &[PageSummary], slowest: Duration) -> bool {
        self.quickest = self.quickest.min(slowest);
        // Continue after the lowest last key: pages end at different keys if the members differ.
        // Ignore a damaged key that sorts before the range, since the cursor must not move back.
        let unfinished = pages.iter().filter(|page| page.has_more && page.last >= self.from);
        let Some(page) = unfinished.min_by_key(|page| &page.last) else {
            // The range is finished. Continue at its end, with a shorter prefix.
            self.from = self.next_range().range_end;
            self.prefix_len = self.from.len() - 1;
            // As a range's end, `[0]` means the end of all keys.
            return self.from != [0];
        };

        // Narrow a large range to the prefix that this page's keys share, by at least one byte.
        if page.in_range > COUNTED_MAX {
            let shared =
                page.first.iter().zip(&page.last).take_while(|(one, other)| one == other).count();
            self.prefix_len = shared.max(self.prefix_len + 1);
        }
        // Appending a zero byte gives the next possible key.
        self.from = [page.last.as_slice(), &[0]].concat();

        let delay = slowest.saturating_sub(self.quickest);
        // The limit of a small page grows even if the page was slow. A member that is slow for
        // other reasons would otherwise be asked for each key alone.
        let is_small = self.limit < KEYS_MAX / 8 && page.bytes < PAGE_BYTES / 16;
        if !is_small && (page.bytes > PAGE_BYTES || delay > PAGE_TIME) {
            self.limit = (self.limit / 2).max(1);
        } else if is_small || (page.bytes < PAGE_BYTES / 2 && delay < PAGE_TIME / 2) {
            self.limit = (self.limit * 2).min(KEYS_MAX);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that each key is read once. Returns how many keys etcd has had to count.
    fn scan(mut keys: Vec<Vec<u8>>) -> usize {
        keys.sort();
        keys.dedup();
        let mut cursor = KeyCursor::new();
        let mut read = Vec::new();

        let mut counted = 0;
        loop {
            let span = cursor.next_range();
            let begin = keys.partition_point(|key| *key < span.key);
            let end = keys.partition_point(|key| span.range_end == [0] || *key < span.range_end);
            let page = &keys[begin..end.min(begin + usize::try_from(span.limit).unwrap())];
            read.extend_from_slice(page);
            counted += end - begin;

            let summary = PageSummary {
                first: page.first().cloned().unwrap_or_default(),
                last: page.last().cloned().unwrap_or_default(),
                has_more: page.len() < end - begin,
                in_range: i64::try_from(end - begin).unwrap(),
                ..PageSummary::default()
            };

            if !cursor.advance(&[summary], Duration::ZERO) {
                assert!(read == keys, "{} of {} keys were read", read.len(), keys.len());
                return counted;
            }
        }
    }

    #[test]
    fn any_keys_are_read_once() {
        let mut random = fastrand::Rng::with_seed(1);
        for count in [0, 1, 300, 80_000] {
            let mut key = |_| {
                (0..random.usize(1..14)).map(|_| [0, 1, 0xfe, 0xff][random.usize(..4)]).collect()
            };
            scan((0..count).map(&mut key).collect());
        }
    }

    #[test]
    fn counting_does_not_grow_with_the_square_of_the_keys() {
        let key =
            |number| format!("/registry/pods/team-{}/web-{number}", number % 700).into_bytes();
        let counted = scan((0..200_000).map(key).collect());
        // Ranges without an end count each key 390 times.
        assert!(counted < 50 * 200_000, "{counted}");
    }
}
