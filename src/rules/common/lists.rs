//! Checks the lengths of lists. The limits are etcd-druid's.

use std::fmt::{Debug, Display};

use crate::base::text::phrase::{InputFinding, phrase, plain};
use crate::etcd::druid::crd::LIMITED_LISTS;
use crate::etcd::raw::items_of;
use crate::etcd::{Field, Operator};
use crate::rules::finding::{Finding, too_many};
use crate::rules::input::Settings;
use crate::rules::input::node::JsonNode;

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

/// Finds a list with more than `most` entries, and advises removing the excess.
pub(crate) fn check_length<T: Debug>(
    field: impl Display,
    list: &Field<Vec<T>>,
    most: usize,
) -> Option<Finding> {
    let entries = longer_than(list, most)?;
    Some(too_many(field, entries).explain(remove_excess(entries.len(), most)))
}

/// Finds a list that is too long only for etcd-druid's CRD.
pub(crate) fn check_length_for_druid(
    list: &JsonNode<'_, '_>,
    settings: &Settings,
) -> Option<Finding> {
    if settings.operator() != Operator::Druid || list.len() == 0 {
        return None;
    }

    let path = list.path.to_string();
    let limit = LIMITED_LISTS.iter().find(|limit| limit.path == path)?;
    if list.len() <= limit.entries_max {
        return None;
    }

    let InputFinding { problem, fix } = remove_excess(list.len(), limit.entries_max);
    let problem = phrase!("{} for etcd-druid {} and later", problem, plain(limit.since));
    Some(too_many(path, items_of(list.value)).because(problem).fix(fix))
}

fn remove_excess(length: usize, most: usize) -> InputFinding {
    InputFinding::new(
        phrase!("must have at most {} entries", most),
        phrase!("remove {} of them", length - most),
    )
}
