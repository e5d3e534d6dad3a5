//! Checks the types of the metadata that no rule reads. The API server rejects a wrong type there
//! before calling a webhook.

use crate::etcd::Path;
use crate::etcd::shape::{Shape, ShapeFinding};
use crate::lint::manifest::Part;
use crate::rules::{Finding, TYPE, wrong_type};

/// Returns what the rule `type` would find in `metadata.ownerReferences`.
pub(super) fn find_wrong_types(etcd: Part<'_>) -> Vec<Finding> {
    let owners = etcd.field("metadata").and_then(|metadata| metadata.field("ownerReferences"));
    let Some(owners) = owners.filter(|owners| !owners.is_null()) else { return Vec::new() };

    let shape = Shape::List(Shape::Map(Shape::Any.into()).into());
    let field = Path::Field(&Path::Root, "metadata.ownerReferences");
    let mut found = Vec::new();
    shape.check_value(&owners.value(), &field, &mut |path, finding| {
        if let ShapeFinding::Type(wrong) = finding {
            found.push(wrong_type(path, &wrong).with_id(TYPE));
        }
    });
    found
}

#[cfg(test)]
mod tests {
    use crate::lint::tests::linted;

    /// Returns rule, field and help of the findings in an Etcd with this metadata, and with this in
    /// its spec.
    fn found(metadata: &str, spec: &str) -> Vec<String> {
        let text = format!(
            "apiVersion: druid.gardener.cloud/v1alpha1\nkind: Etcd\nmetadata: {metadata}\nspec: \
             {{replicas: 1, labels: {{}}, backup: {{}}, {spec}}}\n"
        );
        let findings = linted(&text).report.findings.into_iter().map(|finding| {
            format!(
                "{} {}: {}",
                finding.rule,
                finding.field.unwrap_or_default(),
                finding.help.unwrap_or_default()
            )
        });
        findings.collect()
    }

    #[test]
    fn fields_without_a_rule_are_checked_by_the_schema() {
        for (metadata, spec, expected) in [
            (
                "{name: main, labels: [a]}",
                "etcd: {}",
                &["type metadata.labels: write an object of strings"][..],
            ),
            (
                "{name: main, labels: {app: 1}}",
                "etcd: {}",
                &[r#"type metadata.labels[app]: write a string: "1""#],
            ),
            (
                "{name: main, ownerReferences: a}",
                "etcd: {}",
                &["type metadata.ownerReferences: write a list"],
            ),
            (
                "{name: main, finalizers: a}",
                "etcd: {}",
                &["type metadata.finalizers: write a list"],
            ),
            (
                "{name: main}",
                "etcd: {}, priorityClassName: [x]",
                &["type spec.priorityClassName: write a string"],
            ),
            (
                "{name: main}",
                "etcd: {}, schedulingConstraints: {topologySpreadConstraints: [{maxSkew: x, \
                 topologyKey: a, whenUnsatisfiable: DoNotSchedule, labelSelector: {}}]}",
                &["type spec.schedulingConstraints.topologySpreadConstraints[0].maxSkew: write a \
                     whole number that fits 32 bits"],
            ),
            (
                "{name: main}",
                "etcd: {resources: {limits: {memory: [1]}}}",
                &["type spec.etcd.resources.limits[memory]: write a string, or a whole number"],
            ),
            (
                "{name: main}",
                "etcd: {resources: {limits: {memory: 1000000000, cpu: \"1\"}}}, priorityClassName: \
                 null",
                &[],
            ),
            // The rules report these.
            (
                "{name: main}",
                "etcd: {quota: [1], metrics: 1}",
                &[
                    "type spec.etcd.metrics: write a string, but not \"1\": write one of \
                     \"basic\", \"extensive\"",
                    "type spec.etcd.quota: write a quantity: a string such as \"8Gi\", or a whole \
                     number",
                ],
            ),
        ] {
            let mut found = found(metadata, spec);
            found.sort();
            assert_eq!(found, expected, "{metadata} {spec}");
        }
    }
}
