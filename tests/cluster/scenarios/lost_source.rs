//! The source of a move is lost with its disks before it has left.

use std::time::Duration;

use super::operations::refused;
use crate::harness::{
    Etcd, IMAGE_3_6, Installed, Namespace, Output, Source, Writer, joining, spec,
};

const STALLS_WITHIN: Duration = Duration::from_mins(5);

fn join_one_member<'a>(shop: &'a Namespace<'a>, sources: u32) -> (Source<'a>, Etcd<'a>) {
    let source = Source::serving(shop, "old", sources, IMAGE_3_6);
    let main = Etcd::create(shop, "main", &joining(1, IMAGE_3_6, &source.bootstrap()));
    main.until_joined();
    (source, main)
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn lost_source_is_given_up_by_the_advised_command() {
    let shop = Installed::with_controller().namespace();
    let (source, main) = join_one_member(&shop, 1);
    let writer = Writer::for_etcd(&main, 1);
    writer.until_more_than(20);
    let before = main.members(0);

    let error = refused(&main, &["recover", "main", "--yes", "--lost", "old-0"]);
    assert!(error.contains("has a quorum") && error.contains("old-0"), "{error}");
    assert_eq!(main.members(0), before);

    source.end();
    let stall = main.until_within(STALLS_WITHIN, "Stalled", "True", "--lost");
    let (advice, command) = stall.rsplit_once(": etcd-warden ").unwrap();
    assert!(advice.contains("Start old-0"), "{stall}");
    let shown = main.shown();
    assert!(shown.contains(command), "{shown}");
    let error = refused(&main, &["recover", "main", "--yes"]);
    assert!(error.contains(command), "{error}");

    let arguments: Vec<&str> = command.split(' ').chain(["--yes"]).collect();
    Output::run(&mut main.program(&arguments), "").ok();

    main.until_ready();
    assert_ne!(main.members(0).0, before.0);
    assert_eq!(main.voters(0), ["main-0"]);
    let shown = main.shown();
    assert!(shown.contains("the spec still names it"), "{shown}");

    // A source at the former addresses, with the former cluster's id.
    let source = Source::serving(&shop, "old", 1, IMAGE_3_6);
    main.replace_pods(&[0]);
    main.until_ready();
    writer.until_more_than(writer.count() + 5);
    assert_eq!(source.voters(), ["old-0"]);
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn lost_source_is_given_up_after_the_etcd_was_created_again() {
    let shop = Installed::with_controller().namespace();
    let (source, main) = join_one_member(&shop, 1);
    let writer = Writer::for_etcd(&main, 1);
    writer.until_more_than(20);

    source.end();
    shop.kubectl(&["annotate", "etcd", "main", "etcd-warden.dev/allow-quorum-loss=true"]).ok();
    main.delete();
    main.until_gone();
    Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));

    let stall = main.until_within(STALLS_WITHIN, "Stalled", "True", "--lost old-0");
    let (_, command) = stall.rsplit_once(": etcd-warden ").unwrap();
    let arguments: Vec<&str> = command.split(' ').chain(["--yes"]).collect();
    Output::run(&mut main.program(&arguments), "").ok();

    main.until_ready();
    assert_eq!(main.voters(0), ["main-0"]);
    writer.until_more_than(writer.count() + 5);
    writer.nothing_is_lost_by(&main, 0);
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn lost_source_with_one_running_member_is_kept() {
    let shop = Installed::with_controller().namespace();
    let (source, main) = join_one_member(&shop, 3);
    let before = main.members(0);
    source.stop(0);
    source.stop(1);
    main.until("Ready", "False", "");

    let error = refused(&main, &["recover", "main", "--yes", "--lost", "old-0,old-1,old-2"]);
    assert!(error.contains("with old-2, where main-0 still gets an answer"), "{error}");

    source.run(0, IMAGE_3_6);
    main.until("Ready", "True", "");
    assert_eq!(main.members(0), before);
}
