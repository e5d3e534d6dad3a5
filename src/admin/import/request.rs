//! The Etcd that a person wants, and the names that the source's members get in the spec.

use serde_json::Value;

use super::survey::Survey;
use crate::etcd::MemberNames;
use crate::etcd::raw::at;
use crate::etcd::source_names::{alias, needs_alias};

/// What a person has asked for, and what was seen on the way to the cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct ImportRequest {
    pub(crate) name: String,
    pub(crate) namespace: Option<String>,
    pub(crate) replicas: u32,
    pub(crate) image: Option<String>,
    /// A merge patch of the manifest.
    pub(crate) patch: Option<Value>,
    pub(crate) endpoints: Vec<String>,
    /// Whether peers have etcd's automatic TLS. `None` if no peer could be reached.
    pub(crate) peer_auto_tls: Option<bool>,
    pub(crate) client_auto_tls: bool,
}

/// Returns the name of each member in the spec: the real name, if the rules accept that name, and
/// otherwise an alias.
pub(super) fn names_in_spec(survey: &Survey, request: &ImportRequest) -> Vec<String> {
    let prefix =
        request.patch.as_ref().and_then(|patch| at(patch, "spec.memberNamePrefix").as_str());
    let own = MemberNames { prefix, name: &request.name };

    let mut names: Vec<String> = Vec::new();
    for member in &survey.members {
        if !needs_alias(&member.name) {
            names.push(member.name.clone());
            continue;
        }

        let taken = || survey.members.iter().map(|other| &other.name).chain(&names);
        let name = alias(&member.name, member.id, |label: &str| {
            taken().any(|name| name == label) || own.ordinal(label).is_some()
        });
        names.push(name);
    }

    names
}
