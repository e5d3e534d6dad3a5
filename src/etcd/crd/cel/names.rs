//! CEL rules about names, labels, and the presence of `spec`.

use super::fragments::{any_of, has, matches, quoted, text_rule, unchanged_unguarded};
use super::{Reason, Validation, literal};

const MEMBER_NAME: &str = "spec.etcd.bootstrapWithExistingCluster.members[].name";

pub(super) fn validations() -> Vec<Validation> {
    let mut all = vec![spec_required(), etcd_name(), member_name_prefix(), member_name_length()];
    all.extend(labels());
    all.push(bootstrap_member_name());
    all
}

/// Checks that `spec` is present. With the schema's `required` instead, an object without a spec
/// couldn't even be deleted. Such an object can exist from a CRD without rules.
fn spec_required() -> Validation {
    Validation::new(
        "required",
        "",
        "has(self.spec) || (oldSelf.hasValue() && !has(oldSelf.value().spec))",
        literal(
            "an Etcd without spec describes no cluster; write labels, etcd, backup and replicas",
        ),
    )
    .with_field_path(".spec")
    .with_reason(Reason::Required)
    .with_optional_old_self()
}

/// Checks the Etcd's name, on creation only.
fn etcd_name() -> Validation {
    Validation::new(
        "name",
        "",
        format!(
            "oldSelf.hasValue() || self.metadata.name.matches({})",
            literal("^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$")
        ),
        format!(
            "{} + {}",
            quoted("self.metadata.name"),
            literal(
                " is no name for an Etcd: Services, pods and their labels are named after it, so \
                 it must be a DNS-1035 label of at most 52 characters: a-z, 0-9 and -, beginning \
                 with a letter and ending with a letter or a digit"
            )
        ),
    )
    .with_optional_old_self()
}

fn member_name_prefix() -> Validation {
    text_rule(
        "member-name-prefix",
        "spec.memberNamePrefix",
        matches("self", "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"),
        " is no RFC 1123 label: 1 to 63 characters of a-z, 0-9 and -, beginning and ending with a \
         letter or a digit",
    )
}

/// Checks that the longest member name, `<prefix>-<name>-<ordinal>`, has at most 63 characters.
fn member_name_length() -> Validation {
    let n = "self.spec.replicas";
    // The digits of the highest ordinal, `replicas - 1`. No `int32` has more than 10.
    let digits = format!("({n} <= 10 ? 1 : {n} <= 100 ? 2 : {n} <= 1000 ? 3 : 10)");
    let [same_prefix, same_replicas] =
        ["spec.memberNamePrefix", "spec.replicas"].map(unchanged_unguarded);

    Validation::new(
        "member-name-prefix",
        "",
        any_of(&[
            &format!("!{}", has("self", "spec.memberNamePrefix")),
            // `etcd_name` reports a name of more than 52 characters.
            "!has(self.spec.replicas) || size(self.metadata.name) > 52",
            &format!("(oldSelf.hasValue() && {same_prefix} && {same_replicas})"),
            // The 2 counts the hyphens.
            &format!(
                "size(self.spec.memberNamePrefix) + size(self.metadata.name) + {digits} + 2 <= 63"
            ),
        ]),
        literal(
            "makes a member name (<prefix>-<name>-<ordinal>) of more than 63 characters; shorten \
             the prefix or the Etcd's name",
        ),
    )
    .with_field_path(".spec.memberNamePrefix")
    .with_optional_old_self()
}

/// Checks the keys of a map of labels or annotations. The prefix before `/` is a DNS subdomain, and
/// so has at most 253 characters.
fn label_keys(path: &'static str) -> Validation {
    const KEY_PATTERN: &str = "^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$";

    let expression = format!("self.all(k, k.indexOf('/') <= 253 && {})", matches("k", KEY_PATTERN));
    let message = "a key is malformed: write 1 to 63 characters of A-Z a-z 0-9 - _ . that begin \
                   and end with a letter or a digit, perhaps after a DNS name and \"/\"";
    Validation::new("labels", path, expression, literal(message))
}

fn label_value(path: &'static str) -> Validation {
    const VALUE_PATTERN: &str = "^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$";

    let message = " is no value for a label: write at most 63 characters of A-Z a-z 0-9 - _ . that \
                 begin and end with a letter or a digit";
    text_rule("labels", path, matches("self", VALUE_PATTERN), message)
}

fn labels() -> Vec<Validation> {
    vec![
        label_keys("spec.labels"),
        label_value("spec.labels{}"),
        label_keys("spec.annotations"),
        label_keys("spec.etcd.clientService.labels"),
        label_value("spec.etcd.clientService.labels{}"),
        label_keys("spec.etcd.clientService.annotations"),
    ]
}

fn bootstrap_member_name() -> Validation {
    text_rule(
        "bootstrap-member-name",
        MEMBER_NAME,
        matches("self", "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$"),
        " is no RFC 1123 label: 1 to 63 characters of a-z, 0-9 and -, beginning and ending with a \
         letter or a digit. Rename the member at the source (restart it with another --name)",
    )
}
