//! CEL rules about changes. Most of these rules are at the root, because the state of a join is in
//! the status. No rule here can fail if neither spec nor status changes.
//!
//! Each expression is true for a change that is allowed, and mostly lists the allowed cases with
//! `||`. The path `""` is the root. In a loop, `m` is an entry of the new object, and `o` of the
//! stored one. The "existing cluster" is the source, in `bootstrapWithExistingCluster`.

use super::fragments::{
    ADVERTISED, BOOTSTRAP, all_of, any_of, has, has_tls, matches, not_joining, same_optional_urls,
    takes_members_out, urls_within,
};
use super::{Validation, literal};
use crate::etcd::desired::Port;
use crate::etcd::{BEFORE_JOINED, CLIENT_PORT, PEER_PORT};

const IMAGE: &str = "spec.etcd.image";
const CLUSTER_VERSION: &str = "status.clusterVersion";
const REPLICAS: &str = "spec.replicas";
const RECREATE_FIX: &str = "If the join needs the new value, delete the Etcd and create it again";

pub(super) fn validations() -> Vec<Validation> {
    let mut all =
        vec![bootstrap_create_only(), bootstrap_no_removal(), frozen_members(), frozen_endpoints()];
    all.push(bootstrap_replicas_frozen());
    all.extend(bootstrap_settings_frozen());
    all.extend([replicas_no_shrink(), replicas_wake(), image_minor_jump()]);
    all.extend(immutable());
    all
}

/// Checks that no source is added to an existing Etcd. The rule is at the root, because the API
/// server doesn't evaluate rules below `spec.etcd` if the stored object lacks that block.
fn bootstrap_create_only() -> Validation {
    Validation::change(
        "bootstrap-create-only",
        "",
        format!("{} || !{}", has("oldSelf", BOOTSTRAP), has("self", BOOTSTRAP)),
        literal(
            "an existing cluster can be named only when the Etcd is created. Remove the field, or \
             create another Etcd with it",
        ),
    )
    .with_field_path(".spec.etcd.bootstrapWithExistingCluster")
}

/// Returns the condition that the existing cluster of an object has members or client endpoints.
fn has_entries(object: &str) -> String {
    format!(
        "({} || {})",
        has_entries_in(object, "members"),
        has_entries_in(object, "clientEndpoints")
    )
}

fn has_entries_in(object: &str, list: &str) -> String {
    let path = format!("{BOOTSTRAP}.{list}");
    format!("{} && size({object}.{path}) > 0", has(object, &path))
}

fn bootstrap_no_removal() -> Validation {
    Validation::change(
        "bootstrap-no-removal",
        "",
        format!(
            "{} || {} && ({} || !{})",
            not_joining(),
            has("self", BOOTSTRAP),
            has_entries("self"),
            has_entries("oldSelf")
        ),
        literal(&format!(
            "can't be removed or emptied {BEFORE_JOINED}: members may already be learners of the \
             existing cluster. Put the field back, or delete the Etcd"
        )),
    )
    .with_field_path(".spec.etcd.bootstrapWithExistingCluster")
}

/// Checks that a list of the source is neither added, removed nor changed during a join. `same` is
/// the condition that the old and the new list are equal. [`bootstrap_no_removal`] reports a source
/// that is removed or emptied.
fn frozen_list(list: &str, same: &str) -> Validation {
    let path = format!("{BOOTSTRAP}.{list}");
    Validation::change(
        "bootstrap-frozen",
        "",
        format!(
            "{} || !{} || {} == {} && (!{} || {same})",
            not_joining(),
            has_entries("self"),
            has("self", &path),
            has("oldSelf", &path),
            has("self", &path),
        ),
        literal(&format!(
            "{list} can't be changed {BEFORE_JOINED}. Restore the stored value, and edit it after \
             the join, or delete the Etcd and create it again"
        )),
    )
}

/// Compares the members in order, and their URLs in any order.
fn frozen_members() -> Validation {
    let old = format!("oldSelf.{BOOTSTRAP}.members");
    let new = format!("self.{BOOTSTRAP}.members");
    let [name, old_name] =
        ["m", "o"].map(|member| format!("(has({member}.name) ? {member}.name : '')"));
    let same_names = format!("{old}.map(m, {name}) == {new}.map(m, {name})");
    let is_stored =
        format!("{old}.exists(o, {old_name} == {name} && {})", same_optional_urls("peerUrls"));
    frozen_list(
        "members",
        &format!("{same_names} && ({new} == {old} || {new}.all(m, {is_stored}))"),
    )
    .with_field_path(".spec.etcd.bootstrapWithExistingCluster.members")
}

fn frozen_endpoints() -> Validation {
    let old = format!("oldSelf.{BOOTSTRAP}.clientEndpoints");
    let new = format!("self.{BOOTSTRAP}.clientEndpoints");
    frozen_list(
        "clientEndpoints",
        &format!("({} && {})", urls_within(&old, &new), urls_within(&new, &old)),
    )
    .with_field_path(".spec.etcd.bootstrapWithExistingCluster.clientEndpoints")
}

fn bootstrap_replicas_frozen() -> Validation {
    Validation::change(
        "bootstrap-replicas-frozen",
        "",
        any_of(&[
            &not_joining(),
            &format!("!{}", has("oldSelf", REPLICAS)),
            "oldSelf.spec.replicas == 0",
            &format!("{} && self.spec.replicas == oldSelf.spec.replicas", has("self", REPLICAS)),
        ]),
        literal(&format!(
            "can't change {BEFORE_JOINED}: each new member changes the quorum of the existing \
             cluster. Write the stored number, and scale after the join. {RECREATE_FIX}"
        )),
    )
    .with_field_path(".spec.replicas")
}

/// Compares effective values: writing down a default isn't a change.
fn bootstrap_settings_frozen() -> Vec<Validation> {
    [
        (".spec.etcd.serverPort", "the port can't change", same_port("serverPort", PEER_PORT)),
        (".spec.etcd.clientPort", "the port can't change", same_port("clientPort", CLIENT_PORT)),
        (".spec.etcd.peerUrlTls", "TLS can't be switched on or off", same_tls_use(Port::Peers)),
        (".spec.etcd.clientUrlTls", "TLS can't be switched on or off", same_tls_use(Port::Clients)),
        (".spec.etcd.additionalAdvertisePeerURLs", "the URLs can't change", same_advertised()),
        (
            ".spec.etcd.additionalAdvertisedURLs.peerURLs",
            "the URLs can't change",
            same_value("spec.etcd.additionalAdvertisedURLs.peerURLs"),
        ),
    ]
    .into_iter()
    .map(|(field, what, same)| {
        let message = format!(
            "{what} {BEFORE_JOINED}: the existing cluster may already know members by these \
             addresses. Restore the stored value, and change it after the join. {RECREATE_FIX}"
        );
        let expression = format!("{} || !{} || ({same})", not_joining(), has("self", "spec.etcd"));
        Validation::change("bootstrap-settings-frozen", "", expression, literal(&message))
            .with_field_path(field)
    })
    .collect()
}

/// Returns the condition that a port is unchanged. An absent port counts as `default`.
fn same_port(name: &str, default: u16) -> String {
    let port_of = |object: &str| {
        format!("(has({object}.spec.etcd.{name}) ? {object}.spec.etcd.{name} : {default})")
    };
    format!("{} == {}", port_of("self"), port_of("oldSelf"))
}

/// Returns the condition that the TLS of a port is neither switched on nor off.
fn same_tls_use(port: Port) -> String {
    format!("{} == {}", has_tls("self.spec", port), has_tls("oldSelf.spec", port))
}

/// Returns the condition that a field is neither added, removed nor changed.
fn same_value(path: &str) -> String {
    let new = has("self", path);
    let old = has("oldSelf", path);
    format!("{new} == {old} && (!{new} || self.{path} == oldSelf.{path})")
}

/// Returns the number of entries in `additionalAdvertisePeerURLs` that name a member.
fn count_named_entries(object: &str) -> String {
    format!(
        "({} ? {object}.{ADVERTISED}.filter(m, has(m.memberName)).size() : 0)",
        has(object, ADVERTISED)
    )
}

/// Returns the condition that the advertised URLs are unchanged. The order of the entries makes no
/// difference. An absent list equals an empty list, and entries without a name are ignored.
fn same_advertised() -> String {
    let same =
        all_of(&["has(o.memberName) && o.memberName == m.memberName", &same_optional_urls("urls")]);
    let found = format!("oldSelf.{ADVERTISED}.exists(o, {same})");
    format!(
        "{} == {} && (!{} || !{} || self.{ADVERTISED}.all(m, !has(m.memberName) || {found}))",
        count_named_entries("self"),
        count_named_entries("oldSelf"),
        has("self", ADVERTISED),
        has("oldSelf", ADVERTISED)
    )
}

/// Checks that `spec.replicas` shrinks only to 0, unless the controller removes members. The last
/// case leaves a running Etcd that is still joining to `bootstrap-replicas-frozen`.
fn replicas_no_shrink() -> Validation {
    // `replicas-range` rejects a negative number.
    let keeps_members = "self.spec.replicas <= 0 || self.spec.replicas >= oldSelf.spec.replicas";
    Validation::change(
        "replicas-no-shrink",
        "",
        any_of(&[
            &format!("!{}", has("oldSelf", REPLICAS)),
            &format!("{} && ({keeps_members} || {})", has("self", REPLICAS), takes_members_out()),
            &format!("oldSelf.spec.replicas != 0 && !({})", not_joining()),
        ]),
        literal(
            "can't shrink: no controller here removes members from a cluster, so the stopped ones \
             would still count as voters, and the cluster could lose its quorum. Write the stored \
             number or more, or 0 to hibernate the cluster",
        ),
    )
    .with_field_path(".spec.replicas")
}

/// Checks that a hibernated cluster wakes up with at least as many members as its status lists.
fn replicas_wake() -> Validation {
    Validation::change(
        "replicas-no-shrink",
        "",
        any_of(&[
            &format!("!{} || oldSelf.spec.replicas != 0", has("oldSelf", REPLICAS)),
            &format!("!{} || self.spec.replicas <= 0", has("self", REPLICAS)),
            &format!("!{}", has("oldSelf", "status.members")),
            "self.spec.replicas >= size(oldSelf.status.members)",
        ]),
        literal(
            "can't wake with fewer members than are known (status.members): they may have no \
             quorum. Write their number",
        ),
    )
    .with_field_path(".spec.replicas")
}

/// Returns the CEL expression for the minor version in an image's tag: 6 for `etcd:v3.6.4`.
fn image_minor(object: &str) -> String {
    format!(
        "int({object}.{IMAGE}.find({}).find({}).substring(2))",
        literal(r":v?3\.[0-9]{1,4}[^/:@]*(@[^@]*)?$"),
        literal(r"3\.[0-9]{1,4}")
    )
}

fn image_minor_jump() -> Validation {
    // A tag that is an etcd version: `3.<minor>`, further numbers, a suffix.
    let version_tag = r":v?3\.(0|[1-9][0-9]{0,3})(\.(0|[1-9][0-9]*))*([-+_][^:/@]*)?(@[^@]*)?$";
    let old = image_minor("oldSelf");
    let new = image_minor("self");
    let may_downgrade = format!(
        "has(self.spec.etcd.allowDowngrade) && self.spec.etcd.allowDowngrade && {old} >= 6"
    );
    let version = format!("oldSelf.{CLUSTER_VERSION}");
    let has_no_members =
        format!("!{} || size(oldSelf.status.members) == 0", has("oldSelf", "status.members"));
    // An upgrade that the cluster hasn't completed can be taken back, to `status.clusterVersion` or
    // the minor after it. Once there are members, that works only by one minor, from 3.6 on.
    let undoes_upgrade = all_of(&[
        &has("oldSelf", CLUSTER_VERSION),
        &matches(&version, r"^3\.[0-9]{1,4}$"),
        &format!("({new} - int({version}.substring(2))) in [0, 1] && {new} < {old}"),
        &format!("({has_no_members} || {old} >= 6 && {new} == {old} - 1)"),
    ]);

    Validation::change(
        "image-minor-jump",
        "",
        any_of(&[
            &format!("!{} || !{}", has("self", IMAGE), has("oldSelf", IMAGE)),
            &format!("self.{IMAGE} == oldSelf.{IMAGE}"),
            &format!("!{}", matches(&format!("self.{IMAGE}"), version_tag)),
            &format!("!{}", matches(&format!("oldSelf.{IMAGE}"), version_tag)),
            &format!("({new} - {old}) in ({may_downgrade} ? [-1, 0, 1] : [0, 1])"),
            &undoes_upgrade,
        ]),
        literal(
            "etcd's minor version can stay or rise by one: an older one can't read the data, and \
             skipping one destroys the cluster. Write an image with the stored minor version or \
             the next. To go back by one from 3.6 or newer, set allowDowngrade",
        ),
    )
    .with_field_path(".spec.etcd.image")
}

fn immutable() -> Vec<Validation> {
    const IMMUTABLE: &str = "can't change after the Etcd was created. Restore the stored value, or \
                             remove the field if it had none";

    // An exception is the beginning of the expression, and the end of the message.
    let no_exception = ("", "");
    let unless_replaced = (
        "has(self.replaceVolumes) && self.replaceVolumes || ",
        ". To move the members to new volumes, set replaceVolumes",
    );
    [
        ("member-name-prefix-immutable", "memberNamePrefix", ".memberNamePrefix", no_exception),
        ("storage-class-immutable", "storageClass", ".storageClass", unless_replaced),
        (
            "volume-claim-template-immutable",
            "volumeClaimTemplate",
            ".volumeClaimTemplate",
            no_exception,
        ),
    ]
    .into_iter()
    .map(|(rule, name, field, (unless, advice))| {
        let same = format!("!has(self.{name}) || self.{name} == oldSelf.{name}");
        Validation::change(
            rule,
            "spec",
            format!("{unless}has(self.{name}) == has(oldSelf.{name}) && ({same})"),
            literal(&format!("{IMMUTABLE}{advice}")),
        )
        .with_field_path(field)
    })
    .collect()
}
