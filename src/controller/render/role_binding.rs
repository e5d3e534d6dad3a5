//! Renders the `RoleBinding` that grants the members their Role.

use std::collections::BTreeSet;

use serde_json::json;

use crate::controller::render::platform::account;
use crate::controller::render::{Kind, Part, Render, role_name};

pub(super) fn part(render: Render<'_>) -> Part {
    let name = role_name(&render.etcd.name);
    let former = render.target.former_accounts.iter().map(String::as_str);
    let accounts: BTreeSet<&str> = former.chain([account(render)]).collect();
    let subject = |name| json!({"kind": "ServiceAccount", "name": name, "namespace": render.etcd.namespace});
    let content = json!({
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
        "subjects": accounts.into_iter().map(subject).collect::<Vec<_>>(),
    });
    Part::new(Kind::RoleBinding, name, "etcd-role-binding", content)
}
