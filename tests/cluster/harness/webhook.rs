//! A third party's admission webhook for one namespace. It runs in the test's process.

use std::net::TcpListener;

use axum::routing::post;
use axum_server::tls_rustls::RustlsConfig;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::Namespace;
use crate::support::pem::Authority;

/// Returns the `response` of an admission review for its `request`.
type Respond = fn(&Value) -> Value;

/// A webhook for the objects of members. Dropping it stops the server.
pub struct Webhook {
    _server: Runtime,
}

impl Webhook {
    pub fn mutating(shop: &Namespace<'_>, rules: &Value, respond: Respond) -> Self {
        Self::start(shop, "MutatingWebhookConfiguration", rules, respond)
    }

    pub fn validating(shop: &Namespace<'_>, rules: &Value, respond: Respond) -> Self {
        Self::start(shop, "ValidatingWebhookConfiguration", rules, respond)
    }

    /// Serves and registers the webhook. The API server begins to call it a moment later.
    fn start(shop: &Namespace<'_>, kind: &str, rules: &Value, respond: Respond) -> Self {
        let authority = Authority::new("third party");
        let pair = authority.sign_host(&shop.bed.host());
        let listener = TcpListener::bind((shop.bed.host(), 0)).unwrap();
        listener.set_nonblocking(true).unwrap();
        let url = format!("https://{}/", listener.local_addr().unwrap());

        let server = Runtime::new().unwrap();
        server.spawn(async move {
            let tls = RustlsConfig::from_pem(pair.chain.into(), pair.key.into()).await.unwrap();
            let handler = async move |review: String| {
                ([("content-type", "application/json")], answer(&review, respond))
            };
            let routes = axum::Router::new().route("/", post(handler));
            axum_server::from_tcp_rustls(listener, tls)
                .unwrap()
                .serve(routes.into_make_service())
                .await
                .unwrap();
        });

        let webhook = json!({
            "name": "third-party.example.com",
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            "clientConfig": {"url": url, "caBundle": BASE64_STANDARD.encode(&authority.pem)},
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": shop.name}},
            "objectSelector": {"matchLabels": {"app.kubernetes.io/component": "etcd-statefulset"}},
            "rules": rules,
        });
        let configuration = json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": kind,
            "metadata": {"name": format!("third-party-{}", shop.name)},
            "webhooks": [webhook],
        });
        shop.bed.apply(&configuration.to_string());
        Self { _server: server }
    }
}

fn answer(review: &str, respond: Respond) -> String {
    let request = serde_json::from_str::<Value>(review).unwrap()["request"].take();
    let mut response = respond(&request);
    response["uid"] = request["uid"].clone();
    json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response})
        .to_string()
}
