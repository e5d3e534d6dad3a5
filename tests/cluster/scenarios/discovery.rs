//! How clients and new clusters find members: DNS SRV records, and an Etcd as discovery service. As
//! the manual describes.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Etcd, IMAGE_3_6, Installed, certificates, eventually, spec};
use crate::support::pem::Authority;

const SOON: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn clients_find_members_by_dns_with_and_without_tls() {
    let installed = Installed::with_controller();
    let authority = Authority::new("members");
    for has_tls in [false, true] {
        let shop = installed.namespace();
        let mut wanted = spec(3, IMAGE_3_6);
        if has_tls {
            certificates::secrets(&shop, "main", &authority);
            wanted = certificates::with_tls(wanted);
        }

        let main = Etcd::create(&shop, "main", &wanted);
        main.until_ready();
        let domain = format!("--discovery-srv=main-members.{}.svc.cluster.local", shop.name);
        let mut command = vec!["etcdctl", &domain];
        command.extend(main.flags.iter().map(String::as_str));
        command.extend(["put", "found", "by-dns"]);
        eventually(SOON, "the members are found", || {
            let put = shop.exec("main-0", &command);
            // Without records, etcdctl tries the local member.
            if put.stderr.contains("discovery") { Err(put.stderr) } else { put.attempt() }
        });
        assert_eq!(main.get(1, "found"), "by-dns");
    }
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn etcd_is_the_discovery_service_of_another_cluster() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let main = Etcd::create(&shop, "main", &spec(1, IMAGE_3_6));
    main.until_ready();
    main.etcdctl(0, &["put", "/_etcd/registry/new-cluster/_config/size", "3"]).ok();

    let pod = |name: &str| {
        let etcd = format!(
            "exec etcd --name={name} --data-dir=/tmp/data --listen-peer-urls=http://0.0.0.0:2380 \
             --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://$IP:2379 \
             --initial-advertise-peer-urls=http://$IP:2380 --discovery-token=new-cluster \
             --discovery-endpoints=http://main-client:2379"
        );

        let address =
            json!({"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}});
        json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
            "spec": {"terminationGracePeriodSeconds": 0, "containers": [{
                "name": "etcd",
                "image": IMAGE_3_6,
                "imagePullPolicy": "Never",
                "command": ["sh", "-c", etcd],
                "env": [address],
            }]},
        })
    };

    let items: Vec<Value> = ["one", "two", "three"].map(pod).into();
    shop.apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
    let listed = eventually(SOON, "the new cluster has a quorum", || {
        shop.exec("one", &["etcdctl", "member", "list"]).attempt()
    });
    assert!(["one", "two", "three"].iter().all(|name| listed.contains(name)), "{listed}");
    assert_eq!(main.voters(0), ["main-0"], "it stays as it was");
}
