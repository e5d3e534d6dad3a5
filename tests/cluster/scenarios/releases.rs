//! Upgrades to a later release, and goes back.

use std::path::Path;
use std::time::Duration;

use crate::harness::{Etcd, IMAGE_3_6, Installed, Writer, eventually, spec};

const SOON: Duration = Duration::from_mins(3);

/// The release that `tests/cluster/later-image` builds. Everything that it stores and sends has a field that this
/// release doesn't know.
const LATER: &str = "0.99.0";

#[test]
#[ignore = "needs a test bed and the image: tests/run rollouts"]
fn a_later_release_and_the_way_back_keep_every_member_and_every_write() {
    let image = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/image/later.tar");
    let installed = Installed::start_with_controller();
    assert!(image.exists(), "there is no {}: run tests/cluster/later-image", image.display());
    installed.bed.load(&image);
    let shop = installed.namespace();
    let etcds =
        [("alone", 1), ("main", 3)].map(|(name, size)| Etcd::create(&shop, name, &spec(size, IMAGE_3_6)));
    for etcd in &etcds {
        etcd.until_ready();
        etcd.etcdctl(0, &["put", "kept", "yes"]).ok();
    }
    let before = [0, 1].map(|at: usize| etcds[at].members(0));
    let writer = Writer::start(&shop, "http://main-client:2379", None);
    for (release, is_later) in [(LATER, true), (env!("CARGO_PKG_VERSION"), false)] {
        let image = format!("docker.io/library/etcd-warden:{release}");
        run(&installed, &image);
        for (etcd, size) in etcds.iter().zip([1, 3]) {
            eventually(SOON, &format!("{} has agents of {release}", etcd.name), || {
                has_agents_of(etcd, size, &image)
            });
            etcd.until_ready();
            let report = etcd.pod(0)["metadata"]["annotations"]["etcd-warden.dev/member-report"].to_string();
            assert_eq!(report.contains("added_later"), is_later, "{report}");
            assert_eq!(etcd.get(0, "kept"), "yes");
        }
        assert_eq!([0, 1].map(|at: usize| etcds[at].members(0)), before, "{release}");
    }
    writer.until_more_than(20);
    writer.nothing_is_lost_by(&etcds[1], 0);
}

/// Runs the controller and the admission server of a release, and gives its agents to the members.
fn run(installed: &Installed, image: &str) {
    let agents = format!("ETCD_WARDEN_AGENT_IMAGE={image}");
    installed.kubectl(&["set", "env", "deployment/etcd-warden-controller", &agents]).ok();
    let all = format!("*={image}");
    installed
        .kubectl(&["set", "image", "deployment/etcd-warden-controller", "deployment/etcd-warden", &all])
        .ok();
    installed.rolled_out();
}

fn has_agents_of(etcd: &Etcd<'_>, size: u32, image: &str) -> Result<(), String> {
    for ordinal in 0..size {
        let pod = etcd.pod(ordinal);
        let agent = &pod["spec"]["initContainers"][0]["image"];
        if agent != image {
            return Err(format!("{} has {agent}", etcd.pod_name(ordinal)));
        }
    }
    Ok(())
}
