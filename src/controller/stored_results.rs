//! Completes the operations of a status that has a fact only in the message of a result. An earlier
//! release has written such a status, or an earlier CRD has pruned the field.

use serde_json::{Map, Value};

use crate::base::member::LastEntry;
use crate::etcd::operation::OpStage;
use crate::etcd::{Minor, Operation, OwnedStatus};

/// Fills in the missing fields of the operations that haven't ended.
pub(super) fn complete_operations(status: &mut OwnedStatus) {
    for operation in status.operations.iter_mut().filter(|operation| operation.is_active()) {
        complete_inspections(operation);
        if let Some(parameters) = parameters_with_minor(operation) {
            operation.parameters = parameters;
        }
    }
}

/// Up to 0.7.0, only the message says where a member's WAL ends.
fn complete_inspections(operation: &mut Operation) {
    for result in operation.results.iter_mut().filter(|result| result.last_index.is_none()) {
        if let Some(entry) = LastEntry::from_stored_message(&result.message) {
            result.last_term = Some(entry.term);
            result.last_index = Some(entry.index);
        }
    }
}

/// Before 0.2.0, a downgrade has its minor version only as the last word of a result.
fn parameters_with_minor(operation: &Operation) -> Option<String> {
    const MINOR: &str = "minor";

    if operation.kind != "downgrade" || operation.parameter(MINOR).is_some() {
        return None;
    }
    let result = operation.results_of(OpStage::Snapshot).next()?;
    let minor = Minor::of_version(result.message.rsplit(' ').next()?)?;

    let mut parameters: Map<String, Value> =
        serde_json::from_str(&operation.parameters).unwrap_or_default();
    parameters.insert(MINOR.to_owned(), minor.to_string().into());
    Some(Value::Object(parameters).to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::controller::Etcd;

    fn read(kind: &str, state: &str, result: &Value) -> Operation {
        let mut operation =
            json!({"type": kind, "state": state, "parameters": "{}", "results": [result]});
        if state == "Succeeded" {
            operation["endedAt"] = json!("2027-01-01T00:00:00Z");
        }
        let object = json!({"metadata": {"name": "main"}, "status": {"operations": [operation]}});
        Etcd::read(&serde_json::from_value(object).unwrap()).unwrap().status.operations.remove(0)
    }

    #[test]
    fn inspection_without_fields_is_read_from_its_message() {
        let message = "its log ends with entry 812 of term 3";
        for (stored, expected) in [
            (json!({"message": message}), (Some(3), Some(812))),
            (json!({"message": message, "lastTerm": 4, "lastIndex": 9}), (Some(4), Some(9))),
            (json!({"message": "its log is empty", "failed": true}), (None, None)),
        ] {
            let result = read("recover", "InProgress", &stored).results.remove(0);
            assert_eq!((result.last_term, result.last_index), expected, "{stored}");
        }
    }

    #[test]
    fn only_a_running_downgrade_gets_its_minor() {
        let message = "nothing else precedes the downgrade to 3.5";
        let result = json!({"stage": "Snapshot", "message": message});
        for (kind, state, expected) in [
            ("downgrade", "Pending", r#"{"minor":"3.5"}"#),
            ("downgrade", "InProgress", r#"{"minor":"3.5"}"#),
            ("downgrade", "Succeeded", "{}"),
            ("onDemandSnapshot", "InProgress", "{}"),
        ] {
            assert_eq!(read(kind, state, &result).parameters, expected, "{kind} {state}");
        }
    }
}
