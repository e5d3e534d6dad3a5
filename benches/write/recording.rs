//! The calls and the server's CPU time for the whole recording of a real etcd-druid, with the
//! registration of 0.8.0 and with the shipped one. A real API server gets each request as a dry
//! run, and decides which webhooks to call.
//!
//! It needs `ETCD_WARDEN_DRUID_DATA` and Git's history, but not Go.

use std::fs;
use std::path::Path;

use serde_json::json;
use tokio::runtime::Runtime;

use crate::SOON;
use crate::harness::api::Answer;
use crate::harness::cases::Case;
use crate::harness::{Bed, Configurations, Replay, druid, eventually};
use crate::servers::{CpuClock, file_name, median, programs, setting};
use crate::support::pem::Authority;
use crate::support::process::{self, Process};
use crate::support::{client, reviews};

/// The last release that got every status of a joined Etcd.
const FORMER: &str = "0.8.0";
/// The flags that the manifests set next to etcd-druid, and the certificate.
const FLAGS: [&str; 4] =
    ["--audit-log=-", "--audit-after-mutation", "--tls-cert=tls.crt", "--tls-key=tls.key"];

/// A server with its registration.
struct Row {
    name: String,
    /// The group of the users whose requests the server gets.
    group: String,
    process: Process,
    /// The CPU seconds of each round.
    seconds: Vec<f64>,
}

impl Row {
    fn send(&self, replay: &Replay<'_>, case: &Case) -> Answer {
        let groups = ["system:masters", self.group.as_str()];
        let user = json!({"username": case.user["username"], "groups": groups});
        replay.dry_run(&Case { user, ..case.clone() })
    }

    /// Returns the calls of `/mutate` and of `/validate` since the server's start.
    fn count_calls(&self, runtime: &Runtime) -> [usize; 2] {
        let metrics = runtime.block_on(client::plain(self.process.probes, "/metrics")).body;
        ["/mutate", "/validate"].map(|path| {
            let series = format!("controller_runtime_webhook_requests_total{{webhook=\"{path}\"");
            let lines = metrics.lines().filter(|line| line.starts_with(&series));
            lines.map(|line| line.rsplit(' ').next().unwrap().parse::<usize>().unwrap()).sum()
        })
    }
}

pub fn measure(bed: &Bed) {
    let recording = fs::read_to_string(druid::data().join("0.40.1/recorded-reviews.jsonl"));
    let read_case = |line| Case::from_review(&serde_json::from_str(line).unwrap()).unwrap();
    let cases: Vec<Case> = recording.as_ref().unwrap().lines().map(read_case).collect();
    let rounds = setting("ROUNDS", 5);

    bed.install_etcd_crd();
    let directory = tempfile::tempdir().unwrap();
    let mut rows = start_servers(bed, directory.path(), rounds);
    let api = bed.api();
    let runtime = Runtime::new().unwrap();

    let creation = Case::from_review(&reviews::create(&reviews::etcd())).unwrap();
    let replay = Replay::prepare(&api, &creation).unwrap();
    for row in &rows {
        eventually(SOON, "the API server calls both webhooks", || {
            row.send(&replay, &creation).ok();
            !row.count_calls(&runtime).contains(&0)
        });
    }
    let earlier_calls: Vec<_> = rows.iter().map(|row| row.count_calls(&runtime)).collect();

    for (line, case) in (1..).zip(&cases) {
        let replay = Replay::prepare(&api, case).unwrap_or_else(|error| panic!("{line}: {error}"));
        for round in 0..rounds {
            let mut codes = Vec::new();
            for row in &mut rows {
                let clock = CpuClock::start(&row.process.child);
                let answer = row.send(&replay, case);
                row.seconds[round] += clock.elapsed().as_secs_f64();
                assert!(answer.is_ok() || answer.code == 422, "{line}: {}", answer.message());
                codes.push(answer.code);
            }
            let is_same_verdict = codes.chunks(2).all(|pair| pair[0] == pair[1]);
            assert!(is_same_verdict, "{line}: the registration changes the verdict: {codes:?}");
        }
    }

    let title = format!("{} requests", cases.len());
    println!("{title:<44}/mutate  /validate  the server's CPU time");
    for (row, earlier) in rows.iter().zip(earlier_calls) {
        let all = row.count_calls(&runtime);
        let [mutate, validate] = [0, 1].map(|path| (all[path] - earlier[path]) / rounds);
        let seconds = median(&row.seconds);
        let ratio = seconds / median(&rows[0].seconds);
        println!("{:<44}{mutate:7}{validate:11}{:13.1} ms × {ratio:.2}", row.name, seconds * 1e3);
    }
}

/// Starts each program twice: with the former registration, and then with the shipped one.
fn start_servers(bed: &Bed, directory: &Path, rounds: usize) -> Vec<Row> {
    let authority = Authority::new("test CA");
    authority.sign_host(&bed.host()).write(directory, "tls");

    let mut rows = Vec::new();
    for program in programs() {
        for (registration, configurations) in
            [(FORMER, Configurations::of_release(FORMER)), ("today", Configurations::shipped())]
        {
            let group = format!("server-{}", rows.len());
            let process = process::spawn_program_on(&program, &bed.host(), directory, &FLAGS);
            let configurations = configurations
                .named(&group)
                .calling(process.https, &authority)
                .only_if(&format!("'{group}' in request.userInfo.groups"));
            bed.apply(&configurations.to_list());

            let name = format!("{}, registration of {registration}", file_name(&program));
            rows.push(Row { name, group, process, seconds: vec![0.0; rounds] });
        }
    }
    rows
}
