//! Checks names of objects, of keys in Secrets, and of the Etcd's own members.

use std::fmt::Display;

use crate::base::text::phrase::{bare, phrase, quote, value};
use crate::etcd::{Field, Text, is_rfc1123_subdomain};
use crate::rules::finding::{Finding, invalid, required};
use crate::rules::input::replicas::REPLICAS;
use crate::rules::input::{MEMBER_NAME_PREFIX, NAME, View};

/// Finds a name that no object can have.
pub(crate) fn check_object_name(field: impl Display, name: &str) -> Option<Finding> {
    if is_rfc1123_subdomain(name) {
        return None;
    }
    let draft = invalid(field, name).because("no object can have this name");
    Some(draft.fix("write a-z, 0-9, - and ., beginning and ending with a letter or a digit"))
}

/// Finds an entry of advertised URLs that names no member at the Etcd's present size.
pub(crate) fn check_member_name(
    view: &View<'_>,
    field: impl Display,
    name: &Field<Text<'_>>,
) -> Option<Finding> {
    let own = view.member_names();
    if name.is_absent() {
        let first = own.map_or_else(|| "main-0".to_owned(), |own| format!("{own}-0"));
        let fix =
            phrase!("write which member the URLs belong to, such as {}", value(quote(&first)));
        return Some(required(field).fix(fix).reads(&[NAME]));
    }

    let own = own?;
    let name = name.text()?;
    let Some(ordinal) = own.ordinal(name) else {
        let problem = phrase!(
            "is no member of this Etcd: they are called {}-0, {}-1, …",
            bare(own),
            bare(own)
        );
        let finding = invalid(field, name)
            .because(problem)
            .fix("write one of these names, or remove the entry");
        return Some(finding.depends_on(own).related_to(MEMBER_NAME_PREFIX).reads(&[NAME]));
    };

    let replicas = view.replicas().unwrap_or(0);
    if replicas <= 0 || ordinal < replicas.unsigned_abs() {
        return None;
    }

    let problem = phrase!(
        "is beyond the last member: with {} replicas that is {}-{}",
        replicas,
        bare(own),
        replicas - 1
    );
    let finding =
        invalid(field, name).because(problem).fix("remove the entry, or raise spec.replicas");
    Some(finding.depends_on(replicas).related_to(REPLICAS).reads(&[NAME]))
}
