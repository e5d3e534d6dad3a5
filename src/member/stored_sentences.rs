//! The two facts that released formats store only as a sentence. The words are part of those
//! formats, and never change.

use std::fmt;
use std::str::FromStr;

use crate::member::succession::LastEntry;

/// How the `fault` of a backup report begins if the backup goes on despite the fault.
pub(super) const OVERSHADOWS: &str =
    "this cluster began empty, and the store has the backups of cluster ";

/// The words before the index in the result of the task `inspect`.
const BEFORE_INDEX: &str = "its log ends with entry ";
/// The words between the index and the term.
const BEFORE_TERM: &str = " of term ";

pub(super) fn is_backup_notice(fault: &str) -> bool {
    fault.starts_with(OVERSHADOWS)
}

impl fmt::Display for LastEntry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{BEFORE_INDEX}{}{BEFORE_TERM}{}", self.index, self.term)
    }
}

impl FromStr for LastEntry {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let numbers = text.strip_prefix(BEFORE_INDEX).ok_or(())?;
        let (index, term) = numbers.split_once(BEFORE_TERM).ok_or(())?;
        Ok(Self { term: term.parse().map_err(drop)?, index: index.parse().map_err(drop)? })
    }
}
