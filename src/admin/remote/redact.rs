//! Redacts objects and container logs for a bug report, and keeps only what is known to be
//! harmless. `Withheld` removes the secret values of the Etcd itself. But sidecars, other tools and
//! etcd's clients add values that the Etcd never had, and those are removed here.

use serde_json::{Map, Value};

use crate::base::util::credentials::REMOVED;
use crate::etcd::desired::{BACKUP_CONTAINER, CONTAINER, COPY_AGENT};

/// The containers whose arguments and output are known: in the pods of an Etcd, and in the pods of
/// the installation.
pub(super) const ETCD_CONTAINERS: &[&str] = &[CONTAINER, COPY_AGENT, BACKUP_CONTAINER, "verify"];
pub(super) const INSTALLATION_CONTAINERS: &[&str] = &["controller", "server"];

/// The domains of the annotations that keep their values.
const KNOWN_DOMAINS: [&str; 4] =
    ["etcd-warden.dev", "druid.gardener.cloud", "pv.kubernetes.io", "volume.kubernetes.io"];

/// A field in etcd's log keeps its text if its name ends in one of these words, as
/// `local-member-id` does. Other fields, such as `request`, can quote keys and tokens.
const KNOWN_LAST_WORDS: [&str; 27] = [
    "addr",
    "address",
    "alarm",
    "caller",
    "dir",
    "duration",
    "error",
    "id",
    "ids",
    "interval",
    "level",
    "logger",
    "msg",
    "name",
    "path",
    "reason",
    "signal",
    "size",
    "stacktrace",
    "state",
    "timeout",
    "took",
    "ts",
    "type",
    "url",
    "urls",
    "version",
];

/// Removes the free text that people and sidecars put into Kubernetes objects, at any depth. Only
/// `own_containers` keep their arguments, and the messages of their events.
pub(super) fn clean_object(value: &mut Value, own_containers: &[&str]) {
    match value {
        Value::String(text) => *text = cut_at_request(text),
        Value::Array(items) => items.iter_mut().for_each(|item| clean_object(item, own_containers)),
        Value::Object(fields) => {
            fields.remove("managedFields");

            // An event about a container can quote the output of the container's probe.
            if involved_container(fields)
                .is_some_and(|container| !own_containers.contains(&container))
            {
                keep_only(fields, |key| key != "message");
            }

            for (name, value) in fields {
                clean_field(name, value, own_containers);
                clean_object(value, own_containers);
            }
        }
        _ => {}
    }
}

/// Returns the container that an event is about.
fn involved_container(event: &Map<String, Value>) -> Option<&str> {
    let path = event.get("involvedObject")?.get("fieldPath")?.as_str()?;
    // The path is like `spec.containers{etcd}`.
    path.split(['{', '}']).nth(1)
}

fn clean_field(name: &str, value: &mut Value, own_containers: &[&str]) {
    match (name, value) {
        ("annotations", Value::Object(all)) => {
            keep_only(all, |key| {
                key.split_once('/').is_some_and(|(domain, _)| KNOWN_DOMAINS.contains(&domain))
            });
        }
        // The settings of a volume's driver.
        ("volumeAttributes" | "options", Value::Object(all)) => keep_only(all, |_| false),
        ("env", Value::Array(all)) => {
            for variable in all.iter_mut().filter_map(Value::as_object_mut) {
                let is_own_setting = name_of(variable).starts_with("ETCD_WARDEN_");
                keep_only(variable, |key| is_own_setting || key != "value");
            }
        }
        (
            "containers"
            | "initContainers"
            | "ephemeralContainers"
            | "containerStatuses"
            | "initContainerStatuses"
            | "ephemeralContainerStatuses",
            Value::Array(all),
        ) => {
            for container in all.iter_mut().filter_map(Value::as_object_mut) {
                let is_own = own_containers.contains(&name_of(container));
                keep_only(container, |key| {
                    is_own
                        || ["name", "image", "resources", "ports", "ready", "restartCount"]
                            .contains(&key)
                });
            }
        }
        _ => {}
    }
}

fn name_of(fields: &Map<String, Value>) -> &str {
    fields.get("name").and_then(Value::as_str).unwrap_or_default()
}

/// Replaces each value whose key `is_kept` rejects with [`REMOVED`]. The keys stay.
fn keep_only(fields: &mut Map<String, Value>, is_kept: impl Fn(&str) -> bool) {
    fields
        .iter_mut()
        .filter(|(key, _)| !is_kept(key))
        .for_each(|(_, value)| *value = REMOVED.into());
}

/// Cleans the log of a member's container, which has lines of both etcd-warden and etcd.
pub(super) fn clean_member_log(log: &str) -> String {
    log.lines().map(|line| clean_member_line(line) + "\n").collect()
}

fn clean_member_line(line: &str) -> String {
    match serde_json::from_str::<Map<String, Value>>(line) {
        Ok(fields) if is_own_line(&fields) => clean_own_line(fields.into()),
        Ok(fields) => clean_etcd_line(fields),
        Err(_) => cut_at_quoted_field(line),
    }
}

fn clean_etcd_line(mut fields: Map<String, Value>) -> String {
    for (key, value) in &mut fields {
        let is_known =
            key.rsplit(['-', '_', ' ']).next().is_some_and(|word| KNOWN_LAST_WORDS.contains(&word));
        match value {
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
            _ if !is_known => *value = REMOVED.into(),
            Value::String(text) => *text = cut_at_quoted_field(text),
            Value::Array(_) | Value::Object(_) => {}
        }
    }

    Value::Object(fields).to_string()
}

/// Whether etcd-warden has logged a line. etcd names the time `ts`, and an audit record `time`.
fn is_own_line(fields: &Map<String, Value>) -> bool {
    fields.contains_key("timestamp") && fields.contains_key("level")
}

/// Cleans a line of etcd-warden's log. JSON stays valid, so that `jq` can read the file.
fn clean_own_line(mut fields: Value) -> String {
    clean_object(&mut fields, &[]);
    fields.to_string()
}

/// Cuts a message from etcd before a quoted request, as in `put:<key:"…"`. The quotation marks may
/// be escaped.
pub(super) fn cut_at_request(text: &str) -> String {
    let mut colons = text.match_indices(':').map(|(at, _)| text.split_at(at));
    let field = colons.find(|(before, rest)| {
        before.ends_with(char::is_alphabetic)
            && rest.trim_start_matches([':', '\\']).starts_with('"')
    });
    field.map_or_else(|| text.to_owned(), |(start, _)| format!("{start} {REMOVED}"))
}

/// Cuts a text at the first field with a quoted value, in the notation of Protocol Buffers or JSON.
fn cut_at_quoted_field(text: &str) -> String {
    let first = [":\"", "\": "]
        .into_iter()
        .filter_map(|mark| Some(text.split_once(mark)?.0))
        .min_by_key(|start| start.len());
    first.map_or_else(|| text.to_owned(), |start| format!("{start} {REMOVED}"))
}

/// Cleans the log of a controller or a server, which all Etcds share. Drops the lines about other
/// Etcds, and all audit records, since they contain manifests.
pub(super) fn clean_shared_log(log: &str, namespace: &str, name: &str) -> String {
    let wanted = [("namespace", namespace), ("name", name)];
    log.lines()
        .filter_map(|line| clean_shared_line(line, &wanted))
        .map(|line| line + "\n")
        .collect()
}

/// Cleans a line, or returns `None` if the line must be dropped. `wanted` are the fields that
/// identify the Etcd.
fn clean_shared_line(line: &str, wanted: &[(&str, &str)]) -> Option<String> {
    let parsed = serde_json::from_str::<Value>(line);
    let is_kept = if let Ok(Value::Object(fields)) = &parsed {
        is_own_line(fields)
            && wanted.iter().all(|(key, own)| fields.get(*key).is_none_or(|value| value == own))
    } else {
        // Text, such as a panic. Drop it if it has `":`, as a piece of an audit record does, or if
        // a word such as `name=other` shows another Etcd.
        let is_foreign =
            |(key, value)| wanted.iter().any(|(known, own)| *known == key && *own != value);
        !line.contains("\":")
            && !line.split(' ').filter_map(|word| word.split_once('=')).any(is_foreign)
    };
    if !is_kept {
        return None;
    }

    Some(parsed.map_or_else(|_| cut_at_request(line), clean_own_line))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn assert_clean(text: &str, kept: usize) {
        assert!(!text.contains("PLANTED"), "{text}");
        assert_eq!(text.matches("KEPT").count(), kept, "{text}");
    }

    #[test]
    fn free_text_of_objects_is_removed() {
        let mut pod = json!({
            "metadata": {
                "annotations": {
                    "kubectl.kubernetes.io/last-applied-configuration": "PLANTED",
                    "etcd-warden.dev/lead": "KEPT"
                }
            },
            "status": {
                "containerStatuses": [{
                    "name": "server",
                    "state": {"terminated": {"message": "PLANTED"}}
                }],
                "conditions": [{"message": r#"image "a": KEPT, put:<key:\"PLANTED\">"#}],
            },
            "event": {
                "involvedObject": {"fieldPath": "spec.containers{server}"},
                "message": "PLANTED"
            },
            "spec": {
                "containers": [
                    {
                        "name": "etcd",
                        "args": ["KEPT"],
                        "env": [{"name": "KEPT", "value": "PLANTED"}]
                    },
                    {"name": "server", "image": "KEPT", "args": ["PLANTED"]},
                ],
                "ephemeralContainers": [{
                    "name": "debug",
                    "command": ["etcdctl", "--user=root:PLANTED"]
                }],
                "volumes": [{"csi": {"volumeAttributes": {"token": "PLANTED"}}}],
            },
        });
        clean_object(&mut pod, ETCD_CONTAINERS);
        assert_clean(&pod.to_string(), 5);
    }

    #[test]
    fn requests_in_etcds_log_are_removed() {
        let log = r#"{"level":"warn","msg":"KEPT","took":"KEPT","request":"put:<key:\"PLANTED\" >","token":"PLANTED","steps":["PLANTED"]}
{"level":"panic","error":"KEPT put:<key:\"PLANTED\" value:\"PLANTED\">"}
2026-01-01 warn KEPT {"token": "PLANTED"}
{"level":"warn","request":"PLANTED, cut o
{"timestamp":"2026-01-01","level":"INFO","step":"KEPT","said":"value:\"PLANTED\""}"#;
        assert_clean(&clean_member_log(log), 5);
    }

    #[test]
    fn own_line_that_quotes_a_request_stays_json() {
        let log =
            r#"{"timestamp":"1","level":"WARN","said":"KEPT put:<key:\"PLANTED\">","step":"KEPT"}"#;
        for clean in [clean_member_log(log), clean_shared_log(log, "shop", "main")] {
            assert_clean(&serde_json::from_str::<Value>(&clean).unwrap().to_string(), 2);
        }
    }

    #[test]
    fn other_etcds_and_audit_records_are_removed() {
        let log = r#"{"timestamp":"1","level":"INFO","namespace":"shop","name":"main","message":"KEPT"}
{"timestamp":"1","level":"INFO","namespace":"bank","name":"main","message":"PLANTED"}
{"time":"1","decision":"rejected","manifest":{"env":"PLANTED"}}
ue":"PLANTED"}}
INFO PLANTED namespace=bank name=main
thread 'main' panicked: KEPT"#;
        assert_clean(&clean_shared_log(log, "shop", "main"), 2);
    }
}
