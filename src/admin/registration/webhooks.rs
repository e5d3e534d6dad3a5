//! Compares a cluster's webhooks with those of the registration. Dry runs can't replace
//! this: they store no Etcd, and so can't test the rules for updates, the status and the scale.

use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhook, MutatingWebhookConfiguration, RuleWithOperations, ValidatingWebhook,
    ValidatingWebhookConfiguration, WebhookClientConfig,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use super::manifest::Registration;
use crate::etcd::{GROUP, VERSION};

pub(super) const MUTATE: &str = "mutate.etcd-warden.dev";
pub(super) const REINVOKE: &str = "reinvoke.etcd-warden.dev";
pub(super) const VALIDATE: &str = "validate.etcd-warden.dev";

/// How a webhook differs from the one of the registration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Difference {
    #[error("its rules lack {}", .0.join(", "))]
    Rules(Vec<String>),
    #[error("its reinvocationPolicy isn't IfNeeded")]
    NotReinvoked,
    #[error("it doesn't follow {MUTATE} in the same configuration")]
    Order,
    #[error("its address or caBundle differs from that of {MUTATE}")]
    OtherServer,
}

/// One of our webhooks in a cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct Installed {
    pub(super) differences: Vec<Difference>,
    pub(super) ca_bundle: Vec<u8>,
    /// Whether it has a namespace selector or an object selector.
    pub(super) has_selector: bool,
    /// Whether `failurePolicy` is `Ignore`.
    pub(super) fails_open: bool,
}

/// Our webhooks in a cluster, found by their names.
#[derive(Clone, Debug, Default)]
pub(super) struct Webhooks {
    pub(super) mutate: Option<Installed>,
    pub(super) reinvoke: Option<Installed>,
    pub(super) validate: Option<Installed>,
}

impl Webhooks {
    /// Finds our webhooks. Of several with one name, takes the most complete.
    pub(super) fn find(
        mutating: &[MutatingWebhookConfiguration],
        validating: &[ValidatingWebhookConfiguration],
        shipped: &Registration,
    ) -> Self {
        let mut mutate = Vec::new();
        let mut reinvoke = Vec::new();
        for webhooks in mutating.iter().filter_map(|all| all.webhooks.as_ref()) {
            let mut mutate_before = None;
            for webhook in webhooks {
                if webhook.name == MUTATE {
                    mutate_before = Some(webhook);
                    mutate.push(compare_mutate(webhook, shipped));
                } else if webhook.name == REINVOKE {
                    reinvoke.push(compare_reinvoke(webhook, mutate_before, shipped));
                }
            }
        }

        let validate = validating.iter().flat_map(|all| all.webhooks.iter().flatten());
        let validate = validate.filter(|webhook| webhook.name == VALIDATE);
        let validate = validate.map(|webhook| compare_validate(webhook, shipped)).collect();

        let best = |all: Vec<Installed>| all.into_iter().min_by_key(|one| one.differences.len());
        Self { mutate: best(mutate), reinvoke: best(reinvoke), validate: best(validate) }
    }
}

fn compare_mutate(webhook: &MutatingWebhook, shipped: &Registration) -> Installed {
    let mut installed = compare_any_mutating(webhook, shipped);
    if webhook.reinvocation_policy.as_deref() != Some("IfNeeded") {
        installed.differences.push(Difference::NotReinvoked);
    }
    installed
}

/// `mutate_before` is the [`MUTATE`] webhook, if it precedes this one in the same configuration.
fn compare_reinvoke(
    webhook: &MutatingWebhook,
    mutate_before: Option<&MutatingWebhook>,
    shipped: &Registration,
) -> Installed {
    let mut installed = compare_any_mutating(webhook, shipped);
    match mutate_before {
        Some(mutate_before) if mutate_before.client_config == webhook.client_config => {}
        Some(_) => installed.differences.push(Difference::OtherServer),
        None => installed.differences.push(Difference::Order),
    }
    installed
}

fn compare_any_mutating(webhook: &MutatingWebhook, shipped: &Registration) -> Installed {
    let wanted = shipped.mutating.webhooks.iter().flatten().filter(|one| one.name == webhook.name);
    let wanted = wanted.flat_map(|one| one.rules.iter().flatten());
    Installed {
        differences: compare_rules(webhook.rules.as_deref(), wanted).into_iter().collect(),
        ca_bundle: ca_bundle(&webhook.client_config),
        has_selector: selects(webhook.namespace_selector.as_ref())
            || selects(webhook.object_selector.as_ref()),
        fails_open: webhook.failure_policy.as_deref() == Some("Ignore"),
    }
}

fn compare_validate(webhook: &ValidatingWebhook, shipped: &Registration) -> Installed {
    let wanted = shipped.validating.webhooks.iter().flatten();
    let wanted = wanted.flat_map(|one| one.rules.iter().flatten());
    Installed {
        differences: compare_rules(webhook.rules.as_deref(), wanted).into_iter().collect(),
        ca_bundle: ca_bundle(&webhook.client_config),
        has_selector: selects(webhook.namespace_selector.as_ref())
            || selects(webhook.object_selector.as_ref()),
        fails_open: webhook.failure_policy.as_deref() == Some("Ignore"),
    }
}

fn ca_bundle(client: &WebhookClientConfig) -> Vec<u8> {
    client.ca_bundle.clone().unwrap_or_default().0
}

fn selects(selector: Option<&LabelSelector>) -> bool {
    selector.is_some_and(|selector| *selector != LabelSelector::default())
}

/// Returns the requests that the wanted rules match, and the installed ones don't.
fn compare_rules<'r>(
    installed: Option<&[RuleWithOperations]>,
    wanted: impl Iterator<Item = &'r RuleWithOperations>,
) -> Option<Difference> {
    let installed = installed.unwrap_or_default();
    let mut missing = Vec::new();
    for rule in wanted {
        for resource in rule.resources.iter().flatten() {
            for operation in rule.operations.iter().flatten() {
                if !installed.iter().any(|rule| matches(rule, operation, resource)) {
                    missing.push(format!("{operation} {resource}"));
                }
            }
        }
    }

    (!missing.is_empty()).then_some(Difference::Rules(missing))
}

/// Whether the API server sends this request about Etcds to a webhook with this rule.
fn matches(rule: &RuleWithOperations, operation: &str, resource: &str) -> bool {
    let fits = |pattern: &str, value: &str| pattern == "*" || pattern == value;
    let lists = |patterns: Option<&Vec<String>>, value: &str| {
        patterns.into_iter().flatten().any(|pattern| fits(pattern, value))
    };

    let (resource, subresource) = split_subresource(resource);
    let mut resources = rule.resources.iter().flatten().map(|pattern| split_subresource(pattern));
    resources.any(|(main, sub)| fits(main, resource) && fits(sub, subresource))
        && lists(rule.operations.as_ref(), operation)
        && lists(rule.api_groups.as_ref(), GROUP)
        && lists(rule.api_versions.as_ref(), VERSION)
        // Etcds are namespaced.
        && rule.scope.as_deref() != Some("Cluster")
}

fn split_subresource(resource: &str) -> (&str, &str) {
    resource.split_once('/').unwrap_or((resource, ""))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Finds the webhooks of the registration after a change of both lists.
    fn find_after(change: impl FnOnce(&mut Value, &mut Value)) -> Webhooks {
        let shipped = Registration::shipped().unwrap();
        let mut mutating = json!(shipped.mutating);
        let mut validating = json!(shipped.validating);
        change(&mut mutating["webhooks"], &mut validating["webhooks"]);

        let mutating = serde_json::from_value(mutating).unwrap();
        Webhooks::find(&[mutating], &[serde_json::from_value(validating).unwrap()], &shipped)
    }

    #[test]
    fn shipped_registration_has_no_difference() {
        let Webhooks { mutate, reinvoke, validate } = find_after(|_, _| {});
        for webhook in [mutate, reinvoke, validate] {
            assert_eq!(webhook.unwrap().differences, []);
        }
    }

    #[test]
    fn wildcards_match_as_in_the_api_server() {
        let subresources = "its rules lack UPDATE etcds/status, UPDATE etcds/scale";
        for (resources, expected) in [
            (json!(["*/*"]), ""),
            (json!(["etcds/*"]), ""),
            (json!(["*", "*/status", "*/scale"]), ""),
            (json!(["*"]), subresources),
            (json!(["etcds"]), subresources),
            (json!(["etcds", "etcds/status"]), "its rules lack UPDATE etcds/scale"),
        ] {
            let found = find_after(|_, validating| {
                validating[0]["rules"] = json!([{
                    "apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"],
                    "resources": resources,
                }]);
            });
            let differences = found.validate.unwrap().differences;
            let text = differences.first().map_or_default(ToString::to_string);
            assert_eq!(text, expected, "{resources}");
        }
    }

    #[test]
    fn rule_for_other_requests_matches_nothing() {
        for (key, value) in [
            ("apiGroups", json!(["apps"])),
            ("apiVersions", json!(["v1"])),
            ("operations", json!(["CONNECT"])),
            ("scope", json!("Cluster")),
        ] {
            let found = find_after(|_, validating| validating[0]["rules"][0][key] = value);
            let missing = ["CREATE etcds", "UPDATE etcds", "DELETE etcds"].map(str::to_owned);
            assert_eq!(found.validate.unwrap().differences, [Difference::Rules(missing.into())]);
        }
    }

    #[test]
    fn broken_reinvocation_is_a_difference() {
        let found = find_after(|mutating, _| mutating[0]["reinvocationPolicy"] = json!("Never"));
        assert_eq!(found.mutate.unwrap().differences, [Difference::NotReinvoked]);

        let found = find_after(|mutating, _| mutating.as_array_mut().unwrap().reverse());
        assert_eq!(found.reinvoke.unwrap().differences, [Difference::Order]);

        let found =
            find_after(|mutating, _| mutating[0]["clientConfig"]["caBundle"] = json!("eA=="));
        assert_eq!(found.reinvoke.unwrap().differences, [Difference::OtherServer]);
    }
}
