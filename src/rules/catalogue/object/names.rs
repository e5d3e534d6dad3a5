//! The name of an Etcd, and the prefix of its members' names.

use crate::base::text::phrase::{Phrase, phrase, quote, string, value};
use crate::etcd::druid::ROLE_LABEL_PREFIX;
use crate::etcd::{Field, LABEL_MAX, Operator, hyphenated, is_dns1035_label, is_rfc1123_label};
use crate::rules::finding::{Finding, Report, invalid, required};
use crate::rules::input::{MEMBER_NAME_PREFIX, NAME, NAMESPACE, Settings, View};

const GENERATE_NAME: &str = "metadata.generateName";
/// Maximum length of an Etcd's name. The names and labels of its pods, Services and controller
/// revisions are derived from the Etcd's name.
const NAME_MAX: usize = 52;
/// Maximum length of a name that etcd-druid can put into a label of its Role.
const DRUID_NAME_MAX: usize = LABEL_MAX - ROLE_LABEL_PREFIX.len();
/// Number of characters that the API server appends to `generateName`.
const GENERATED_SUFFIX_LENGTH: usize = 5;
/// Number of members that a prefix must leave room for, however few replicas there are now. The
/// ordinals 0 to 9 all give names of the same length.
const ORDINALS_MIN: i64 = 10;

/// Checks that the name is valid for all objects that are named after the Etcd.
pub(super) fn name(view: &View<'_>, report: &mut Report) {
    let (name, generate_name) = match &view.etcd.metadata {
        Field::Wrong(_) => return,
        Field::Absent => (&Field::Absent, &Field::Absent),
        Field::Set(metadata) => {
            report.add(check_namespace(metadata.namespace.text().unwrap_or_default()));
            (&metadata.name, &metadata.generate_name)
        }
    };

    match (name, generate_name) {
        (Field::Wrong(_), _) | (Field::Absent, Field::Wrong(_)) => {}
        (Field::Absent, Field::Absent) => {
            let fix = phrase!(
                "write a name of at most {} characters, such as {}",
                NAME_MAX,
                string("main")
            );
            report.add(required(NAME).fix(fix));
        }
        (Field::Absent, Field::Set(stem)) => {
            report.add(check_name(GENERATE_NAME, stem, GENERATED_SUFFIX_LENGTH));
        }
        (Field::Set(name), _) => report.add(check_name(NAME, name, 0)),
    }
}

fn check_namespace(namespace: &str) -> Option<Finding> {
    if namespace.is_empty() || is_rfc1123_label(namespace) {
        return None;
    }
    let draft = invalid(NAMESPACE, namespace).because("no namespace can have this name");
    Some(draft.fix("write 1 to 63 of a-z, 0-9 and -"))
}

/// Checks a name to which the API server appends `appended` characters: 0 for `metadata.name`.
fn check_name(field: &str, written: &str, appended: usize) -> Option<Finding> {
    let characters = written.chars().count() + appended;
    if characters > NAME_MAX {
        let problem = phrase!(
            "has {} characters{}; Services, pods and their labels are named after it, so it can \
             have at most {}",
            characters,
            if appended == 0 { "" } else { " with the generated suffix" },
            NAME_MAX
        );
        return Some(
            invalid(field, written).because(problem).fix(advise_length(NAME_MAX, appended)),
        );
    }
    let with_sample_suffix = format!("{written}{}", "x".repeat(appended));
    if is_dns1035_label(&with_sample_suffix) {
        return None;
    }

    let problem = "Services are named after it, so it must be a DNS-1035 label";
    let rule = "a-z, 0-9 and -, beginning with a letter and ending with a letter or a digit";
    let fix = if let Some(label) = similar_label(written) {
        phrase!(
            "write {}, or another name of {}",
            value(quote(&label).if_removed("a name in lower case")),
            rule
        )
    } else {
        phrase!("write {}", rule)
    };
    Some(invalid(field, written).because(problem).fix(fix))
}

fn advise_length(max: usize, appended: usize) -> Phrase {
    if appended == 0 {
        return "shorten it".into();
    }
    phrase!("shorten it to {} characters, since Kubernetes adds {}", max - appended, appended)
}

/// Returns the most similar DNS-1035 label, if the text has one.
fn similar_label(text: &str) -> Option<String> {
    let label = hyphenated(&text.to_lowercase());
    is_dns1035_label(&label).then_some(label)
}

/// Checks that etcd-druid can put the name into a label of its Role.
pub(super) fn long_name(view: &View<'_>, settings: &Settings, report: &mut Report) {
    let Some(metadata) = view.etcd.metadata.get() else { return };
    if settings.operator() != Operator::Druid {
        return;
    }

    let (field, written, appended) = match (metadata.name.text(), metadata.generate_name.text()) {
        (Some(name), _) => (NAME, name, 0),
        (None, Some(stem)) => (GENERATE_NAME, stem, GENERATED_SUFFIX_LENGTH),
        (None, None) => return,
    };
    let characters = written.chars().count() + appended;

    let is_reported_by_name_rule = characters > NAME_MAX && report.rejects("name");
    if characters > DRUID_NAME_MAX && !is_reported_by_name_rule {
        let problem = phrase!(
            "the name has {} characters, and etcd-druid never creates the cluster with more than \
             {}",
            characters,
            DRUID_NAME_MAX
        );
        let fix = advise_length(DRUID_NAME_MAX, appended);
        report.add(invalid(field, written).because(problem).fix(fix));
    }
}

/// Checks that the prefix and the resulting member names are RFC 1123 labels.
pub(super) fn member_name_prefix(view: &View<'_>, _: &Settings, report: &mut Report) {
    let Some(prefix) = view.spec().and_then(|spec| spec.member_name_prefix.text()) else { return };
    if !is_rfc1123_label(prefix) {
        let draft = invalid(MEMBER_NAME_PREFIX, prefix).because("must be an RFC 1123 label");
        report.add(draft.fix(
            "write 1 to 63 characters of a-z, 0-9 and -, beginning and ending with a letter or a \
             digit",
        ));
        return;
    }
    let Some(names) = view.member_names() else { return };
    // An Etcd's name that is too long by itself is left to the rule `name`.
    if names.name.len() > NAME_MAX {
        return;
    }

    let replicas = view.replicas().unwrap_or(0);
    // `names` displays as the part of a member's name before its ordinal.
    let longest = format!("{names}-{}", replicas.max(ORDINALS_MIN) - 1);
    if longest.len() <= LABEL_MAX {
        return;
    }

    let when = if replicas < ORDINALS_MIN { " after a scale-out" } else { "" };
    let problem = phrase!(
        "makes the member name {} of {} characters{}; a member's name has {} at most",
        quote(&longest),
        longest.len(),
        when,
        LABEL_MAX
    );

    let fits_with_fewer = format!("{names}-{}", ORDINALS_MIN - 1).len() <= LABEL_MAX;
    let fix = if fits_with_fewer {
        phrase!(
            "write at most {} replicas, or create the Etcd with a shorter prefix or name",
            ORDINALS_MIN
        )
    } else {
        "create the Etcd with a shorter prefix or name".into()
    };
    report.add(
        invalid(MEMBER_NAME_PREFIX, prefix)
            .because(problem)
            .fix(fix)
            .depends_on(longest)
            .with_input_fields(&[NAME]),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offered_label_is_valid() {
        for (name, offered) in [
            ("orders_db", Some("orders-db")),
            ("Orders.DB.", Some("orders-db")),
            ("0a", None),
            ("__", None),
        ] {
            assert_eq!(similar_label(name).as_deref(), offered, "{name}");
        }
    }
}
