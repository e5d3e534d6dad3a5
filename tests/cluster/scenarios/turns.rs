//! After an upgrade of etcd-warden, Etcds take turns.

use std::time::Duration;

use serde_json::json;

use crate::harness::{Etcd, IMAGE_3_6, IMAGE_WITHOUT, Installed, eventually, secure};

const SOON: Duration = Duration::from_mins(3);

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn a_bad_release_reaches_one_etcd_and_a_window_holds_a_good_one() {
    let installed = Installed::start_with_controller();
    let shop = installed.namespace();
    let all = ["one", "two", "held"].map(|name| Etcd::create(&shop, name, &secure(1, IMAGE_3_6)));
    let later = jiff::Timestamp::now() + Duration::from_hours(12);
    all[2].change(
        &json!({"maintenanceWindow": {"schedule": later.strftime("0 %-H * * *").to_string()}}),
    );
    all.iter().for_each(Etcd::until_ready);
    let upgrade_to = |image: &str| {
        let image = format!("ETCD_WARDEN_AGENT_IMAGE={image}");
        installed
            .kubectl(&[
                "set",
                "env",
                "deployment/etcd-warden-controller",
                &image,
                "ETCD_WARDEN_CONCURRENT_UPGRADES=1",
            ])
            .ok();
    };
    let have = |image: &str| {
        all.each_ref().map(|etcd| etcd.pod(0)["spec"]["initContainers"][0]["image"] == image)
    };

    // This image has no agent.
    upgrade_to(IMAGE_3_6);
    let waiting = eventually(SOON, "one Etcd waits for another", || {
        all.iter()
            .find(|etcd| etcd.condition("AllMembersUpdated").1.contains("other Etcds come first"))
    });
    eventually(SOON, "that has got the release", || have(IMAGE_3_6).contains(&true));
    all[2].until("AllMembersUpdated", "False", "spec.maintenanceWindow is closed");
    assert_eq!(
        (have(IMAGE_3_6).iter().filter(|has| **has).count(), &waiting.object()["status"]["ready"]),
        (1, &json!(true))
    );

    // The same image as at first, under another name.
    let good = IMAGE_WITHOUT.replace("docker.io/", "");
    upgrade_to(&good);
    eventually(SOON, "two have the release", || have(&good) == [true, true, false]);
    all[2].change(&json!({"maintenanceWindow": null}));
    eventually(SOON, "all are upgraded", || {
        have(&good) == [true; 3]
            && all.iter().all(|etcd| etcd.object()["status"]["upgrade"].is_null())
    });
}
