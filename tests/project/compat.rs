//! Tests that this release reads everything that earlier releases have stored or sent. Never delete
//! a folder in `tests/compat`. If a format has changed, `BLESS=1 cargo test --test project compat`
//! writes it to a folder that is named after this release. `tests/webhook/audit/sample.log` covers
//! the format of the audit log.

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;
    use std::path::{Path, PathBuf};

    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use etcd_warden::internal::agent::{
        MembershipState, Record as VolumeRecord, RecordFile, RecordState,
    };
    use etcd_warden::internal::backup::{
        Check, Metadata, Opener, ParseKeyError, PartContent, RaftIndex,
    };
    use etcd_warden::internal::etcd_client::KeyHash;
    use etcd_warden::internal::member::{
        Alarm, BackupReport, BootstrapPermit, ClusterId, ClusterRecord, Config, Endpoints,
        EtcdSettings, Eviction, EvictionRequest, Listed, MemberId, Owner, Progress, RemovalRequest,
        Report, RestoreRequest, Role, Scheme, SeenStarts, SnapshotRequest, Source, Starts, Task,
        TaskRequest, TaskResult, Volume, WaitReason, Waiting, decode, encode,
    };

    use etcd_warden::internal::pb::{Content, Entry, Header, Mark, Record};

    use crate::support::releases::is_released;

    const MEMBER: MemberId = MemberId(0x8e9e_05c5_2164_694d);
    const CLUSTER: ClusterId = ClusterId(0xcdf8_1819_4e3a_8c32);

    /// What else a release's folder may contain. `controller::tests::released`,
    /// `tests/backup/released.rs` and `tests/webhook/audit/` read it, and `agent::volume` the
    /// folder `volume`.
    const READ_ELSEWHERE: [&str; 7] = [
        "controller",
        "controller-recorded",
        "volume",
        "timelines.tar.gz",
        "imported.tar.gz",
        "audit.log",
        "audit-printed",
    ];

    fn folder() -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat")
    }

    fn text(value: &str) -> String {
        value.to_owned()
    }

    fn config() -> Config {
        let url = |host: &str| format!("https://{host}:2380");
        Config {
            owner: Owner {
                name: text("main"),
                namespace: text("shop"),
                uid: text("5d1c"),
                member_name_prefix: Some(text("p")),
            },
            replicas: 3,
            endpoints: Endpoints {
                peer_scheme: Scheme::Https,
                peer_port: 2380,
                client_scheme: Scheme::Http,
                client_port: 2379,
                readiness_port: 9095,
                additional_peer_urls: [(text("p-main-1"), vec![url("10.0.0.7")])].into(),
                advertised: [].into(),
                skip_client_san_verification: true,
            },
            etcd: EtcdSettings {
                quota_bytes: 8 << 30,
                snapshot_count: 10_000,
                metrics: text("basic"),
                enable_grpc_gateway: true,
                auto_compaction_mode: text("periodic"),
                auto_compaction_retention: text("30m"),
                freelist_type: text("array"),
            },
            source: Some(Source {
                members: [(text("c1-0"), vec![url("c1-0.c1-peer.old.svc")])].into(),
                client_endpoints: vec![text("http://c1-client.old.svc:2379")],
            }),
            ending: true,
            remaining: None,
            departed: BTreeMap::new(),
        }
    }

    /// A configuration while members leave, after another one has left.
    fn config_of_fewer() -> Config {
        Config { remaining: Some(1), departed: [(text("main-3"), MemberId(7))].into(), ..config() }
    }

    fn eviction_request() -> EvictionRequest {
        EvictionRequest {
            member: MEMBER,
            name: text("c1-0"),
            peer_urls: vec![text("https://c1-0.c1-peer.old.svc:2380")],
        }
    }

    fn task_request() -> TaskRequest {
        TaskRequest {
            request_id: text("request of 2026-12-20T18:00:00Z"),
            task: Task::Defragment { seconds: 900 },
        }
    }

    fn report_of_task() -> Report {
        let (kind, request_id, message) =
            (text("defragment"), task_request().request_id, text("done"));
        let result = TaskResult { kind, request_id, message, failed: true, last_entry: None };
        Report { tasks: vec![result], ..report() }
    }

    fn report_of_eviction() -> Report {
        let eviction = Eviction { member: MEMBER, waiting: Some(text("c1-1 doesn't answer")) };
        Report { eviction: Some(eviction), ..report() }
    }

    fn starts() -> Starts {
        let mut starts = Starts::default();
        starts.note("main-0", SeenStarts { member: MEMBER, starts: 4, committed: 812 });
        starts
    }

    fn permit() -> BootstrapPermit {
        BootstrapPermit {
            token: BootstrapPermit::token("5d1c", 2),
            initial_cluster: text("main-0=http://main-0.main-peer.shop.svc:2380"),
            restore: None,
        }
    }

    fn permit_to_restore() -> BootstrapPermit {
        let restore = RestoreRequest {
            store: text("s3://backups/shop/main"),
            endpoint_url: Some(text("https://minio:9000")),
            credentials: Some(text("/var/etcd/backup-credentials")),
            moment: text("latest"),
        };
        BootstrapPermit { restore: Some(restore), ..permit() }
    }

    fn report() -> Report {
        let waiting = Waiting {
            why: WaitReason::CatchingUp,
            message: text("it is behind"),
            since: text("2026-12-17T08:00:01Z"),
        };
        Report {
            etcd_version: Some(text("3.6.16")),
            volume: Volume::Data { member: MEMBER, cluster: CLUSTER, starts: 4 },
            committed: Some(812),
            id: Some(MEMBER),
            cluster: Some(CLUSTER),
            role: Some(Role::Learner),
            members: vec![Listed {
                id: MEMBER,
                name: text("main-0"),
                learner: true,
                unhealthy: true,
            }],
            alarms: vec![Alarm { kind: text("NOSPACE"), member: MEMBER }],
            used_permit: Some(text("5d1c/2")),
            ca_changed: true,
            holds_v2: Some(false),
            left: true,
            waiting: Some(waiting),
            progress: Some(Progress {
                revision: 5,
                leader_revision: 90,
                bytes: 4096,
                leader_bytes: 20_480,
            }),
            ..Report::new(text("5d1c"), text("2026-12-17T08:00:00Z"), text("main-0"))
        }
    }

    fn backup_report() -> BackupReport {
        BackupReport {
            from: Some(text("2026-12-17T08:00:00Z")),
            until: Some(text("2026-12-18T08:00:00Z")),
            verified: None,
            error: Some(text("the store doesn't answer")),
            error_is_notice: false,
            key_error: None,
            expiry_error: None,
            requested: None,
            listing: None,
        }
    }

    fn snapshot_request() -> SnapshotRequest {
        SnapshotRequest { request_id: text("EtcdOpsTask main-snapshot (5d1c)"), full: true }
    }

    fn backup_report_of_request() -> BackupReport {
        let (kind, request_id, message) =
            (text("full"), snapshot_request().request_id, text("no space"));
        BackupReport {
            requested: Some(TaskResult {
                kind,
                request_id,
                message,
                failed: true,
                last_entry: None,
            }),
            ..backup_report()
        }
    }

    fn full_snapshot() -> Metadata {
        Metadata {
            version: 1,
            etcd: text("3.6.16"),
            member: MEMBER,
            size: 20_480,
            sha256: text("5df6e0e2761359d30a8275058e299fcc0381534545f55cf43e41983f5d4c9456"),
            check: Some(Check {
                index: RaftIndex(812),
                hash: KeyHash { revision: 640, hash: 3_605_385_550, compacted: 600 },
            }),
            entry: None,
            lacks_v2: false,
        }
    }

    /// A part of a cluster's log.
    fn part() -> PartContent {
        let header =
            Header { version: 1, cluster: CLUSTER.0, member: MEMBER.0, etcd: text("3.6.16") };
        let entry = Entry { r#type: 0, term: 2, index: 813, data: vec![7, 8, 9] };
        let mark = Mark { time: 1_766_224_000_000, index: 813, revision: 641 };
        let records = [Content::Entry(entry), Content::Mark(mark)]
            .map(|content| Record { content: Some(content) });
        PartContent { header, records: records.into() }
    }

    fn record(membership: MembershipState) -> VolumeRecord {
        VolumeRecord {
            etcd: text("5d1c"),
            pod: text("main-0"),
            starts: 4,
            membership,
            given_up: Some(MemberId(7)),
            rolled_back: None,
            release: Some(text("3.6.16")),
            source_urls: Vec::new(),
            config: Some(config()),
        }
    }

    fn records() -> Vec<(&'static str, VolumeRecord)> {
        let (id, cluster) = (MEMBER, CLUSTER);
        let memberships = [
            ("forming", MembershipState::Bootstrapping { token: text("5d1c/2") }),
            ("asked", MembershipState::Asked { cluster }),
            ("prepared", MembershipState::Prepared { id, cluster }),
            ("running", MembershipState::Running { id, cluster }),
            ("rejoining", MembershipState::Rejoining { id, cluster }),
            ("left", MembershipState::Left { id, cluster }),
        ];

        let rolled_back = VolumeRecord {
            rolled_back: Some(id),
            ..record(MembershipState::Running { id, cluster })
        };
        let records = memberships.into_iter().map(|(name, membership)| (name, record(membership)));
        records.chain([("rolled-back", rolled_back)]).collect()
    }

    /// Returns the text of every format as this release writes it, by file name.
    fn written() -> BTreeMap<String, String> {
        let cluster =
            serde_json::to_string_pretty(&ClusterRecord { cluster: CLUSTER }.data()).unwrap();
        let mut files = BTreeMap::from([
            (text("member.json"), config().text()),
            (text("starts.json"), starts().text()),
            (text("cluster.json"), cluster),
            (text("form.json"), encode(&permit())),
            (text("form-restore.json"), encode(&permit_to_restore())),
            (text("leave.json"), encode(&RemovalRequest { member: MEMBER })),
            (text("member-of-fewer.json"), config_of_fewer().text()),
            (text("evict.json"), encode(&eviction_request())),
            (text("report-of-eviction.json"), report_of_eviction().annotation().unwrap()),
            (text("task.json"), encode(&task_request())),
            (text("report-of-task.json"), report_of_task().annotation().unwrap()),
            (text("report.json"), report().annotation().unwrap()),
            (text("backup-report.json"), encode(&backup_report())),
            (text("backup-report-of-request.json"), encode(&backup_report_of_request())),
            (text("snapshot-request.json"), encode(&snapshot_request())),
            (text("backup-full.json"), serde_json::to_string(&full_snapshot()).unwrap()),
        ]);

        let records = records().into_iter();
        files.extend(
            records.map(|(name, record)| (format!("etcd-warden-{name}.json"), encode(&record))),
        );
        files
    }

    /// Reads a file as this release does, and compares the result with the expected value. Fails if
    /// this release has no format of that name.
    fn read(name: &str, text: &str) -> Result<(), String> {
        fn same<T: PartialEq + std::fmt::Debug>(
            read: Result<T, String>,
            expected: &T,
        ) -> Result<(), String> {
            let read = read?;
            if read == *expected { Ok(()) } else { Err(format!("it is read as {read:#?}")) }
        }
        match name {
            "member.json" => same(Config::read(text), &config()),
            "starts.json" => same(Starts::read(text), &starts()),
            "cluster.json" => {
                let data = serde_json::from_str(text).map_err(|error| error.to_string())?;
                same(ClusterRecord::read(Some(&data)), &ClusterRecord { cluster: CLUSTER })
            }
            "form.json" => same(decode(text), &permit()),
            // The tests of `pki` read this file: only that module can access its content.
            "ca-secret.json" => Ok(()),
            "form-restore.json" => same(decode(text), &permit_to_restore()),
            "leave.json" => same(decode(text), &RemovalRequest { member: MEMBER }),
            "member-of-fewer.json" => same(Config::read(text), &config_of_fewer()),
            "evict.json" => same(decode(text), &eviction_request()),
            "report-of-eviction.json" => same(Report::read(text), &report_of_eviction()),
            "task.json" => same(decode(text), &task_request()),
            "report-of-task.json" => same(Report::read(text), &report_of_task()),
            "report.json" => same(Report::read(text), &report()),
            "backup-report.json" => same(BackupReport::read(text), &backup_report()),
            "backup-report-of-request.json" => {
                same(BackupReport::read(text), &backup_report_of_request())
            }
            "snapshot-request.json" => same(decode(text), &snapshot_request()),
            "backup-full.json" => {
                let read = serde_json::from_str(text).map_err(|error| error.to_string());
                same(read, &full_snapshot())
            }
            // Compressed, so that another release may write the same part with other bytes.
            "backup-part.base64" => {
                let compressed = STANDARD.decode(text).map_err(|error| error.to_string())?;
                same(PartContent::read(&compressed).map_err(|error| error.to_string()), &part())
            }
            // Each object has a key of its own, and is bound to its name.
            "backup-encrypted.base64" => {
                let sealed = STANDARD.decode(text).map_err(|error| error.to_string())?;
                let key = STANDARD
                    .encode([7; 32])
                    .parse()
                    .map_err(|error: ParseKeyError| error.to_string())?;
                let mut opener = Opener::new(Some(&key), "v2/x");
                let plain =
                    opener.update(&sealed).and_then(|begin| Ok([begin, opener.finish()?].concat()));
                same(plain.map_err(|error| error.to_string()), &b"the whole backup".to_vec())
            }
            _ => {
                let kind =
                    name.strip_prefix("etcd-warden-").and_then(|name| name.strip_suffix(".json"));
                let record = records().into_iter().find(|(name, _)| Some(*name) == kind);
                let (_, record) = record.ok_or("no format of this name is known")?;
                let failed = |error: std::io::Error| error.to_string();
                let volume = tempfile::tempdir().map_err(failed)?;
                fs::write(volume.path().join("etcd-warden.json"), text).map_err(failed)?;
                let expected = RecordState::Record(Box::new(record));
                same(Ok(RecordFile::in_volume(volume.path()).read()), &expected)
            }
        }
    }

    #[test]
    fn formats_of_every_release_can_be_read() {
        let mut count = 0;
        let entries = fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().path());
        for release in entries.filter(|entry| entry.is_dir()) {
            for file in fs::read_dir(&release).unwrap().map(|entry| entry.unwrap().path()) {
                let name = file.file_name().unwrap().to_str().unwrap().to_owned();
                if READ_ELSEWHERE.contains(&name.as_str()) {
                    continue;
                }

                let content = fs::read_to_string(&file).unwrap();
                read(&name, content.trim_end())
                    .unwrap_or_else(|error| panic!("{}: {error}", file.display()));

                // Readers must ignore fields that a later release adds.
                if name != "cluster.json" {
                    let more = content.replacen('{', r#"{"laterField":{"a":[1]},"#, 1);
                    read(&name, more.trim_end())
                        .unwrap_or_else(|error| panic!("{} with more: {error}", file.display()));
                }
                count += 1;
            }
        }

        assert!(count >= written().len(), "{count}");
    }

    /// A folder of this or of an earlier release must contain each format that is written now.
    #[test]
    fn every_written_format_is_stored() {
        let own = folder().join(env!("CARGO_PKG_VERSION"));
        for (name, text) in written() {
            let is_kept = || {
                let releases = fs::read_dir(folder()).into_iter().flatten().flatten();
                let mut files =
                    releases.map(|release| fs::read_to_string(release.path().join(&name)));
                files.any(|kept| kept.is_ok_and(|kept| kept.trim_end() == text))
            };
            let file = own.join(&name);

            if std::env::var_os("BLESS").is_some() && !is_kept() {
                assert!(
                    !is_released(env!("CARGO_PKG_VERSION")) && !file.exists(),
                    "{} was released: give this release another version",
                    own.display()
                );
                fs::create_dir_all(&own).unwrap();
                fs::write(&file, format!("{text}\n")).unwrap();
            }

            assert!(
                is_kept(),
                "{name} has a new format: run BLESS=1 cargo test --test project compat"
            );
        }
    }
}
