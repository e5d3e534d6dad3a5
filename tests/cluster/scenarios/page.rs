//! `ui` in Chromium, during a join. `tests/browser/joining.mjs` has the checks.

use std::process::Command;
use std::time::Duration;

use json_patch::merge;
use serde_json::json;

use super::backups::{backed_up, without_proxy};
use crate::harness::{
    Etcd, Follow, IMAGE_3_6, Installed, Output, Source, Writer, eventually, joining, part,
};

const SOON: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs a test bed and Chromium: tests/run browser"]
fn the_page_follows_a_join_and_finds_a_mistake() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 3, IMAGE_3_6);
    let mut wanted = joining(3, IMAGE_3_6, &source.bootstrap());
    merge(&mut wanted, &json!({"backup": backed_up(&shop)["backup"]}));
    let main = Etcd::named(&shop, "main");
    let ui = Follow::program(&mut without_proxy(main.program(&["ui", "--namespace", &shop.name])));
    let url =
        eventually(SOON, "it listens", || ui.said().split_whitespace().nth(1).map(str::to_owned));
    let node = |stage: &str| {
        let mut command = Command::new("node");
        command
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/browser"))
            .env("SCREENSHOTS", "../../target/browser");
        Output::run(command.args(["joining.mjs", &url, stage]), "").ok()
    };
    std::thread::scope(|threads| {
        let browser = threads.spawn(|| node("join"));
        Etcd::create(&shop, "main", &wanted);
        browser.join().unwrap();
    });

    main.until("BackupReady", "True", "every second from ");
    let writer = Writer::start(&shop, "http://main-client:2379", None);
    main.script(0, "for order in 1 2 3; do etcdctl put /orders/$order paid; done").ok();
    writer.until_more_than(writer.count() + 200);
    main.etcdctl(0, &["del", "--prefix", "/orders/"]).ok();
    writer.until_more_than(writer.count() + 100);
    let copied = node("mistake");
    let mut undo =
        without_proxy(main.program(&copied.split_whitespace().skip(1).collect::<Vec<_>>()));
    let parts = ["etcd-3.6", "kubernetes-1.36"].map(part);
    undo.env("PATH", std::env::join_paths(parts).unwrap()).args([
        "--yes",
        "--scratch-dir",
        env!("CARGO_TARGET_TMPDIR"),
    ]);
    assert!(Output::run(&mut undo, "").ok().contains("Wrote 3 keys"));
    assert_eq!(main.get(0, "/orders/2"), "paid");
    writer.nothing_is_lost_by(&main, 0);
}
