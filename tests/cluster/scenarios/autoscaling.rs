//! Quota, volumes and memory follow a client that fills the cluster.

use std::time::{Duration, Instant};

use serde_json::json;

use super::sizes::growing_volumes;
use crate::harness::{Etcd, IMAGE_3_6, Installed, Writer, eventually, secure};

const SOON: Duration = Duration::from_mins(3);
/// The database grows by this share in each second, and so doubles in under three minutes.
const GROWTH: f64 = 0.004;

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn ten_times_the_first_quota_is_written_without_a_rejection() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut wanted = secure(3, IMAGE_3_6);
    wanted["storageClass"] = growing_volumes(&shop, 3, 192).into();
    wanted["storageCapacity"] = "192Mi".into();
    wanted["etcd"]["quota"] = "4Mi".into();
    wanted["autoscaling"] =
        json!({"storage": {"maxQuota": "64Mi"}, "compute": {"maxAllowed": {"memory": "1Gi"}}});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    let (spec, pods) =
        (main.object()["spec"].take(), [0, 1, 2].map(|ordinal| main.pod_uid(ordinal)));
    eventually(SOON, "the members have more memory", || {
        (0..3).all(|ordinal| {
            main.pod(ordinal)["status"]["containerStatuses"][0]["resources"]["requests"]["memory"]
                != "16Mi"
        })
    });
    assert_eq!([0, 1, 2].map(|ordinal| main.pod_uid(ordinal)), pods, "none has restarted");

    let (writer, began, mut written) = (Writer::for_etcd(&main, 1), Instant::now(), 0_u32);
    // Each value has 64 KiB.
    while written < 640 {
        if f64::from(written) > 24.0 * (GROWTH * began.elapsed().as_secs_f64()).exp() {
            std::thread::sleep(Duration::from_millis(200));
            continue;
        }

        let put = shop.exec(
            "writer",
            &["sh", "-c", &format!("head -c 65536 /dev/zero | etcdctl put fill/{written}")],
        );
        assert!(
            !put.stderr.contains("space exceeded"),
            "after {written} values: {}",
            main.object()["status"]
        );
        written += u32::from(put.status.success());
    }
    main.until("Autoscaling", "False", "raise spec.autoscaling.storage.maxQuota");
    main.until_ready();
    assert_eq!(
        (main.endpoint_status(0)["dbSizeQuota"].as_u64(), &main.object()["spec"]),
        (Some(64 << 20), &spec)
    );
    println!(
        "{:.0?}, the longest pause was {:.1?}: {}",
        began.elapsed(),
        writer.longest_pause(),
        main.object()["status"]["autoscaling"]
    );
    let controllers =
        installed.kubectl(&["get", "pods", "--output=jsonpath={.items[*].metadata.name}"]).ok();
    eventually(SOON, "the metric of the alert counts it", || {
        controllers
            .split(' ')
            .any(|pod| installed.metric(pod, "etcd_warden_etcds_autoscaling_limited") == Some(1.0))
    });
    let (_, rejected) = writer.nothing_is_lost_by(&main, 0);
    assert!(!rejected.contains("space exceeded"), "{rejected}");
}
