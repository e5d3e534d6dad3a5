//! What admission and the controller both need to know about declared users and their tokens.

use serde::Deserialize as _;
use serde_json::Value;

use super::checks::Duration;
use super::json::raw::items_of;
use super::names::is_rfc1123_label;
pub(crate) use super::resource::security::OwnedUser;
use crate::base::text::phrase::{InputFinding, phrase, value};

pub(crate) const USERS: &str = "spec.security.authentication.users";
/// The default lifetime of an auth token. It is short, since etcd can't revoke a single token: a
/// token ends early only if a user is changed.
pub(crate) const TOKEN_SECONDS: u64 = 600;
/// Maximum number of declared users. The controller reads each one's Secret in every
/// reconciliation.
pub(crate) const USERS_MAX: usize = 32;
/// Maximum number of a user's key prefixes. With this limit and the next, all users fit into the
/// members' ConfigMap.
const PREFIXES_MAX: usize = 32;
const PREFIX_BYTES_MAX: usize = 256;

/// Parses the lifetime of tokens. Returns `None` for an unusable lifetime.
pub(crate) fn token_seconds(text: &str) -> Option<u64> {
    Duration::read_with_days(text)?
        .seconds()
        .filter(|seconds| (60..=365 * 86_400).contains(seconds))
}

/// Reads a list of users. An entry that can't be parsed becomes a user without a name.
pub(crate) fn read(list: &Value) -> Vec<OwnedUser> {
    items_of(list).iter().map(|user| OwnedUser::deserialize(user).unwrap_or_default()).collect()
}

/// Whether [`check_users`] finds nothing, which also bounds the list's size. Check this before
/// comparing users with each other, which takes quadratic time.
pub(crate) fn are_valid(users: &[OwnedUser]) -> bool {
    check_users(users).is_empty()
}

/// A value that keeps the users from being created.
pub(crate) struct UserFinding {
    /// The index of the user in the list.
    pub(crate) entry: usize,
    pub(crate) field: String,
    pub(crate) value: String,
    pub(crate) why: InputFinding,
}

impl UserFinding {
    /// Creates a finding about the user at index `entry`. `field` is the path within that entry.
    fn new(entry: usize, field: &str, value: &str, why: InputFinding) -> Self {
        Self { entry, field: format!("{USERS}[{entry}]{field}"), value: value.to_owned(), why }
    }
}

/// Checks the users' names and prefixes. In a list that is too long, the first surplus entry is
/// reported, and later entries are skipped.
pub(crate) fn check_users(users: &[OwnedUser]) -> Vec<UserFinding> {
    let mut findings = Vec::new();
    for (index, user) in users.iter().enumerate().take(USERS_MAX + 1) {
        let name = user.name.as_str();
        if index == USERS_MAX {
            let why = InputFinding::new(
                phrase!("an Etcd can declare {} users", USERS_MAX),
                "remove this entry, and create further ones with etcdctl",
            );
            findings.push(UserFinding::new(index, "", name, why));
        } else if let Some(why) = check_name(name, users.iter().take(index)) {
            findings.push(UserFinding::new(index, ".name", name, why));
        }

        if !(1..=PREFIXES_MAX).contains(&user.prefixes().count()) {
            let example = value("[/orders/]").at(format!("{USERS}[{index}].readWrite"));
            let fix = phrase!(
                "list 1 to {} prefixes in read and readWrite, such as {}",
                PREFIXES_MAX,
                example
            );
            findings.push(UserFinding::new(index, "", name, InputFinding::new("", fix)));
        }

        for (list, prefixes) in [("read", &user.read), ("readWrite", &user.read_write)] {
            for (at, prefix) in prefixes.iter().enumerate().take(PREFIXES_MAX) {
                if let Some(why) = check_prefix(prefix) {
                    findings.push(UserFinding::new(index, &format!(".{list}[{at}]"), prefix, why));
                }
            }
        }
    }

    findings
}

fn check_name<'u>(
    name: &str,
    mut earlier_users: impl Iterator<Item = &'u OwnedUser>,
) -> Option<InputFinding> {
    if !is_rfc1123_label(name) {
        Some(InputFinding::new(
            "is a part of a Secret's name",
            "write 1 to 63 of a-z, 0-9 and -, without - at either end",
        ))
    } else if name == "root" || name.starts_with("etcd-warden") {
        Some(InputFinding::new(
            "root and names that begin with etcd-warden are reserved",
            "write another",
        ))
    } else if earlier_users.any(|earlier| earlier.name == name) {
        Some(InputFinding::new("an earlier entry has this name", "merge the two"))
    } else {
        None
    }
}

fn check_prefix(prefix: &str) -> Option<InputFinding> {
    if prefix.is_empty() {
        let fix = phrase!(
            "write a prefix such as {}, or use the Secret <name>-binding",
            value("/orders/")
        );
        Some(InputFinding::new("would grant all keys", fix))
    } else if prefix.ends_with('*') {
        Some(InputFinding::new(
            "etcd has no wildcards, and a prefix covers all keys that begin with it",
            "remove the *",
        ))
    } else if prefix.len() > PREFIX_BYTES_MAX || prefix.contains(char::is_control) {
        let fix = phrase!(
            "write at most {} bytes, without line breaks and other control characters",
            PREFIX_BYTES_MAX
        );
        Some(InputFinding::new("", fix))
    } else {
        None
    }
}

impl OwnedUser {
    pub(crate) fn prefixes(&self) -> impl Iterator<Item = &String> {
        self.read.iter().chain(&self.read_write)
    }

    /// Returns a permission that this user has and its updated entry `next` lacks: `"read"` or
    /// `"write"`, and the prefix. A lost read permission comes first.
    pub(crate) fn lost_access(&self, next: &Self) -> Option<(&'static str, &str)> {
        let unreadable =
            self.prefixes().find(|prefix| !next.prefixes().any(|kept| prefix.starts_with(kept)));
        if let Some(prefix) = unreadable {
            return Some(("read", prefix));
        }

        let unwritable = self
            .read_write
            .iter()
            .find(|prefix| !next.read_write.iter().any(|kept| prefix.starts_with(kept)))?;
        Some(("write", unwritable))
    }

    /// Returns a prefix that this user may write and `other` may access too. Applications often
    /// read each other's keys on purpose. So read access counts only if it looks accidental: the
    /// reader's prefix is shorter and lacks a final `/`, as `/app` covers `/app2/`.
    pub(crate) fn overlap<'a>(&'a self, other: &'a Self) -> Option<&'a str> {
        self.read_write.iter().find_map(|own| {
            let other_writes = other.read_write.iter().any(|wider| own.starts_with(wider));
            let other_reads_by_accident = other
                .read
                .iter()
                .any(|wider| own.starts_with(wider) && own != wider && !wider.ends_with('/'));
            (other_writes || other_reads_by_accident).then_some(own.as_str())
        })
    }
}
