//! Derives which requests the policies and webhooks of an installation intercept.

use std::collections::BTreeSet;

use serde_json::Value;

/// One rule of a policy or a webhook.
pub struct Interception {
    pub by: String,
    pub resources: BTreeSet<String>,
    /// Whether the rule matches objects that have nothing to do with etcd.
    pub is_foreign: bool,
    /// Whether a missing parameter or server rejects the request.
    pub needs_another_part: bool,
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Only a policy's own selector counts: the API server resolves the parameters' kind before it
/// reads the binding or the match conditions.
fn selects_only_ours(selector: &Value) -> bool {
    let is_ours = |value: &Value| value == "etcd-warden" || value == "etcd-druid";
    ["app.kubernetes.io/managed-by", "app.kubernetes.io/part-of"].into_iter().any(|key| {
        let mut expressions = items(&selector["matchExpressions"]).iter();
        is_ours(&selector["matchLabels"][key])
            || expressions.any(|it| {
                it["key"] == key
                    && it["operator"] == "In"
                    && items(&it["values"]).iter().all(is_ours)
            })
    })
}

fn read_rules(
    name: &Value,
    rules: &Value,
    selector: &Value,
    needs_another_part: bool,
) -> Vec<Interception> {
    let read = |rule: &Value| {
        let is_own_kind = items(&rule["apiGroups"]) == ["druid.gardener.cloud"]
            || items(&rule["resourceNames"]) == ["etcds.druid.gardener.cloud"];
        let resources =
            items(&rule["resources"]).iter().filter_map(|it| it.as_str()?.split('/').next());
        Interception {
            by: name.to_string(),
            resources: resources.map(str::to_owned).collect(),
            is_foreign: !is_own_kind && !selects_only_ours(selector),
            needs_another_part,
        }
    };
    items(rules).iter().map(read).collect()
}

/// Lists the rules among these objects. Panics if one can reject a foreign request for lack of a
/// parameter or a server.
pub fn check_footprint(objects: &[Value]) -> Vec<Interception> {
    let mut all = Vec::new();
    for object in objects {
        for hook in items(&object["webhooks"]) {
            let fails_closed = hook["failurePolicy"] != "Ignore";
            all.extend(read_rules(
                &hook["name"],
                &hook["rules"],
                &hook["objectSelector"],
                fails_closed,
            ));
        }

        let spec = &object["spec"];
        let matched = &spec["matchConstraints"];
        let fails_closed = spec["failurePolicy"] != "Ignore" && spec["paramKind"].is_object();
        let name = &object["metadata"]["name"];
        all.extend(read_rules(
            name,
            &matched["resourceRules"],
            &matched["objectSelector"],
            fails_closed,
        ));
    }

    assert!(all.iter().any(|rule| rule.resources.contains("etcds")), "no webhook was found");
    for rule in all.iter().filter(|rule| rule.is_foreign) {
        assert!(
            !rule.needs_another_part,
            "{} fails closed for foreign {:?}",
            rule.by, rule.resources
        );
    }
    all
}
