//! Finds Etcds within other objects.

use crate::etcd::{GROUP, KIND, VERSION};
use crate::lint::manifest::Part;

/// A kind of object that contains whole manifests.
struct Wrapper {
    /// The suffix of the API group.
    group: &'static str,
    kind: &'static str,
    /// The path of a manifest, or of a list of manifests.
    path: &'static [&'static str],
}

const TEMPLATE_KIND: &str = "Template";
const WORK_GROUP: &str = "work.open-cluster-management.io";

const WRAPPERS: [Wrapper; 5] = [
    Wrapper { group: "crossplane.io", kind: "Object", path: &["spec", "forProvider", "manifest"] },
    Wrapper { group: WORK_GROUP, kind: "ManifestWork", path: &["spec", "workload", "manifests"] },
    Wrapper {
        group: WORK_GROUP,
        kind: "ManifestWorkReplicaSet",
        path: &["spec", "manifestWorkTemplate", "workload", "manifests"],
    },
    Wrapper { group: "template.openshift.io", kind: TEMPLATE_KIND, path: &["objects"] },
    // OpenShift's older templates have `apiVersion: v1`, which `find_wrapper` reads as the group.
    Wrapper { group: "v1", kind: TEMPLATE_KIND, path: &["objects"] },
];

/// The fields of any object in which an Etcd is a copy or a patch, and not a manifest.
const IGNORED_FIELDS: [&str; 4] = ["metadata", "status", "patches", "patchesStrategicMerge"];

/// Returns the manifests in one of the [`WRAPPERS`]. Returns none if they may be incomplete, so
/// that the rules would report missing fields by mistake.
pub(super) fn manifests(object: Part<'_>) -> Vec<Part<'_>> {
    let Some(wrapper) = find_wrapper(object) else { return Vec::new() };
    if may_be_incomplete(object) {
        return Vec::new();
    }

    let Some(found) = find_at_path(object, wrapper.path) else { return Vec::new() };
    if found.is_list() {
        return found.items().collect();
    }

    // A manifest without a name is incomplete: Crossplane gives it the enclosing Object's name.
    if find_at_path(found, &["metadata", "name"]).is_some() { vec![found] } else { Vec::new() }
}

fn find_wrapper(object: Part<'_>) -> Option<&'static Wrapper> {
    let kind = object.text_of("kind")?;
    let group = object
        .text_of("apiVersion")
        .and_then(|version| version.split('/').next())
        .unwrap_or_default();
    WRAPPERS.iter().find(|wrapper| wrapper.kind == kind && group.ends_with(wrapper.group))
}

/// Whether an object is an `OpenShift` template. Its manifests are applied by themselves, and not
/// as a part of that object.
pub(super) fn is_template(object: Part<'_>) -> bool {
    object.text_of("kind") == Some(TEMPLATE_KIND)
}

/// Whether the manifests in a wrapper may lack fields: the wrapper patches them with values of
/// other objects, or it doesn't create the objects that they name.
fn may_be_incomplete(object: Part<'_>) -> bool {
    let list =
        |name| find_at_path(object, &["spec", name]).into_iter().flat_map(|list| list.items());
    let policies: Vec<&str> =
        list("managementPolicies").filter_map(|policy| policy.text()).collect();
    let strategy = |config| find_at_path(config, &["updateStrategy", "type"])?.text();
    // Crossplane has `managementPolicies` and `references`, a `ManifestWork` `manifestConfigs`.
    let may_create = policies.is_empty() || policies.contains(&"*") || policies.contains(&"Create");
    list("references").any(|reference| reference.field("patchesFrom").is_some())
        || !may_create
        || list("manifestConfigs").any(|config| strategy(config) == Some("ReadOnly"))
}

fn find_at_path<'d>(part: Part<'d>, path: &[&str]) -> Option<Part<'d>> {
    path.iter().try_fold(part, |part, name| part.field(name))
}

/// Returns the Etcds anywhere in an object, and the strings that contain one.
pub(super) fn search(object: Part<'_>) -> Vec<Part<'_>> {
    let mut found = Vec::new();
    collect_etcds(object, &mut found);
    found
}

fn collect_etcds<'d>(part: Part<'d>, found: &mut Vec<Part<'d>>) {
    let fields =
        part.fields().filter(|(name, _)| !IGNORED_FIELDS.contains(name)).map(|(_, field)| field);
    for child in fields.chain(part.items()) {
        if is_etcd(child) || child.text().is_some_and(contains_etcd) {
            found.push(child);
        } else {
            collect_etcds(child, found);
        }
    }
}

/// Whether a value is an Etcd. A reference to an Etcd has no spec.
fn is_etcd(part: Part<'_>) -> bool {
    part.text_of("kind") == Some(KIND)
        && part.text_of("apiVersion").is_some_and(|version| version.starts_with(GROUP))
        && part.field("spec").is_some()
}

/// Whether a string contains an Etcd as YAML or JSON. The string isn't parsed, since such strings
/// are often templates.
fn contains_etcd(text: &str) -> bool {
    if !text.contains(GROUP) {
        return false;
    }

    let is_separator = |character: char| character.is_whitespace() || ":,{}\"'".contains(character);
    let words: Vec<&str> = text.split(is_separator).filter(|word| !word.is_empty()).collect();
    let has = |key: &str, value: &str| words.windows(2).any(|pair| pair == [key, value]);
    has("kind", KIND) && has("apiVersion", &format!("{GROUP}/{VERSION}")) && words.contains(&"spec")
}
