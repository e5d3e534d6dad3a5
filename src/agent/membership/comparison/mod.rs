//! Compares the keys of members by etcd's own hash, while clients write. It changes nothing, and raises no alarm.
//!
//! | file | what is in it |
//! |---|---|
//! | `sample` | asks all members for their hash of one revision |
//! | `verdict` | what the answers prove: a pure function |
//! | `comparer` | repeats an agent's comparison in the background |

mod comparer;
mod sample;
mod verdict;

use std::time::Duration;

use tokio::time::sleep;

use crate::agent::etcd::contact::Contact;
use crate::member::comparison::{Comparison, Verdict};
pub(in crate::agent) use comparer::{Comparer, Subject};

/// Time before a bad result is checked again. etcd commits a compaction to its database in batches, every 100 ms.
const BEFORE_CONFIRMATION: Duration = Duration::from_millis(500);

/// Compares these members. A difference, or a missing hash, counts only if a second round finds the same.
pub(crate) async fn compare(members: &[Contact]) -> Comparison {
    let first = compare_once(members).await;
    if matches!(first.verdict, Verdict::Equal | Verdict::Undecided) {
        return first;
    }
    sleep(BEFORE_CONFIRMATION).await;
    let second = compare_once(members).await;
    if second.verdict == first.verdict && second.groups == first.groups {
        return second;
    }
    Comparison::undecided(format!("a second round didn't confirm that {}", first.message))
}

async fn compare_once(members: &[Contact]) -> Comparison {
    match sample::take(members).await {
        Ok(samples) => verdict::decide(&samples),
        Err(fault) => Comparison::undecided(fault.to_string()),
    }
}
