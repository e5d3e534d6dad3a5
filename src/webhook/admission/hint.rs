//! Says who decided, and where to read more.

use crate::webhook::audit::Decision;

/// Returns a hint for people who see a rejection and may never have heard of etcd-warden. `None` if
/// no rule is violated.
///
/// `docs_url` is the address of the documentation, without a slash at the end.
pub(super) fn hint(decision: Decision, rules: &[&str], docs_url: Option<&str>) -> Option<String> {
    let did = match decision {
        Decision::Rejected => "rejected this",
        Decision::Warned => "would reject this",
        Decision::Allowed | Decision::Found => return None,
    };
    let more = match (rules, docs_url) {
        ([], _) => return None,
        ([rule], Some(url)) => format!("{url}/rules/{rule}.html shows an example and the fix"),
        (_, Some(url)) => format!("{url}/rules.html explains the rules in brackets"),
        ([rule], None) => format!("`etcd-warden explain {rule}` shows an example and the fix"),
        ([rule, ..], None) => format!(
            "`etcd-warden explain {rule}` shows an example and the fix. It also explains the other \
             rules in brackets"
        ),
    };
    Some(format!("etcd-warden {did}: {more}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_the_command_or_the_page_of_the_rule() {
        let url = Some("https://docs.example");
        for (decision, rules, docs_url, expected) in [
            (
                Decision::Rejected,
                &["labels"][..],
                None,
                Some(
                    "etcd-warden rejected this: `etcd-warden explain labels` shows an example and \
                     the fix",
                ),
            ),
            (
                Decision::Rejected,
                &["labels"],
                url,
                Some(
                    "etcd-warden rejected this: https://docs.example/rules/labels.html shows an \
                     example and the fix",
                ),
            ),
            (
                Decision::Rejected,
                &["labels", "ports"],
                None,
                Some(
                    "etcd-warden rejected this: `etcd-warden explain labels` shows an example and \
                     the fix. It also explains the other rules in brackets",
                ),
            ),
            (
                Decision::Warned,
                &["labels", "ports"],
                url,
                Some(
                    "etcd-warden would reject this: https://docs.example/rules.html explains the \
                     rules in brackets",
                ),
            ),
            // A request that can't be validated violates no rule.
            (Decision::Rejected, &[], url, None),
            (Decision::Found, &["labels"], url, None),
            (Decision::Allowed, &[], url, None),
        ] {
            assert_eq!(hint(decision, rules, docs_url).as_deref(), expected);
        }
    }
}
