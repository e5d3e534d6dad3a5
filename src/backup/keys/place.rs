//! The forms that the key of an object can have.
//!
//! | API server | key |
//! |---|---|
//! | kube-apiserver, and aggregated ones | `PREFIX/[GROUP/]RESOURCE/[NAMESPACE/]NAME` |
//! | kcp | `PREFIX/GROUP/RESOURCE/[IDENTITY/]WORKSPACE/[NAMESPACE/]NAME` |
//!
//! kcp is an API server with many workspaces. Its IDENTITY is the hash of the `APIExport` that
//! provides the resource, or the word `customresources`.
//!
//! A prefix has any number of segments, and each segment can be any word. So a key is read from the
//! end, with the help of the key's value ([`locate`]), or else from a known prefix ([`Reading`]).

use std::fmt;

use super::built_in::{BUILT_IN, BuiltIn, is_resource_of};
use super::names::LOGICAL_CLUSTERS;

/// kcp's name for the API group without a name.
const CORE: &str = "core";
/// What kcp writes in place of an `APIExport`'s identity, for the objects of a CRD.
const UNBOUND: &str = "customresources";

/// The objects that can refer to each other: the objects of one Kubernetes cluster, or of one
/// workspace of kcp.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ControlPlane {
    /// The API server's `--etcd-prefix`, without a slash at its end.
    pub(super) prefix: String,
    /// The name of kcp's logical cluster.
    pub(super) workspace: Option<String>,
}

impl fmt::Display for ControlPlane {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(if self.prefix.is_empty() { "/" } else { &self.prefix })?;
        self.workspace.iter().try_for_each(|workspace| write!(formatter, "@{workspace}"))
    }
}

impl ControlPlane {
    pub(super) fn new(prefix: &str, workspace: Option<&str>) -> Self {
        Self { prefix: prefix.to_owned(), workspace: workspace.map(str::to_owned) }
    }

    /// Whether a word names this control plane, as `PREFIX` or `PREFIX@WORKSPACE`. `PREFIX` alone
    /// names all of kcp's workspaces. As for the API server, the outer slashes are optional.
    pub(crate) fn is_called(&self, word: &str) -> bool {
        let in_workspace = self
            .workspace
            .as_ref()
            .and_then(|workspace| word.strip_suffix(workspace)?.strip_suffix('@'));
        in_workspace.unwrap_or(word).trim_matches('/') == self.prefix.trim_matches('/')
    }

    /// Returns the key of a built-in object, by `NAME` or `NAMESPACE/NAME`.
    pub(super) fn key_of(&self, resource: &str, name: &str) -> Vec<u8> {
        let prefix = &self.prefix;
        let key = match (&self.workspace, BuiltIn::of_resource(resource)) {
            (None, _) => format!("{prefix}/{resource}/{name}"),
            (Some(workspace), Some(row)) => {
                // kcp uses the real plural where kube-apiserver has an old name, such as `minions`.
                let mut names = row.names.iter().copied().chain(resource.rsplit('/'));
                let plural = names.find(|name| is_resource_of(name, row.kind)).unwrap_or(resource);
                format!("{prefix}/{}/{plural}/{workspace}/{name}", group_in_kcp(row.group))
            }
            (Some(workspace), None) => format!("{prefix}/{resource}/{UNBOUND}/{workspace}/{name}"),
        };
        key.into_bytes()
    }

    /// Returns the key of the object without which kcp doesn't serve a workspace.
    pub(super) fn logical_cluster(&self) -> Option<Vec<u8>> {
        self.workspace.as_ref().map(|_| self.key_of(LOGICAL_CLUSTERS, "cluster"))
    }
}

fn group_in_kcp(group: &str) -> &str {
    if group.is_empty() { CORE } else { group }
}

fn is_identity(segment: &str) -> bool {
    segment == UNBOUND
        || (segment.len() == 64 && segment.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Strips trailing segments from a path. Returns `None` if the path has another end.
fn without_end<'k>(path: &'k str, segments: &str) -> Option<&'k str> {
    path.strip_suffix(segments)?.strip_suffix('/')
}

/// Strips `[NAMESPACE/]NAME` from a key. Returns `None` if the key has another end.
pub(super) fn strip_object_name<'k>(key: &'k str, namespace: &str, name: &str) -> Option<&'k str> {
    let rest = without_end(key, name)?;
    if namespace.is_empty() { Some(rest) } else { without_end(rest, namespace) }
}

/// Names a resource as kube-apiserver's keys do: with the group, unless the resource is built in.
fn name_resource(group: &str, plural: &str) -> String {
    if group.ends_with(".k8s.io") { plural.to_owned() } else { name_custom(group, plural) }
}

/// Names a resource that is known not to be built in, even if its group ends in `.k8s.io`.
pub(super) fn name_custom(group: &str, plural: &str) -> String {
    if group.contains('.') { format!("{group}/{plural}") } else { plural.to_owned() }
}

/// Returns the control plane and the resource of a directory that holds objects of a kind. The
/// directory is a key without `[NAMESPACE/]NAME`. Returns `None` if it fits neither form.
pub(super) fn locate(directory: &str, group: &str, kind: &str) -> Option<(ControlPlane, String)> {
    let built_in = BuiltIn::of_kind(group, kind);
    let (parent, last) = directory.rsplit_once('/')?;

    // kube-apiserver's form: `PREFIX/[GROUP/]RESOURCE`.
    let before_group = if group.contains('.') { without_end(parent, group) } else { None };
    let plain = match (built_in, before_group) {
        (Some(row), _) => {
            without_end(directory, row.resource).map(|prefix| (prefix, row.resource.to_owned()))
        }
        (None, Some(prefix)) => Some((prefix, name_custom(group, last))),
        (None, None) => is_resource_of(last, kind).then(|| (parent, name_resource(group, last))),
    };

    if let Some((prefix, resource)) = plain {
        return Some((ControlPlane::new(prefix, None), resource));
    }

    // kcp's form: `PREFIX/GROUP/RESOURCE/[IDENTITY/]WORKSPACE`, so `last` is the workspace.
    let with_identity = parent.rsplit_once('/').filter(|(_, segment)| is_identity(segment));
    let (rest, plural) = with_identity.map_or(parent, |(rest, _)| rest).rsplit_once('/')?;
    let resource = match built_in {
        Some(row) => is_resource_of(plural, kind).then_some(row.resource)?.to_owned(),
        None if with_identity.is_some() => name_custom(group, plural),
        None => name_resource(group, plural),
    };
    Some((ControlPlane::new(without_end(rest, group_in_kcp(group))?, Some(last)), resource))
}

/// The parts of a key, for one choice of the prefix.
#[derive(Debug)]
pub(super) struct Reading<'k> {
    pub(super) prefix: &'k str,
    pub(super) workspace: Option<&'k str>,
    pub(super) resource: String,
    pub(super) built_in: Option<&'static BuiltIn>,
    pub(super) namespace: &'k str,
}

impl<'k> Reading<'k> {
    /// Returns each way to read a key, the shortest prefix first. `allows` gets a prefix, and
    /// whether the prefix would be kcp's.
    pub(super) fn all(
        key: &'k str,
        allows: impl Fn(&str, bool) -> bool,
    ) -> impl Iterator<Item = Self> {
        let splits =
            key.match_indices('/').filter_map(|(at, _)| Some((key.get(..at)?, key.get(at + 1..)?)));
        splits
            .flat_map(|split| [(split, false), (split, true)])
            .filter(move |((prefix, _), is_kcp)| allows(prefix, *is_kcp))
            .filter_map(|((prefix, rest), is_kcp)| Self::parse(prefix, rest, is_kcp))
    }

    fn parse(prefix: &'k str, rest: &'k str, is_kcp: bool) -> Option<Self> {
        let segments: Vec<&str> = rest.split('/').collect();
        let (workspace, resource, rest) = match (is_kcp, segments.as_slice()) {
            (true, [group, plural, identity, workspace, rest @ ..]) if is_identity(identity) => {
                (Some(*workspace), resource_in_kcp(group, plural, name_custom), rest)
            }
            (true, [group, plural, workspace, rest @ ..]) => {
                (Some(*workspace), resource_in_kcp(group, plural, name_resource), rest)
            }
            // The resource has two segments: `GROUP/PLURAL`, `services/specs`, or one of
            // OpenShift's tokens below `oauth`.
            (false, [first, second, rest @ ..])
                if first.contains('.') || ["services", "oauth"].contains(first) =>
            {
                (None, format!("{first}/{second}"), rest)
            }
            (false, [resource, rest @ ..]) => (None, (*resource).to_owned(), rest),
            _ => return None,
        };

        let namespace = match rest {
            [_] => "",
            [namespace, _] => namespace,
            _ => return None,
        };
        let built_in = BuiltIn::of_resource(&resource);
        let has_its_scope = built_in.is_none_or(|row| row.is_namespaced != namespace.is_empty());

        // In kcp, a built-in resource follows its own group.
        let has_its_group = !is_kcp
            || built_in.is_none_or(|row| segments.first() == Some(&group_in_kcp(row.group)));
        (has_its_scope && has_its_group).then_some(Self {
            prefix,
            workspace,
            resource,
            built_in,
            namespace,
        })
    }
}

/// Returns kube-apiserver's name for a resource in a key of kcp. `name_other` names a resource that
/// isn't in [`BUILT_IN`].
fn resource_in_kcp(group: &str, plural: &str, name_other: fn(&str, &str) -> String) -> String {
    let built_in = BUILT_IN
        .iter()
        .find(|row| group_in_kcp(row.group) == group && is_resource_of(plural, row.kind));
    built_in.map_or_else(|| name_other(group, plural), |row| row.resource.to_owned())
}
