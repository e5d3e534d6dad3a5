//! Runs `registration --check` under the CRD of each release of etcd-druid, with and without CEL.

use std::fs;

use serde_json::Value;

use super::local_server::check_stages;
use crate::harness::{Bed, druid};

const RELEASES: [&str; 3] = ["0.38.2", "0.39.2", "0.40.1"];

fn remove_cel(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.remove("x-kubernetes-validations");
            fields.values_mut().for_each(remove_cel);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_cel),
        _ => {}
    }
}

#[test]
#[ignore = "needs a test bed and etcd-druid's files: tests/run druid"]
fn check_works_with_each_crd_of_etcd_druid() {
    let bed = Bed::start();
    for release in RELEASES {
        let text = fs::read_to_string(druid::data().join(release).join("crd-etcds.yaml")).unwrap();
        let with_cel: Value = serde_saphyr::from_str(&text).unwrap();
        let mut without_cel = with_cel.clone();
        remove_cel(&mut without_cel);

        for (variant, crd) in [("with", with_cel), ("without", without_cel)] {
            println!("etcd-druid {release}, {variant} CEL");
            bed.kubectl_with(&["create", "--filename=-"], &crd.to_string()).ok();
            check_stages(&bed, "etcd-druid's");
            bed.kubectl(&["delete", "crd/etcds.druid.gardener.cloud"]).ok();
        }
    }
}
