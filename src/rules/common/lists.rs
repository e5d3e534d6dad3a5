//! Checks the lengths of lists. The limits are etcd-druid's.

use std::fmt::{Debug, Display};

use crate::base::text::phrase::{Mistake, phrase};
use crate::etcd::Field;
use crate::rules::finding::{Finding, too_many};

/// Maximum number of URLs of one member.
pub(crate) const URLS_MAX: usize = 5;
/// Maximum number of members or endpoints in a list.
pub(crate) const ENTRIES_MAX: usize = 10;

/// Whether a list is absent or has no entry.
pub(crate) fn is_empty<T>(list: &Field<Vec<T>>) -> bool {
    match list {
        Field::Absent => true,
        Field::Wrong(_) => false,
        Field::Set(entries) => entries.is_empty(),
    }
}

/// Returns the entries of a list that has more than `most`.
pub(crate) fn longer_than<T>(list: &Field<Vec<T>>, most: usize) -> Option<&[T]> {
    list.get().map(Vec::as_slice).filter(|entries| entries.len() > most)
}

/// Finds a list that is too long, and can do without some of its entries.
pub(crate) fn check_length<T: Debug>(
    field: impl Display,
    list: &Field<Vec<T>>,
    most: usize,
) -> Option<Finding> {
    let entries = longer_than(list, most)?;
    Some(too_many(field, entries).explain(remove_excess(entries.len(), most)))
}

fn remove_excess(length: usize, most: usize) -> Mistake {
    Mistake::new(
        phrase!("must have at most {} entries", most),
        phrase!("remove {} of them", length - most),
    )
}
