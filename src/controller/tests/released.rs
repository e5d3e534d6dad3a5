//! What controllers and agents of releases have stored is read whole. The files are in
//! `tests/compat`, whose README describes them.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use k8s_openapi::ByteString;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Pod, World, Write, live_object, pod, three};
use crate::base::member::format::{decode, encode};
use crate::base::member::succession::read_former;
use crate::base::member::{
    BackupReport, ClusterRecord, Config, Report, SnapshotRequest, Starts, Task, TaskRequest,
};
use crate::controller::operation::{OpRequest, check_cancellable, operation_kinds};
use crate::controller::render::protection::Protection;
use crate::controller::secret::Secret;
use crate::controller::{Etcd, Kind};
use crate::etcd::Operation;
use crate::etcd::operation::OpState;

/// Key of the [`Protection`] in the members' ConfigMap.
const SECURITY: &str = "security.json";

/// The folders of a release that have such files.
const FOLDERS: [&str; 2] = ["controller", "controller-recorded"];

/// Returns the lines of the files with this name, of all releases.
fn read_stored(name: &str) -> Vec<Value> {
    let releases =
        fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat")).unwrap();
    let files = releases
        .map(|release| release.unwrap().path())
        .flat_map(|release| FOLDERS.map(|folder| release.join(folder).join(name)));
    let texts = files.filter(|file| file.exists()).map(|file| fs::read_to_string(file).unwrap());
    let all: Vec<Value> =
        texts.flat_map(|text| text.lines().map(parse).collect::<Vec<_>>()).collect();
    assert!(!all.is_empty(), "no release has {name}");
    all
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

fn typed<T: DeserializeOwned>(value: &Value) -> T {
    T::deserialize(value).unwrap_or_else(|error| panic!("{value}: {error}"))
}

/// Checks that everything that was stored is written again. This release may add fields.
#[track_caller]
fn assert_kept(stored: &Value, written: &Value) {
    assert!(is_part_of(stored, written), "{stored} becomes {written}");
}

fn is_part_of(part: &Value, whole: &Value) -> bool {
    match (part, whole) {
        (Value::Object(fields), Value::Object(_)) => {
            fields.iter().all(|(key, field)| is_part_of(field, &whole[key]))
        }
        (Value::Array(items), Value::Array(all)) => {
            items.len() == all.len()
                && items.iter().zip(all).all(|(item, other)| is_part_of(item, other))
        }
        _ => part == whole,
    }
}

/// Decodes a versioned format, and checks that nothing is lost.
#[track_caller]
fn decode_whole<T: DeserializeOwned + Serialize>(stored: &Value) -> T {
    let read = decode(&stored.to_string()).unwrap_or_else(|error| panic!("{stored}: {error}"));
    assert_kept(stored, &parse(&encode(&read)));
    read
}

fn read_operations() -> Vec<Operation> {
    read_stored("operations.jsonl").iter().map(|stored| typed(&stored["operation"])).collect()
}

#[test]
fn each_kind_of_operation_is_stored_in_each_phase() {
    let all = read_operations();
    for kind in operation_kinds() {
        for state in [OpState::Pending, OpState::InProgress, OpState::Succeeded] {
            let is_stored =
                all.iter().any(|operation| operation.kind == kind && operation.is(state));
            assert!(
                is_stored,
                "add {kind} in the state {state:?} to this release's operations.jsonl"
            );
        }
    }
}

#[test]
fn operations_keep_their_fields_and_point_of_no_return() {
    for stored in read_stored("operations.jsonl") {
        let operation: Operation = typed(&stored["operation"]);
        assert_kept(&stored["operation"], &json!(operation));
        assert_eq!(
            OpState::read(&operation.state).map(OpState::is_active),
            Some(operation.is_active()),
            "{stored}"
        );

        if operation.is_active() {
            assert_eq!(stored["cancellable"], check_cancellable(&operation).is_ok(), "{stored}");
        }
    }
}

#[test]
fn each_parameter_of_an_operation_is_read() {
    for operation in read_operations() {
        let is_readable = |parameters: Value| {
            let admitted = OpRequest::new(&operation.kind, parameters).admit(&Etcd::default());
            !admitted.is_err_and(|error| error.code == "ERR_UNSUPPORTED_TASK")
        };
        let parameters = parse(&operation.parameters);
        assert!(is_readable(parameters.clone()), "{operation:?}");

        // An unknown parameter is ignored, whatever its type.
        for name in parameters.as_object().unwrap().keys() {
            let mut mistyped = parameters.clone();
            mistyped[name] = json!([[]]);
            assert!(!is_readable(mistyped), "{} ignores {name}", operation.kind);
        }
    }
}

/// Checks that each pattern matches one of the tasks. It only compiles if the patterns are
/// exhaustive.
macro_rules! assert_each_occurs {
    ($tasks:expr, $($kind:pat_param),+ $(,)?) => {
        let found: Vec<_> = $tasks.map(|task| match task { $($kind => stringify!($kind)),+ }).collect();
        for kind in [$(stringify!($kind)),+] {
            assert!(found.contains(&kind), "add {kind} to this release's task-requests.jsonl");
        }
    };
}

#[test]
fn each_kind_of_request_is_stored_and_read_whole() {
    let requests = read_stored("task-requests.jsonl");
    assert_each_occurs!(
        requests.iter().map(|stored| decode_whole::<TaskRequest>(stored).task),
        Task::Compact { .. },
        Task::Compare { .. },
        Task::CompareMembers,
        Task::HashMembers,
        Task::ClearCorruption,
        Task::Inspect { .. },
        Task::Prepare(_),
        Task::Discard { .. },
        Task::EnableAuthentication { .. },
        Task::SyncUsers { .. },
        Task::DisableAuthentication,
        Task::EnableDowngrade { .. },
        Task::CancelDowngrade,
        Task::Defragment { .. },
        Task::Lead,
    );

    for stored in read_stored("snapshot-requests.jsonl") {
        decode_whole::<SnapshotRequest>(&stored);
    }
}

#[test]
fn reports_keep_results_security_and_usage() {
    for stored in ["reports.jsonl", "fault-reports.jsonl"].into_iter().flat_map(read_stored) {
        let text = stored.to_string();
        let report = Report::read(&text).unwrap();
        let written = report.annotation().unwrap();
        assert_kept(&stored, &parse(&written));

        for result in
            report.tasks.iter().filter(|result| result.kind == "inspect" && !result.failed)
        {
            assert!(result.last_entry.is_some(), "{result:?}");
        }
    }
}

#[test]
fn recorded_status_is_recalled_whole() {
    for stored in read_stored("status-records.jsonl") {
        let mut world = World::new(&three());
        world.etcd.uid = typed(&stored["etcd"]);
        world.etcd.namespace = typed(&stored["namespace"]);
        world.put_status_record(&stored.to_string());

        let recalled = world.recall_status().unwrap();
        let cluster = world.recall_cluster();
        world.put_status_record("");
        assert_kept(&stored, &parse(&world.next_status_record(&recalled, cluster).unwrap()));
    }
}

#[test]
fn approvals_of_source_members_are_read_whole() {
    for stored in read_stored("source-clearances.jsonl") {
        let config_map = json!({"data": {"source-clearances": stored.to_string()}});
        let read = crate::controller::render::Approvals::read(&typed(&config_map)).unwrap();
        assert_kept(&stored, &parse(&encode(&read)));
    }
}

#[test]
fn recovery_in_progress_keeps_the_end_of_each_wal() {
    for status in read_stored("inspections.jsonl") {
        let object = json!({"metadata": {"name": "main"}, "status": status});
        let read = Etcd::read(&typed(&object)).unwrap().status;
        assert_kept(&status, &json!(read));

        let results = read.operations[0].results.iter();
        let ends: Vec<_> = results.filter_map(|it| it.last_term.zip(it.last_index)).collect();
        assert_eq!(ends, [(3, 20)]);
    }
}

#[test]
fn wanted_users_are_read_whole() {
    for stored in read_stored("users.jsonl") {
        decode_whole::<crate::base::member::users::Users>(&stored);
    }
}

#[test]
fn reports_of_backups_are_read_whole() {
    for stored in read_stored("backup-reports.jsonl") {
        decode_whole::<BackupReport>(&stored);
    }
}

#[test]
fn notice_of_a_backup_is_no_failure() {
    for stored in read_stored("backup-notices.jsonl") {
        let report = BackupReport::read(&stored.to_string()).unwrap();
        assert_kept(&stored, &parse(&encode(&report)));
        assert!(report.notice().is_some(), "{stored}");
        assert!(report.failure().is_none(), "{stored}");
    }
}

#[test]
fn each_step_to_tls_and_back_is_read_whole() {
    for stored in read_stored("security-steps.jsonl") {
        decode_whole::<Protection>(&stored);
    }
}

/// Returns the world of a stored cluster, at the time at which it was stored.
fn open_cluster(stored: &Value) -> World {
    let list = |key: &str| stored[key].as_array().unwrap().iter();
    let read_object = |object: &Value| {
        let kind = Kind::ALL.into_iter().find(|kind| object["kind"] == kind.name()).unwrap();
        live_object(kind, object["metadata"]["name"].as_str().unwrap(), object.clone())
    };
    let read_secret = |secret: &Value| {
        let data: BTreeMap<String, ByteString> = typed(&secret["data"]);
        Secret {
            name: typed(&secret["name"]),
            version: Some("1".to_owned()),
            etcd: typed(&secret["etcd"]),
            kind: typed(&secret["type"]),
            data: data.into_iter().map(|(key, value)| (key, value.0.into())).collect(),
        }
    };

    let mut world = World {
        etcd: Etcd::read(&typed(&stored["etcd"])).unwrap(),
        objects: list("objects").map(read_object).collect(),
        pods: Vec::new(),
        now: stored["time"].as_str().unwrap().parse().unwrap(),
        ..World::new(&three())
    };

    world.secrets = Some(list("secrets").map(read_secret).collect());
    for (ordinal, member) in (0..).zip(list("pods")) {
        let report = member["report"].as_str().unwrap();
        let pod = pod(ordinal, Report::read(report).unwrap());
        world.pods.push(Pod { is_ready: true, revision: typed(&member["revision"]), ..pod });
    }
    world
}

#[test]
fn status_and_config_maps_are_read_whole() {
    for stored in read_stored("secure-clusters.jsonl") {
        let world = open_cluster(&stored);
        assert_eq!(world.etcd.unknown, [""; 0]);
        assert_kept(&stored["etcd"]["status"], &json!(world.etcd.status));

        let entry = |key| parse(world.object_text("main-config", key));
        decode_whole::<Config>(&entry(Config::KEY));
        decode_whole::<Starts>(&entry(Starts::KEY));
        decode_whole::<Protection>(&entry(SECURITY));
    }
}

#[test]
fn cluster_record_names_the_present_and_former_clusters() {
    for world in read_stored("secure-clusters.jsonl").iter().map(open_cluster) {
        let data = typed(&world.cluster_record().unwrap().json()["data"]);
        let present = ClusterRecord::read(Some(&data)).unwrap().cluster;
        assert_eq!(Some(present), world.pods[0].report().unwrap().cluster);

        let former: Vec<String> =
            read_former(Some(&data)).iter().map(ToString::to_string).collect();
        let in_status = world.decide().status.former_clusters;
        assert!(!former.is_empty());
        assert_eq!(former, in_status.into_iter().map(|former| former.id).collect::<Vec<_>>());
    }
}

#[test]
fn secure_cluster_gets_no_new_ca_certificate_or_password() {
    let list_active = |all: &[Operation]| -> Vec<_> {
        let active = all.iter().filter(|operation| operation.is_active());
        active.map(|operation| (operation.kind.clone(), operation.stage.clone())).collect()
    };
    for world in read_stored("secure-clusters.jsonl").iter().map(open_cluster) {
        let decided = world.reconcile_once();
        assert!(!decided.writes.iter().any(|write| matches!(write, Write::PutSecret(_))));
        let status = &decided.status;
        assert!(status.is_true("TLSReady"), "{status:?}");
        assert!(status.is_true("AuthenticationReady"), "{status:?}");
        assert_eq!(list_active(&status.operations), list_active(&world.etcd.status.operations));

        for step in &decided.writes {
            if let Write::Apply { kind: Kind::ConfigMap, name, object, .. } = step {
                let written = parse(object["data"][SECURITY].as_str().unwrap());
                assert_kept(&parse(world.object_text(name, SECURITY)), &written);
            }
        }
    }
}
