//! `import`, for clusters that no operator runs.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use serde_json::json;

use super::production::ApiServer;
use crate::harness::{Etcd, IMAGE_3_5, IMAGE_3_6, Installed, Shell, Source, eventually};

const SOON: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn each_bootstrap_is_imported_and_blockers_are_named() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let listed = Source::serving(&shop, "listed", 3, IMAGE_3_6);
    listed.etcdctl(0, &["put", "/_etcd/registry/token/_config/size", "2"]);
    let flags = vec![
        "--discovery-token=token".to_owned(),
        format!("--discovery-endpoints={}", listed.endpoint()),
    ];
    let found = Source::discovering(&shop, "found", 2, IMAGE_3_6, flags);
    let domain = format!("records.{}.svc.cluster.local", shop.name);
    let named = Source::discovering(
        &shop,
        "named",
        2,
        IMAGE_3_6,
        vec![format!("--discovery-srv={domain}")],
    );
    // Each member must find all records.
    eventually(SOON, "the pods have addresses", || {
        let addresses = [
            "get",
            "pods",
            "--selector=source=named",
            "--output=jsonpath={.items[*].status.podIP}",
        ];
        shop.kubectl(&addresses).ok().split_whitespace().count() == 2
    });
    let ports =
        json!([{"name": "etcd-server", "port": 2380}, {"name": "etcd-client", "port": 2379}]);
    let spec = json!({
        "clusterIP": "None",
        "publishNotReadyAddresses": true,
        "selector": {"source": "named"},
        "ports": ports
    });
    shop.apply(
        &json!({
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "records"},
            "spec": spec
        })
        .to_string(),
    );
    found.publish();

    let shell = Shell::new(&shop, IMAGE_3_6);
    let by_endpoint = |source: &Source<'_>| format!("--endpoints {}", source.endpoint());
    for (name, source, flags) in [
        ("listed", &listed, by_endpoint(&listed)),
        ("found", &found, by_endpoint(&found)),
        ("named", &named, format!("-d {domain}")),
    ] {
        source.until_ready();
        let before = source.members();
        let import =
            format!("etcd-warden import {name}-next -n shop --replicas 1 {flags} >etcd.yaml");
        shell.run(&format!("{import}; etcd-warden lint etcd.yaml")).ok();
        assert_eq!(source.members(), before);
        shell.run(&format!("{import}; kubectl apply -f etcd.yaml")).ok();
    }
    Etcd::named(&shop, "listed-next").until_joined();
    let again =
        shell.run(&format!("etcd-warden import listed-next -n shop {}", by_endpoint(&listed)));
    assert!(again.stderr.contains("listed-next is in this cluster already"), "{again:?}");
    for name in ["listed-next", "found-next", "named-next"] {
        let joined = Etcd::named(&shop, name);
        joined.until_joined();
        joined.delete();
        joined.until_gone();
    }

    listed.etcdctl(
        0,
        &["member", "add", "late", "--learner", "--peer-urls=http://late.example:2380"],
    );
    listed.stop(2);
    let refused = shell.run(&format!("etcd-warden import main -n shop {}", by_endpoint(&listed)));
    assert_eq!((refused.status.code(), &*refused.stdout), (Some(1), ""));
    assert!(refused.stderr.contains("hasn't started"), "{refused:?}");
    assert!(
        refused.stderr.contains(&format!("listed-2.listed.{}.svc:2380): it is down", shop.name)),
        "{refused:?}"
    );
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn kube_apiserver_keeps_answering_while_its_etcd_moves() {
    const MAPS: &str = "/api/v1/namespaces/default/configmaps";
    // etcd gives up a request after 7 s. A removed member stops after 1 s, and may wait 5 s for a
    // peer's connection. The rest is for connecting to another member.
    const LONGEST_PAUSE: Duration = Duration::from_secs(20);
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let source = Source::serving(&shop, "src", 3, IMAGE_3_5);
    let spec = json!({"selector": {"source": "src"}, "ports": [{"port": 2379}]});
    shop.apply(
        &json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "etcd"}, "spec": spec})
            .to_string(),
    );
    let address =
        shop.kubectl(&["get", "service", "etcd", "--output=jsonpath={.spec.clusterIP}"]).ok();
    let (folder, store) =
        (tempfile::tempdir().unwrap(), format!("--etcd-servers=http://{address}:2379"));
    let server = ApiServer::start(folder.path(), &store);
    let mut shell = Shell::new(&shop, IMAGE_3_5);
    shell.variables.push(("ETCDCTL_ENDPOINTS", source.endpoint()));

    let (written, failed) = std::thread::scope(|threads| {
        let (end, ended) = channel::<()>();
        let server = &server;
        let writer = threads.spawn(move || {
            let (mut written, mut failed) = (Vec::new(), Vec::new());
            while ended.recv_timeout(Duration::from_millis(200)) == Err(RecvTimeoutError::Timeout) {
                let name = format!("map-{}", written.len() + failed.len());
                match server
                    .request(MAPS, &["--json", &json!({"metadata": {"name": name}}).to_string()])
                {
                    Ok(_) => written.push((Instant::now(), name)),
                    Err(error) => failed.push((written.len(), error)),
                }
            }

            (written, failed)
        });

        shell.join();
        shop.kubectl(&["set", "selector", "service", "etcd", "app.kubernetes.io/part-of=main"])
            .ok();
        shell.let_the_source_leave();
        source.end();
        server.request(MAPS, &[]).unwrap();
        drop(end);
        writer.join().unwrap()
    });
    let times: Vec<_> = written.iter().map(|(time, _)| *time).chain([Instant::now()]).collect();
    let pause = times.array_windows().map(|[before, next]| *next - *before).max().unwrap();
    println!(
        "{} writes, the longest pause was {pause:.1?}, and these failed: {failed:?}",
        written.len()
    );
    assert_eq!(Etcd::named(&shop, "main").voters(0), ["main-0", "main-1", "main-2"]);
    assert!(written.len() > 20, "{failed:?}");
    // Each removal can interrupt the writes once. The member refuses them from the end of its Raft
    // node until it closes the connection, which cuts off at most one more.
    let interruptions = failed.chunk_by(|(first, _), (next, _)| first == next);
    assert!(interruptions.count() <= 3, "{failed:?}");
    let cut_off = failed.iter().filter(|(_, error)| !error.contains("raft: stopped"));
    assert!(cut_off.count() <= 3, "{failed:?}");
    assert!(pause < LONGEST_PAUSE, "{pause:?}: {failed:?}");
    drop(server);
    let listed = ApiServer::start(folder.path(), &store).request(MAPS, &[]).unwrap();
    assert!(written.iter().all(|(_, name)| listed.contains(&format!("\"{name}\""))), "{listed}");
}
