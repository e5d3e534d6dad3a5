//! What `import` finds out about real sources.

use std::process::{Command, Output};

use serde_json::{Value, json};

use super::shop::{Shop, etcd};
use super::source::Traits;
use super::writer::until;

fn try_import(shop: &Shop, number: u8, flags: &[&str]) -> Output {
    // Pods can't reach a loopback address.
    let source = "{members: [{name: a, peerUrls: ['http://a.example:2380']}], clientEndpoints: \
                  ['http://a.example:2379']}";
    let patch = format!("{{spec: {{etcd: {{bootstrapWithExistingCluster: {source}}}}}}}");
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcd-warden"));
    command.env_clear().args(["import", "main", "--patch", &patch]);
    command.args(["--endpoints", &shop.source_url(number)]).args(flags).output().unwrap()
}

/// Returns the manifest that `import` prints for the endpoint of a source member.
pub fn import(shop: &Shop, number: u8, flags: &[&str]) -> String {
    let output = try_import(shop, number, flags);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn imported_spec(shop: &Shop, flags: &[&str]) -> Value {
    serde_saphyr::from_str::<Value>(&import(shop, 1, flags)).unwrap()["spec"].take()
}

/// Adds up the series of the first member whose lines have these words.
fn read_metric(shop: &Shop, words: &[&str]) -> u64 {
    let url = format!("{}/metrics", shop.source_url(1));
    let output = Command::new("curl").args(["-fsS", "--noproxy", "*", &url]).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let series = text.lines().filter(|line| line.starts_with(words[0]));
    let series = series.filter(|line| words.iter().all(|word| line.contains(word)));
    series.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

async fn open_with_source(minor: &str, flags: &'static [&'static str]) -> Shop {
    let mut shop = Shop::open(1, &etcd("3.6")).await;
    shop.odd_source(1, &etcd(minor), Traits { flags, ..Traits::default() }).await;
    shop
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn import_keeps_as_much_history_as_the_source() {
    for minor in ["3.4", "3.5", "3.6", "3.7"] {
        let shop = open_with_source(minor, &[]).await;
        let spec = imported_spec(&shop, &[]);
        assert_eq!(spec["sharedConfig"]["autoCompactionRetention"], "0", "{minor}");
        assert_eq!(spec["etcd"]["settings"], Value::Null, "{minor}");

        shop.etcdctl(&shop.source_url(1), &["compact", "2"]);
        let derived = json!({"autoCompactionMode": "revision", "autoCompactionRetention": "1000"});
        assert_eq!(imported_spec(&shop, &[])["sharedConfig"], derived, "{minor}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn import_copies_a_compaction_that_has_not_run_yet() {
    for minor in ["3.4", "3.5", "3.6", "3.7"] {
        let shop = open_with_source(minor, &["--auto-compaction-retention=1h"]).await;
        let copied = json!({"autoCompactionMode": "periodic", "autoCompactionRetention": "1h"});
        assert_eq!(imported_spec(&shop, &[])["sharedConfig"], copied, "{minor}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn import_finds_a_raised_limit_with_one_token() {
    for minor in ["3.4", "3.5", "3.6", "3.7"] {
        let shop = open_with_source(minor, &["--max-txn-ops=1000"]).await;
        for command in ["user add root:secret", "user grant-role root root", "auth enable"] {
            shop.etcdctl(&shop.source_url(1), &command.split(' ').collect::<Vec<_>>());
        }

        let spec = imported_spec(&shop, &["--user=root:secret"]);
        assert_eq!(spec["etcd"]["settings"]["max-txn-ops"], 1000, "{minor}");
        // The second login checks the password.
        let logins = read_metric(&shop, &["grpc_server_started_total", "Authenticate"]);
        assert_eq!(logins, 2, "{minor}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn import_raises_no_alarm_in_a_source_at_its_quota() {
    for minor in ["3.5", "3.6", "3.7"] {
        let mut shop = open_with_source(minor, &[]).await;
        shop.stop_source(1);
        let full = Traits { flags: &["--quota-backend-bytes=4096"], ..Traits::default() };
        shop.start_source(1, 1, &etcd(minor), full);
        let source = shop.source_url(1);
        until("answered", || shop.try_etcdctl(&source, &["get", "before"]).status.success());
        // The member has raised the alarm while it applied its log again.
        shop.etcdctl(&source, &["alarm", "disarm"]);

        import(&shop, 1, &[]);
        assert_eq!(shop.etcdctl(&source, &["alarm", "list"]), "", "{minor}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and etcd: tests/run agent"]
async fn import_rejects_an_enabled_downgrade() {
    for (minor, target) in [("3.5", "3.4"), ("3.6", "3.5"), ("3.7", "3.6")] {
        let shop = open_with_source(minor, &[]).await;
        // At etcd 3.5, the request takes effect without an answer.
        let enable = ["--command-timeout=1s", "downgrade", "enable", target];
        until("enabled it", || {
            let output = shop.try_etcdctl(&shop.source_url(1), &enable);
            let errors = String::from_utf8_lossy(&output.stderr);
            output.status.success() || errors.contains("in progress")
        });

        let output = try_import(&shop, 1, &[]);
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(errors.contains("etcdctl downgrade cancel"), "{errors}");
        // A member of 3.5 gives the same answer on the way from 3.6.
        let named = if minor == "3.5" { String::new() } else { format!("to etcd {target}") };
        assert!(errors.contains(&format!("a downgrade {named}")), "{errors}");
        assert!(minor != "3.5" || errors.contains("a downgrade is enabled"), "{errors}");
        assert_eq!((output.status.code(), output.stdout.len()), (Some(1), 0));
    }
}
