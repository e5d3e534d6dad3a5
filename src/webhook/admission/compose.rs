//! Composes the AdmissionReview that an API server sends for a request.

use serde_json::{Value, json};

use super::review::{API_VERSION, KIND};
use crate::etcd::{self, GROUP, VERSION};

/// A request about an Etcd. An object that the operation doesn't have is `null`.
pub(crate) struct EtcdRequest<'r> {
    pub(crate) uid: &'r str,
    pub(crate) operation: &'r str,
    pub(crate) subresource: Option<&'r str>,
    pub(crate) namespace: &'r str,
    pub(crate) name: &'r str,
    pub(crate) user: &'r str,
    pub(crate) object: Value,
    pub(crate) old_object: Value,
}

impl EtcdRequest<'_> {
    pub(crate) fn into_review(self) -> Value {
        let mut request = json!({
            "uid": self.uid,
            "kind": {"group": GROUP, "version": VERSION, "kind": etcd::KIND},
            "resource": {"group": GROUP, "version": VERSION, "resource": etcd::RESOURCE},
            "subResource": self.subresource,
            "name": self.name,
            "namespace": self.namespace,
            "operation": self.operation,
            "userInfo": {"username": self.user},
        });

        // `json!` would copy the objects.
        if let Value::Object(fields) = &mut request {
            fields.insert("object".to_owned(), self.object);
            fields.insert("oldObject".to_owned(), self.old_object);
            fields.retain(|_, field| !field.is_null());
        }
        Value::from_iter([
            ("apiVersion", API_VERSION.into()),
            ("kind", KIND.into()),
            ("request", request),
        ])
    }
}
