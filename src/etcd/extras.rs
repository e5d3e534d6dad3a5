//! Finds the entries of a spec's `env`, `volumeMounts` and `volumes` that the pods don't get.
//!
//! An entry is dropped if it is malformed, or uses a reserved name or path. With a reserved one,
//! the author of an Etcd could mislead the agent, or run other programs than an allowed image's.
//! Each check returns the reason for dropping an entry, or `None` if the entry passes.

use std::path::{Component, Path};

use k8s_openapi::api::core::v1::{EnvVar, Volume, VolumeMount};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::json::raw::{at, items_of};
use crate::base::text::phrase::{Phrase, phrase, quote};
use crate::base::text::{VALUE_MAX, escaped, quoted, shortened};

const RESERVED_VARIABLES: [&str; 7] =
    ["BASH_ENV", "ENV", "KUBECONFIG", "PATH", "POD_NAME", "POD_NAMESPACE", "POD_UID"];
const RESERVED_VARIABLE_PREFIXES: [&str; 3] = ["ETCD_", "KUBERNETES_", "LD_"];

/// Programs, libraries, the agent's own files, and the member's token.
const RESERVED_PATHS: [&str; 22] = [
    "/bin",
    "/dev",
    "/etc/ld.so.cache",
    "/etc/ld.so.preload",
    "/etcd-warden",
    "/lib",
    "/lib64",
    "/opt",
    "/proc",
    "/run/secrets/kubernetes.io",
    "/sbin",
    "/sys",
    "/usr/bin",
    "/usr/lib",
    "/usr/lib64",
    "/usr/local/bin",
    "/usr/local/lib",
    "/usr/local/sbin",
    "/usr/sbin",
    "/var/etcd",
    "/var/run/secrets/kubernetes.io",
    "/warden",
];

/// Says why a container doesn't get a variable.
pub(crate) fn explain_dropped_variable(variable: &Value) -> Option<String> {
    reserved_name(variable)
        .map(|why| why.to_string())
        .or_else(|| explain_malformed::<EnvVar>(variable))
}

/// Says why a variable's name isn't allowed: it is missing or reserved.
pub(crate) fn reserved_name(variable: &Value) -> Option<Phrase> {
    let name = at(variable, "name").as_str().unwrap_or_default();
    if name.is_empty() {
        return Some("a variable has no name".into());
    }

    let is_reserved = RESERVED_VARIABLES.contains(&name)
        || RESERVED_VARIABLE_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    let remedy = if name.starts_with("ETCD_") {
        ", and etcd's settings belong in spec.etcd.settings"
    } else {
        ""
    };
    is_reserved.then(|| phrase!("the variable {} is reserved{}", quote(name), remedy))
}

/// Says why a volume is malformed. Whether its type is allowed (`--volume-types`) isn't checked.
pub(crate) fn malformed_volume(volume: &Value) -> Option<String> {
    explain_malformed::<Volume>(volume)
}

/// Says why the API server wouldn't accept an entry as a `T`. Such an entry would block every
/// change of the StatefulSet.
fn explain_malformed<T: DeserializeOwned + Serialize>(entry: &Value) -> Option<String> {
    let why = match T::deserialize(entry) {
        Ok(parsed) => {
            // Parsing drops unknown fields, so a round trip reveals them. Without one, the entry is
            // well-formed.
            let known = json!(parsed);
            let unknown = find_unknown_field(entry, &known)?;
            format!("it has the unknown field {}", quoted(unknown))
        }
        Err(error) => escaped(&shortened(&error.to_string(), VALUE_MAX)),
    };
    Some(format!("{} is left out: {why}", quoted(at(entry, "name").as_str().unwrap_or_default())))
}

/// Returns the first key in `given`, at any depth, that `known` lacks.
fn find_unknown_field<'v>(given: &'v Value, known: &Value) -> Option<&'v String> {
    match given {
        Value::Object(fields) => {
            fields.iter().filter(|(_, value)| !value.is_null()).find_map(|(key, value)| {
                known.get(key).map_or(Some(key), |known| find_unknown_field(value, known))
            })
        }
        Value::Array(items) => items
            .iter()
            .zip(items_of(known))
            .find_map(|(item, known)| find_unknown_field(item, known)),
        _ => None,
    }
}

/// Says why a container doesn't get a mount.
pub(crate) fn explain_dropped_mount(mount: &Value) -> Option<String> {
    reserved_path(mount)
        .map(|why| why.to_string())
        .or_else(|| explain_malformed::<VolumeMount>(mount))
}

/// Says why a mount's path isn't allowed: it is relative, has `..`, or is at, above or below a
/// reserved path.
pub(crate) fn reserved_path(mount: &Value) -> Option<Phrase> {
    let text = at(mount, "mountPath").as_str().unwrap_or_default();
    let path = Path::new(text);
    if !path.has_root() || path.components().any(|part| part == Component::ParentDir) {
        return Some(phrase!("the mountPath {} must begin with /, and have no ..", quote(text)));
    }

    let reserved = RESERVED_PATHS
        .iter()
        .find(|reserved| path.starts_with(reserved) || Path::new(reserved).starts_with(path));
    reserved.map(|reserved| {
        phrase!("the mountPath {} overlaps {}, which is reserved", quote(text), *reserved)
    })
}

/// Lists the dropped entries of an Etcd, reserved or malformed, each as its field and the reason.
pub(crate) fn reserved(object: &Value) -> impl Iterator<Item = (&'static str, String)> {
    type Check = fn(&Value) -> Option<String>;
    let fields: [(&str, Check); 5] = [
        ("spec.volumes", malformed_volume),
        ("spec.etcd.env", explain_dropped_variable),
        ("spec.backup.env", explain_dropped_variable),
        ("spec.etcd.volumeMounts", explain_dropped_mount),
        ("spec.backup.volumeMounts", explain_dropped_mount),
    ];

    fields.into_iter().flat_map(|(field, check)| {
        items_of(at(object, field)).iter().filter_map(check).map(move |why| (field, why))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slips_are_named_and_left_out() {
        let spec = json!({
            "volumes": [
                {"name": "a", "configmap": {}},
                {"name": "b", "configMap": {"nmae": "b"}},
                {"name": "c", "emptyDir": {"sizeLimit": 1000}}
            ],
            "etcd": {
                "env": [
                    {"name": "D", "value": 50}, {"name": "E", "vaule": "50"},
                    {"name": "F", "value": null}
                ]
            },
        });
        let named: Vec<String> = reserved(&json!({"spec": spec})).map(|(_, why)| why).collect();
        let expected = ["\"configmap\"", "\"nmae\"", "expected a string", "\"vaule\""];

        assert_eq!(named.len(), 4, "{named:?}");
        assert!(named.iter().zip(expected).all(|(why, end)| why.ends_with(end)), "{named:?}");
    }

    #[test]
    fn no_mount_hides_a_program_or_the_data() {
        let is_reserved =
            |path: &&str| explain_dropped_mount(&json!({"mountPath": path})).is_some();
        let hiding = [
            "/",
            "/usr",
            "/etc",
            "//usr/./local/bin/etcd",
            "/tmp/../bin",
            "bin",
            "",
            "/var/etcd/data/x",
            "/var/run",
        ];

        assert!(hiding.iter().all(is_reserved));
        let usual = [
            "/etc/ssl/certs",
            "/var/run/secrets/eks.amazonaws.com/serviceaccount",
            "/library",
            "/tmp",
        ];
        assert_eq!(usual.into_iter().find(is_reserved), None);
    }
}
