//! An Etcd that joins another one, with an API server in memory.

use serde_json::json;

use super::api::Api;
use super::reconcile::{Bed, ETCD, SET, etcd};
use super::support::until;

const SOURCE: &str = "/apis/druid.gardener.cloud/v1alpha1/namespaces/shop/etcds/old";

/// Creates a source that wants authentication, and the Etcd that joins it.
fn create_both(api: &Api) {
    let (mut source, mut main) = (etcd(1), etcd(1));
    source["metadata"]["name"] = "old".into();
    source["spec"]["security"] = json!({"authentication": {}});
    main["spec"]["etcd"]["bootstrapWithExistingCluster"] = json!({
        "members": [{"name": "old-0", "peerUrls": ["http://old-0.old-peer.shop.svc:2380"]}],
        "clientEndpoints": ["http://old-client.shop.svc:2379"],
    });
    api.put(SOURCE, source);
    api.put(ETCD, main);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_member_joins_before_its_source_has_authentication() {
    let bed = Bed::start(create_both);
    until("it says what it waits for", async || {
        bed.etcd()["status"]["conditions"]
            .to_string()
            .contains("the Etcd shop/old has enabled authentication")
    })
    .await;
    until("its other objects exist", async || bed.etcd()["status"]["observedGeneration"] == 1)
        .await;

    assert_eq!(bed.api.get(SET), None);
    bed.api.change(SOURCE, |source| source["status"]["authenticationRevision"] = "1".into());
    until("it gets pods", async || bed.api.get(SET).is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_with_volumes_do_not_wait_for_their_source() {
    let bed = Bed::start(|api| {
        create_both(api);
        let claim = json!({"metadata": {"name": "main-main-0", "namespace": "shop"}});
        api.put("/api/v1/namespaces/shop/persistentvolumeclaims/main-main-0", claim);
    });
    until("it gets pods", async || bed.api.get(SET).is_some()).await;
}
