//! What the controller watches, and which requests that spares.

use serde_json::json;

use super::reconcile::{Bed, ETCD, SET, etcd};
use super::support::{client, until};

const ROOT: &str = "/api/v1/namespaces/shop/secrets/main-root";

/// Returns the requests for Secrets that two reconciliations cause.
async fn reads_of_secrets(bed: &Bed) -> Vec<String> {
    bed.api.take_requests();
    bed.writes_of_reconciliation().await;
    bed.api.take_requests().into_iter().filter(|request| request.contains("/secrets/")).collect()
}

async fn add_authentication(bed: &Bed) {
    bed.api.change(ETCD, |etcd| etcd["spec"]["security"] = json!({"authentication": {}}));
    until("root has a password", async || bed.api.get(ROOT).is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn secret_is_read_again_only_after_it_has_changed() {
    let bed = Bed::formed().await;
    add_authentication(&bed).await;
    until("no Secret is read", async || reads_of_secrets(&bed).await.is_empty()).await;
    bed.api.delete(ROOT);
    until("root has a password again", async || bed.api.get(ROOT).is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_are_polled_without_the_permission_to_watch() {
    for verb in ["list", "watch"] {
        let bed = Bed::formed().await;
        bed.api.forbid(verb, "secrets");
        add_authentication(&bed).await;
        bed.writes_of_reconciliation().await;

        assert!(reads_of_secrets(&bed).await.contains(&format!("get {ROOT}")), "{verb}");
        let ready = client::plain(bed.process.probes, "/readyz?verbose").await.body;
        assert!(!ready.contains("degraded"), "{ready}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn own_account_and_claim_cost_no_request_while_idle() {
    let bed = Bed::start_with(&["--service-accounts=own"], |api| {
        let account =
            json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "own"}});
        api.put("/api/v1/namespaces/shop/serviceaccounts/own", account);
        let mut main = etcd(3);
        main["spec"]["serviceAccountName"] = "own".into();
        api.put(ETCD, main);
    });

    let bed = Bed::form(bed).await;
    let path = "/api/v1/namespaces/shop/persistentvolumeclaims/main-main-0";
    let mut claim = bed.api.get(path).unwrap();
    claim["metadata"]["labels"] = json!({});
    bed.api.delete(path);
    bed.api.put(path, claim);

    until("no request is sent", async || {
        bed.api.take_requests();
        bed.writes_of_reconciliation().await;
        bed.api.take_requests().is_empty()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_namespace_delays_no_other_and_is_picked_up() {
    let bed = Bed::start_with(&["--namespaces=billing,shop"], |api| {
        api.forbid_namespace("billing");
        for namespace in ["billing", "shop", "zoo"] {
            api.put(&ETCD.replace("shop", namespace), etcd(1));
        }
    });

    until("shop is managed", async || bed.api.get(SET).is_some()).await;
    let ready = client::plain(bed.process.probes, "/readyz?verbose").await.body;
    assert_eq!(ready.matches("the namespace billing is missing").count(), 1, "{ready}");

    bed.api.allow_all();
    until("billing is managed", async || bed.api.get(&SET.replace("shop", "billing")).is_some())
        .await;
    for request in bed.api.take_requests() {
        assert!(
            request.contains("/namespaces/billing") || request.contains("/namespaces/shop"),
            "{request}"
        );
    }
}
