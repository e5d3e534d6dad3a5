//! Renders the `RoleBinding` that grants the members their Role.

use std::collections::BTreeSet;

use k8s_openapi::api::rbac::v1::{RoleBinding, RoleRef, Subject};
use serde_json::json;

use crate::controller::render::platform::account;
use crate::controller::render::{Kind, ObjectPart, Render, role_name};

pub(super) fn build(render: Render<'_>) -> ObjectPart {
    let former = render.target.former_accounts.iter().map(String::as_str);
    let accounts: BTreeSet<&str> = former.chain([account(render)]).collect();
    let subjects = accounts.into_iter().map(|account| Subject {
        kind: "ServiceAccount".to_owned(),
        name: account.to_owned(),
        namespace: Some(render.etcd.namespace.clone()),
        ..Subject::default()
    });

    let name = role_name(&render.etcd.name);
    let binding = RoleBinding {
        role_ref: RoleRef {
            api_group: "rbac.authorization.k8s.io".to_owned(),
            kind: "Role".to_owned(),
            name: name.clone(),
        },
        subjects: Some(subjects.collect()),
        ..RoleBinding::default()
    };
    ObjectPart::new(Kind::RoleBinding, name, "etcd-role-binding", json!(binding))
}
