//! Plans the requests that give a cluster the wanted users.
//!
//! The wanted users are root, one user for applications, and those that the spec *declares*. A
//! declared user has the role `etcd-warden:USER:ETCD:HASH`. `ETCD` shows which Etcd has declared
//! the user, even in a restored cluster. `HASH` covers the permitted key prefixes, so a change of
//! them creates a new role.
//!
//! A role gets its permissions only once, at creation, so a permission that a person revokes stays
//! revoked. etcd has no transactions for users. So while a role is set up, an empty *marker* role
//! exists whose name ends with `:filling` or `:granting`, and the next run resumes from there.

use std::collections::BTreeMap;

use serde_json::json;

use crate::base::member::PasswordRef;
use crate::base::member::security::{APPLICATION, ROOT};
use crate::base::member::users::{DeclaredUser, Users};
use crate::base::pb::etcdserverpb::PermissionType;
use crate::base::text::sha256;

const ROLE_PREFIX: &str = "etcd-warden:";

/// The names of the users and roles that a cluster has.
pub(crate) struct ExistingNames {
    pub(crate) users: Vec<String>,
    /// Sorted by name, as etcd lists them. A role thus precedes its marker, and `removals` never
    /// leaves a half-filled role without the marker.
    pub(crate) roles: Vec<String>,
}

#[derive(Debug)]
pub(super) enum UserChange<'a> {
    AddRole(String),
    Permit { role: String, prefix: &'a str, kind: PermissionType },
    PutUser(&'a str, &'a PasswordRef),
    Grant { user: &'a str, role: String },
    DeleteUser(&'a str),
    DeleteRole(String),
}

/// A wanted user, with its role.
struct Account<'a> {
    name: &'a str,
    password: &'a PasswordRef,
    role: String,
    prefixes: BTreeMap<&'a str, PermissionType>,
}

impl<'a> Account<'a> {
    fn application(password: &'a PasswordRef) -> Self {
        let prefixes = BTreeMap::from([("", PermissionType::Readwrite)]);
        Self { name: APPLICATION, password, role: APPLICATION.to_owned(), prefixes }
    }

    fn declared(etcd: &str, user: &'a DeclaredUser) -> Self {
        let mut prefixes = BTreeMap::new();
        for prefix in &user.read {
            prefixes.insert(prefix.as_str(), PermissionType::Read);
        }
        for prefix in &user.read_write {
            prefixes.insert(prefix.as_str(), PermissionType::Readwrite);
        }

        let listed: Vec<_> =
            prefixes.iter().map(|(prefix, kind)| (prefix, kind.as_str_name())).collect();
        let hash = sha256(json!(listed).to_string().as_bytes());
        let role = format!("{ROLE_PREFIX}{}:{etcd}:{hash:.12}", user.name);
        Self { name: &user.name, password: &user.password, role, prefixes }
    }

    /// Returns the name of the empty role that marks this stage as unfinished.
    fn marker(&self, etcd: &str, stage: RoleStage) -> String {
        let suffix = match stage {
            RoleStage::Filling => "filling",
            RoleStage::Granting => "granting",
        };
        if self.name == APPLICATION {
            format!("{ROLE_PREFIX}{APPLICATION}:{etcd}:{suffix}")
        } else {
            format!("{}:{suffix}", self.role)
        }
    }
}

/// What remains to be done for the role of an account.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RoleStage {
    /// Create the role, add the permissions, and grant the role.
    Filling,
    /// Only grant the role.
    Granting,
}

/// The user and the Etcd that a role was created for.
struct RoleOwner<'a> {
    user: &'a str,
    etcd: &'a str,
}

fn parse_role_owner(role: &str) -> Option<RoleOwner<'_>> {
    let mut parts = role.strip_prefix(ROLE_PREFIX)?.split(':');
    let user = parts.next()?;
    let etcd = parts.next()?;
    Some(RoleOwner { user, etcd })
}

/// Whether this Etcd has created a role for a user that the spec no longer declares.
fn is_dropped(role: &str, etcd: &str, wanted: &Users) -> bool {
    let Some(owner) = parse_role_owner(role) else { return false };
    owner.etcd == etcd && wanted.passwords().all(|(name, _)| name != owner.user)
}

impl ExistingNames {
    pub(crate) fn has_user(&self, name: &str) -> bool {
        self.users.iter().any(|user| user == name)
    }

    fn roles_for(&self, user: &str) -> impl Iterator<Item = &String> {
        self.roles
            .iter()
            .filter(move |role| parse_role_owner(role).is_some_and(|owner| owner.user == user))
    }

    /// Whether a person has created this user. Such a user stays unchanged, even if the spec
    /// declares the name.
    pub(crate) fn is_foreign(&self, user: &str) -> bool {
        self.has_user(user) && self.roles_for(user).next().is_none()
    }

    /// Plans the deletion of the users that this Etcd has declared, and declares no longer.
    pub(super) fn removals<'a>(&'a self, etcd: &str, wanted: &Users) -> Vec<UserChange<'a>> {
        let mut steps = Vec::new();
        for user in &self.users {
            if self.roles_for(user).any(|role| is_dropped(role, etcd, wanted)) {
                steps.push(UserChange::DeleteUser(user));
            }
        }

        for role in &self.roles {
            if is_dropped(role, etcd, wanted) {
                steps.push(UserChange::DeleteRole(role.clone()));
            }
        }
        steps
    }

    /// Plans the wanted users.
    pub(super) fn additions<'a>(&self, etcd: &str, wanted: &'a Users) -> Vec<UserChange<'a>> {
        let mut steps = vec![
            UserChange::AddRole(ROOT.to_owned()),
            UserChange::PutUser(ROOT, &wanted.root),
            UserChange::Grant { user: ROOT, role: ROOT.to_owned() },
        ];
        steps.extend(self.plan_account(etcd, &Account::application(&wanted.application)));

        for user in &wanted.declared {
            if !self.is_foreign(&user.name) {
                steps.extend(self.plan_account(etcd, &Account::declared(etcd, user)));
            }
        }
        steps
    }

    /// Returns what the role of an account still needs, or `None` if the role stays unchanged.
    fn pending_stage(&self, etcd: &str, account: &Account<'_>) -> Option<RoleStage> {
        let was_interrupted = |stage| self.roles.contains(&account.marker(etcd, stage));
        if was_interrupted(RoleStage::Filling) {
            return Some(RoleStage::Filling);
        }
        if !self.roles.contains(&account.role) {
            // If the user for applications exists without its role, a person has deleted the role,
            // perhaps for a narrower one. Don't grant access to all keys again.
            let was_role_deleted = account.name == APPLICATION && self.has_user(account.name);
            return if was_role_deleted { None } else { Some(RoleStage::Filling) };
        }
        if was_interrupted(RoleStage::Granting) || !self.has_user(account.name) {
            return Some(RoleStage::Granting);
        }

        None
    }

    /// Plans one user and its role. The marker is created first, and deleted last.
    fn plan_account<'a>(&self, etcd: &str, account: &Account<'a>) -> Vec<UserChange<'a>> {
        let role = &account.role;
        let stage = self.pending_stage(etcd, account);
        let marker = stage.map(|stage| account.marker(etcd, stage));
        let mut steps = Vec::new();
        if let Some(marker) = &marker {
            steps.push(UserChange::AddRole(marker.clone()));
        }

        if stage == Some(RoleStage::Filling) {
            steps.push(UserChange::AddRole(role.clone()));
            for (&prefix, &kind) in &account.prefixes {
                steps.push(UserChange::Permit { role: role.clone(), prefix, kind });
            }
        }

        steps.push(UserChange::PutUser(account.name, account.password));
        if stage.is_some() {
            steps.push(UserChange::Grant { user: account.name, role: role.clone() });
        }

        // Delete the user's roles for earlier prefixes, and outdated markers.
        for other in self.roles_for(account.name) {
            if other != role && Some(other) != marker.as_ref() {
                steps.push(UserChange::DeleteRole(other.clone()));
            }
        }

        if let Some(marker) = marker {
            steps.push(UserChange::DeleteRole(marker));
        }
        steps
    }
}

/// Detects that a declared user has lost read access while one etcd process runs. etcd checks
/// permissions only when a watch is created, so such a user's open watches still get the keys.
#[derive(Debug, Default)]
pub(crate) struct KnownRoles {
    /// The roles that were seen, each with the declaration that it was created for, if known.
    roles: BTreeMap<String, Option<DeclaredUser>>,
    /// Whether a role was deleted, and its user may no longer read all that the role allowed.
    pub(crate) is_access_lost: bool,
}

impl KnownRoles {
    /// Remembers the present roles, and checks each role that has disappeared since the last call.
    pub(crate) fn update(&mut self, present: &ExistingNames, wanted: &Users) {
        let find = |name: &str| wanted.declared.iter().find(|user| user.name == name);
        for role in &present.roles {
            let is_marker = role.ends_with(":filling") || role.ends_with(":granting");
            if !is_marker && let Some(owner) = parse_role_owner(role) {
                let is_its_role =
                    |user: &&DeclaredUser| Account::declared(owner.etcd, user).role == *role;
                let known = self.roles.entry(role.clone()).or_default();
                *known = known.take().or_else(|| find(owner.user).filter(is_its_role).cloned());
            }
        }

        for (_, before) in self.roles.extract_if(.., |role, _| !present.roles.contains(role)) {
            let is_kept = before.is_some_and(|before| {
                find(&before.name).is_some_and(|now| reads_all_of(now, &before))
            });
            self.is_access_lost |= !is_kept;
        }
    }
}

/// Whether `user` may read every key that `other` may read.
fn reads_all_of(user: &DeclaredUser, other: &DeclaredUser) -> bool {
    let mut needed = other.read.iter().chain(&other.read_write);
    needed.all(|prefix| user.read.iter().chain(&user.read_write).any(|own| prefix.starts_with(own)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// etcd's users with their roles, and its roles with their prefixes.
    #[derive(Clone, Debug, Default, PartialEq)]
    struct Store {
        users: BTreeMap<String, BTreeSet<String>>,
        roles: BTreeMap<String, BTreeSet<String>>,
    }

    const ALL: usize = 40;

    impl Store {
        /// Takes the first steps towards users with these prefixes.
        fn synced(mut self, etcd: &str, declared: &[(&str, &str)], steps: usize) -> Self {
            let password = || PasswordRef::new("secret", "key");
            let declared = declared.iter().map(|(name, prefixes)| DeclaredUser {
                name: (*name).to_owned(),
                password: password(),
                read: Vec::new(),
                read_write: prefixes.split(' ').map(str::to_owned).collect(),
            });

            let wanted = Users {
                revision: String::new(),
                root: password(),
                application: password(),
                declared: declared.collect(),
            };

            let present = ExistingNames {
                users: self.users.keys().cloned().collect(),
                roles: self.roles.keys().cloned().collect(),
            };

            for step in present
                .removals(etcd, &wanted)
                .into_iter()
                .chain(present.additions(etcd, &wanted))
                .take(steps)
            {
                match step {
                    UserChange::AddRole(role) => _ = self.roles.entry(role).or_default(),
                    UserChange::Permit { role, prefix, .. } => {
                        _ = self.roles.get_mut(&role).unwrap().insert(prefix.to_owned());
                    }
                    UserChange::PutUser(user, _) => {
                        _ = self.users.entry(user.to_owned()).or_default();
                    }
                    UserChange::Grant { user, role } => {
                        _ = self.users.get_mut(user).unwrap().insert(role);
                    }
                    UserChange::DeleteUser(user) => _ = self.users.remove(user).unwrap(),
                    UserChange::DeleteRole(role) => self.delete_role(&role),
                }
            }

            self
        }

        fn delete_role(&mut self, role: &str) {
            self.roles.remove(role).unwrap();
            self.users.values_mut().for_each(|roles| _ = roles.remove(role));
        }

        fn access(&self, user: &str) -> Vec<&str> {
            self.users[user].iter().flat_map(|role| &self.roles[role]).map(String::as_str).collect()
        }
    }

    #[test]
    fn two_interruptions_and_changes_of_mind_leave_no_trace() {
        let specs: [&[_]; 3] = [&[], &[("a", "/a /b")], &[("a", "/a /c"), ("b", "/b")]];
        let interrupted = |store: &Store| -> Vec<Store> {
            let mut all: Vec<_> = specs
                .iter()
                .flat_map(|spec| (0..ALL).map(|steps| store.clone().synced("main", spec, steps)))
                .collect();
            all.dedup();
            all
        };

        let clean = specs.map(|spec| Store::default().synced("main", spec, ALL));
        assert_eq!(
            [clean[2].access("a"), clean[2].access(APPLICATION)],
            [vec!["/a", "/c"], vec![""]]
        );
        for store in interrupted(&Store::default()).iter().flat_map(interrupted) {
            assert_eq!(
                specs.map(|spec| store.clone().synced("main", spec, ALL)),
                clean,
                "{store:?}"
            );
        }
    }

    #[test]
    fn user_keeps_a_prefix_while_its_others_change() {
        let store = Store::default().synced("main", &[("a", "/a /b")], ALL);
        for steps in 0..ALL {
            assert!(
                store.clone().synced("main", &[("a", "/a /c")], steps).access("a").contains(&"/a")
            );
        }
    }

    #[test]
    fn what_a_person_has_taken_away_stays_away() {
        let edits: [fn(&mut Store, &str, &str); 4] = [
            |store, _, role| store.roles.get_mut(role).unwrap().clear(),
            |store, user, _| store.users.get_mut(user).unwrap().clear(),
            |store, _, role| store.delete_role(role),
            |store, user, role| {
                store.roles.get_mut(role).unwrap().clear();
                store.users.remove(user);
            },
        ];
        for (edit, user) in edits.iter().flat_map(|edit| [(edit, APPLICATION), (edit, "a")]) {
            let mut store = Store::default().synced("main", &[("a", "/a")], ALL);
            let role = store.users[user].first().unwrap().clone();
            edit(&mut store, user, &role);
            assert_eq!(store.synced("main", &[("a", "/a")], ALL).access(user), [""; 0]);
        }
    }

    #[test]
    fn users_of_people_and_of_another_etcd_stay() {
        let mut store = Store::default().synced("former", &[("a", "/a")], ALL);
        store.users.insert("b".to_owned(), BTreeSet::new());
        assert_eq!(
            store.clone().synced("main", &[("b", "/b")], ALL).synced("main", &[], ALL),
            store
        );
        let adopted = store.synced("main", &[("a", "/a")], ALL);
        assert!(!adopted.synced("main", &[], ALL).users.contains_key("a"));
    }

    #[test]
    fn watches_are_stale_only_if_a_user_reads_less() {
        let state = |etcd: &str, prefixes: &[&str]| {
            let password = PasswordRef::new("secret", "key");
            let read = prefixes.iter().map(|prefix| (*prefix).to_owned()).collect();
            let user = DeclaredUser {
                name: "a".to_owned(),
                password: password.clone(),
                read,
                read_write: vec![],
            };
            let declared = Vec::from_iter((!prefixes.is_empty()).then_some(user));
            let roles = declared.iter().map(|user| Account::declared(etcd, user).role).collect();
            let wanted = Users {
                revision: String::new(),
                root: password.clone(),
                application: password,
                declared,
            };
            (ExistingNames { users: Vec::new(), roles }, wanted)
        };

        for (etcd, prefixes, is_lost) in [
            ("main", &["/a/", "/b/"][..], false),
            ("main", &["/"], false),
            ("moved", &["/a/"], false),
            ("main", &["/a/1/"], true),
            ("main", &[], true),
        ] {
            let (before, declared) = state("main", &["/a/"]);
            let (after, wanted) = state(etcd, prefixes);
            let mut known = KnownRoles::default();
            known.update(&before, &declared);
            known.update(&before, &wanted);
            assert!(!known.is_access_lost, "a restart before the change would end no access");

            known.update(&after, &wanted);
            assert_eq!(known.is_access_lost, is_lost, "{etcd} {prefixes:?}");
        }
    }
}
