//! What the program's `main`, its tests, benchmarks and fuzzers need beyond the library. Anything
//! here may change in any release.

pub use crate::cli::run;

pub mod admission {
    pub use crate::rules::input::Join;
    pub use crate::webhook::admission::outcome::{review_with_stored, timed_out};
    pub use crate::webhook::admission::stored::{Asked, Lookup, Stored};
}

pub mod agent {
    pub use crate::agent::etcd::tls::Paths;
    pub use crate::agent::process::settings::{METRICS_PORT, Settings, StartMode};
    pub use crate::agent::volume::record::{MembershipState, Record, RecordFile, RecordState};
}

pub mod audit {
    pub use crate::webhook::audit::{Format, Recipient, Rotation, Target};
    pub use crate::webhook::cluster_log::ClusterLog;
    pub use crate::webhook::events::RejectionEvents;
}

pub mod backup {
    pub use crate::backup::cipher::{Opener, ParseKeyError};
    pub use crate::backup::index::RaftIndex;
    pub use crate::backup::note::{Check, Note};
    pub use crate::backup::object::{Object, Part};
    pub use crate::backup::part::PartContent;
    pub use crate::backup::snapshot::Metadata;
    pub use crate::backup::tools::Tools;
}

pub mod controller {
    pub use crate::controller::render::{Installation, Rendered, Target, render_for};
    pub use crate::controller::status::why_ignored;
    pub use crate::controller::{Etcd, Kind, Metrics, conditions};
}

pub mod crd {
    pub use crate::etcd::crd::cel::validations;
    pub use crate::etcd::crd::{
        BOUNDS, Cel, Enforcement, Strength, TYPE_RULE, definition, fill_in, schema,
    };
}

pub mod druid {
    pub use crate::etcd::druid::crd::{LIMITED_LISTS, LimitedList, REPLACED_FIELDS, ReplacedField};
}

pub mod etcd {
    pub use crate::etcd::annotations::ANNOTATIONS;
    pub use crate::etcd::backup_place::BackupPlace;
    pub use crate::etcd::release::{EtcdFix, Minor, REPOSITORY, Release, default_image};
    pub use crate::etcd::resource::status::OwnedCondition;
}

pub mod etcd_client {
    pub use crate::etcd_client::Endpoint;
    pub use crate::etcd_client::endpoint::KeyHash;
}

pub mod kubernetes {
    pub use crate::base::kubernetes::Cluster;
}

pub mod lease {
    pub use crate::base::lease::Metrics;
}

pub mod lint {
    pub use crate::lint::diagnostics::text::{Style, render};
    pub use crate::lint::entries::entries;
    pub use crate::lint::own::LINT_RULES;
}

pub mod managed {
    pub use crate::base::pki::managed::{Access, Keeper, Leaf, Leaves, Metrics, Settings, Status};
    pub use crate::base::util::ready_state::ReadyState;
}

pub mod member {
    pub use crate::base::member::format::{decode, encode};
    pub use crate::base::member::{
        Advertised, Alarm, BOOTSTRAP_PERMIT, BackupReport, BootstrapPermit, ClusterId,
        ClusterRecord, Config, EVICTION_REQUEST, Endpoints, EtcdSettings, Eviction,
        EvictionRequest, FoundBackups, FoundTimeline, Listed, MEMBER_REPORT, MemberId, Owner,
        Progress, REMOVAL_REQUEST, RemovalRequest, Report, RestoreRequest, Role, Scheme,
        SeenStarts, SnapshotRequest, Source, Starts, StoreListing, TASK_REQUEST, Task, TaskRequest,
        TaskResult, TlsFiles, Usage, Volume, WaitReason, Waiting,
    };
}

pub mod pb {
    pub use crate::base::pb::backuppb::record::Content;
    pub use crate::base::pb::backuppb::{Header, Mark, Record};
    pub use crate::base::pb::etcdserverpb::{AlarmRequest, AlarmResponse, AlarmType};
    pub use crate::base::pb::walpb::Entry;
}

pub mod pki {
    pub use crate::base::pki::ensure;
}

pub mod rules {
    pub use crate::rules::catalogue::{
        Check, JOIN_CORE, Page, RULES, Rule, Section, WARNINGS, ids,
    };
}

pub mod server {
    pub use crate::webhook::server::{
        Addresses, Attached, Audit, CertificateHandle, Clients, Config, Limits, Rules, RunError,
        Server, Shutdown, Source, Tls, TlsVersion, Validator,
    };
}

pub mod settings {
    pub use crate::etcd::settings::{Settings, entries, known};
}

pub mod stored_etcds {
    pub use crate::webhook::stored_etcds::Metrics;
}

pub mod telemetry {
    pub use crate::base::telemetry::register;
}
