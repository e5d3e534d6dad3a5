//! Every request of this client, with the cluster version that the request needs.
//!
//! A member accepts whatever its own release knows, and writes the request to the Raft log. An
//! older member that applies an unknown entry panics, and does so again at each start. So the
//! cluster version counts, which is the oldest member's.

use hyper::http::uri::PathAndQuery;

use crate::etcd::Minor;

/// A method of etcd's gRPC API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    Range,
    DeleteRange,
    Txn,
    Compact,
    Watch,
    LeaseGrant,
    MemberList,
    MemberAdd,
    MemberPromote,
    MemberUpdate,
    MemberRemove,
    Status,
    Alarm,
    Defragment,
    HashKv,
    Snapshot,
    MoveLeader,
    Downgrade,
    Authenticate,
    AuthEnable,
    AuthDisable,
    AuthStatus,
    UserList,
    UserGet,
    UserAdd,
    UserChangePassword,
    UserGrantRole,
    UserDelete,
    RoleList,
    RoleAdd,
    RoleGrantPermission,
    RoleDelete,
}

/// The cluster version that a method needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequiredVersion {
    /// Any supported version: 3.4 or later. A join rejects older clusters before changing anything.
    AnyVersion,
    /// This version or a later one. The cluster is asked before each request.
    AtLeast(Minor),
}

impl Method {
    pub(super) const fn path(self) -> PathAndQuery {
        PathAndQuery::from_static(self.declaration().0)
    }

    pub(super) const fn needs(self) -> RequiredVersion {
        self.declaration().1
    }

    const fn declaration(self) -> (&'static str, RequiredVersion) {
        const ANY: RequiredVersion = RequiredVersion::AnyVersion;
        const SINCE_3_5: RequiredVersion = RequiredVersion::AtLeast(Minor::new(3, 5));

        match self {
            Self::Range => ("/etcdserverpb.KV/Range", ANY),
            Self::DeleteRange => ("/etcdserverpb.KV/DeleteRange", ANY),
            Self::Txn => ("/etcdserverpb.KV/Txn", ANY),
            Self::Compact => ("/etcdserverpb.KV/Compact", ANY),
            Self::Watch => ("/etcdserverpb.Watch/Watch", ANY),
            Self::LeaseGrant => ("/etcdserverpb.Lease/LeaseGrant", ANY),
            Self::MemberList => ("/etcdserverpb.Cluster/MemberList", ANY),
            Self::MemberAdd => ("/etcdserverpb.Cluster/MemberAdd", ANY),
            Self::MemberPromote => ("/etcdserverpb.Cluster/MemberPromote", ANY),
            Self::MemberUpdate => ("/etcdserverpb.Cluster/MemberUpdate", ANY),
            Self::MemberRemove => ("/etcdserverpb.Cluster/MemberRemove", ANY),
            Self::Status => ("/etcdserverpb.Maintenance/Status", ANY),
            Self::Alarm => ("/etcdserverpb.Maintenance/Alarm", ANY),
            Self::Defragment => ("/etcdserverpb.Maintenance/Defragment", ANY),
            Self::HashKv => ("/etcdserverpb.Maintenance/HashKV", ANY),
            Self::Snapshot => ("/etcdserverpb.Maintenance/Snapshot", ANY),
            Self::MoveLeader => ("/etcdserverpb.Maintenance/MoveLeader", ANY),
            Self::Authenticate => ("/etcdserverpb.Auth/Authenticate", ANY),
            Self::AuthEnable => ("/etcdserverpb.Auth/AuthEnable", ANY),
            Self::AuthDisable => ("/etcdserverpb.Auth/AuthDisable", ANY),
            Self::UserList => ("/etcdserverpb.Auth/UserList", ANY),
            Self::UserGet => ("/etcdserverpb.Auth/UserGet", ANY),
            Self::UserGrantRole => ("/etcdserverpb.Auth/UserGrantRole", ANY),
            Self::UserDelete => ("/etcdserverpb.Auth/UserDelete", ANY),
            Self::RoleList => ("/etcdserverpb.Auth/RoleList", ANY),
            Self::RoleAdd => ("/etcdserverpb.Auth/RoleAdd", ANY),
            Self::RoleGrantPermission => ("/etcdserverpb.Auth/RoleGrantPermission", ANY),
            Self::RoleDelete => ("/etcdserverpb.Auth/RoleDelete", ANY),
            // A member of 3.4 panics at the entries of these two methods.
            Self::AuthStatus => ("/etcdserverpb.Auth/AuthStatus", SINCE_3_5),
            Self::Downgrade => ("/etcdserverpb.Maintenance/Downgrade", SINCE_3_5),
            // 3.5 logs the password's hash in a field that 3.4 lacks, so a member of 3.4 would
            // store an empty password.
            Self::UserAdd => ("/etcdserverpb.Auth/UserAdd", SINCE_3_5),
            Self::UserChangePassword => ("/etcdserverpb.Auth/UserChangePassword", SINCE_3_5),
        }
    }
}
