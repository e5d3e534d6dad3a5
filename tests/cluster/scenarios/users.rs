//! Each application has credentials that work, and that reach no further than the spec says.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use super::security::{etcdctl, set_value, until_password_is, value};
use crate::harness::{
    Etcd, IMAGE_3_5, IMAGE_3_6, Installed, Namespace, Output, Shell, eventually, joining, part,
    secure,
};

const SOON: Duration = Duration::from_mins(2);
const PAGES: &str = concat!(
    include_str!("../../../docs/users.md"),
    include_str!("../../../docs/clients.md"),
    include_str!("../../../docs/delete.md")
);
pub(super) const CERTIFICATE: &str = "--cert tls.crt --key tls.key";
const NAMELESS: &str = "--cert gateway.crt --key gateway.key";
pub(super) const PASSWORD: &str = "--user $(<username):$(<password)";

/// A client outside of the members' pods, with a copy of one Secret.
pub(super) struct Application<'a>(pub(super) Shell<'a>, pub(super) tempfile::TempDir);

impl<'a> Application<'a> {
    pub(super) fn with(shop: &'a Namespace<'a>, secret: &str) -> Self {
        let files = tempfile::tempdir().unwrap();
        for key in [
            "uri",
            "endpoints",
            "host",
            "port",
            "ca.crt",
            "tls.crt",
            "tls.key",
            "gateway.crt",
            "gateway.key",
            "username",
            "password",
        ] {
            std::fs::write(files.path().join(key), value(shop, secret, key)).unwrap();
        }

        Self(Shell::new(shop, IMAGE_3_6), files)
    }

    pub(super) fn run(&self, commands: &str) -> Output {
        self.0.run(&format!(
            "cd {}\nPATH=$PATH:{}\n{commands}",
            self.1.path().display(),
            part("etcd-3.6").display()
        ))
    }

    pub(super) fn etcdctl(&self, credentials: &str, command: &str) -> Output {
        // The dial timeout also limits a login, and a busy node can take longer than its default to
        // hash a password.
        let flags = "--dial-timeout 10s --endpoints $(<uri) --cacert ca.crt";
        self.run(&format!("timeout 20 etcdctl {flags} {credentials} {command}"))
    }

    #[track_caller]
    pub(super) fn is_denied(&self, credentials: &str, command: &str) {
        let error = self.etcdctl(credentials, command).rejected();
        let reasons = ["permission denied", "user name is empty", "authentication failed"];
        assert!(
            reasons.iter().any(|reason| error.contains(reason)),
            "{credentials} {command}: {error}"
        );
    }
}

/// Returns the first block of this language below a heading of the manual.
pub(super) fn block(heading: &str, language: &str) -> &'static str {
    let section = PAGES.split_once(&format!("# {heading}\n")).unwrap().1;
    section.split_once(&format!("```{language}\n")).unwrap().1.split_once("```").unwrap().0
}

/// Writes as the user `orders`, with its certificate and at the JSON gateway.
pub(super) fn until_orders_can_write(shop: &Namespace<'_>) {
    eventually(SOON, "orders can write", || {
        let orders = Application::with(shop, "main-binding-orders");
        orders.etcdctl(CERTIFICATE, "put /orders/1 a").attempt()?;
        orders.run(block("Use the JSON gateway", "sh")).attempt()
    });
}

fn declare(main: &Etcd<'_>, users: &Value) {
    main.change(&json!({"security": {"authentication": {"users": users}}}));
}

pub(super) fn with_orders(mut spec: Value) -> Value {
    spec["security"]["authentication"]["users"] =
        json!([{"name": "orders", "readWrite": ["/orders/"]}]);
    spec
}

#[test]
#[ignore = "needs a test bed: tests/run smoke"]
fn two_users_are_kept_apart_with_every_part_of_their_secrets() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut wanted = secure(1, IMAGE_3_6);
    let example: Value =
        serde_saphyr::from_str(block("Give each application a user", "yaml")).unwrap();
    json_patch::merge(&mut wanted, &example["spec"]);
    wanted["etcd"]["enableGRPCGateway"] = true.into();
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    let pod = main.pod_uid(0);
    let [orders, billing] =
        ["orders", "billing"].map(|user| Application::with(&shop, &format!("main-binding-{user}")));
    until_orders_can_write(&shop);
    let logins = [
        CERTIFICATE.to_owned(),
        format!("{CERTIFICATE} {PASSWORD}"),
        format!("{NAMELESS} {PASSWORD}"),
    ];
    for (application, own, other) in
        [(&orders, "/orders/", "/billing/"), (&billing, "/billing/", "/orders/")]
    {
        for login in &logins {
            application.etcdctl(login, &format!("put {own}1 a")).ok();
        }
        for login in logins.iter().map(String::as_str).chain([NAMELESS]) {
            for command in
                ["get {}1", "get --prefix /", "put {}1 b", "del --prefix {}", "watch --prefix {}"]
            {
                application.is_denied(login, &command.replace("{}", other));
            }
        }
    }
    billing.etcdctl(CERTIFICATE, "get --prefix /prices/").ok();
    billing.is_denied(CERTIFICATE, "put /prices/1 0");

    let recipe = block("Use the JSON gateway", "sh");
    assert!(orders.etcdctl(CERTIFICATE, "get /orders/greeting").ok().contains("hello"));
    assert!(billing.run(recipe).stdout.contains("permission denied"));
    assert!(
        billing
            .run(&recipe.replace("Authorization", "Other"))
            .stdout
            .contains("user name is empty")
    );

    etcdctl(&main, &["user", "add", "legacy:secret"]).ok();
    assert_eq!(main.pod_uid(0), pod);
    declare(
        &main,
        &json!([{"name": "orders", "read": ["/orders/"]}, {"name": "legacy", "read": ["/"]}]),
    );
    main.until("AuthenticationReady", "False", "etcd has a user legacy");
    let keys = shop.kubectl(&["get", "secret", "main-binding-legacy", "--output=jsonpath={.data}"]);
    assert!(!keys.ok().contains("tls."));

    // Only a restart ends the watches of billing.
    eventually(3 * SOON, "the member has restarted", || {
        main.pod(0)["metadata"]["uid"].as_str().is_some_and(|uid| uid != pod)
            && orders.etcdctl(CERTIFICATE, "get /orders/1").attempt().is_ok()
    });
    for login in &logins {
        billing.is_denied(login, "get /billing/1");
        orders.is_denied(login, "put /orders/1 b");
        orders.etcdctl(login, "get /orders/1").ok();
    }
    let pod = main.pod_uid(0);
    declare(&main, &json!([]));
    eventually(3 * SOON, "the member has restarted", || {
        main.pod(0)["metadata"]["uid"].as_str().is_some_and(|uid| uid != pod)
    });
    main.until_ready();
    assert_eq!(etcdctl(&main, &["user", "list"]).ok(), "etcd-warden-app\nlegacy\nroot\n");
    assert_eq!(etcdctl(&main, &["role", "list"]).ok(), "etcd-warden-app\nroot\n");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn deleted_user_is_named_and_returns_with_its_narrowed_role() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let mut wanted = secure(1, IMAGE_3_5);
    wanted["etcd"]["quota"] = "4Gi".into();
    wanted["storageCapacity"] = "10Gi".into();
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_ready();
    let application = Application::with(&shop, "main-binding");
    // A synchronisation that lasts into the next minute is repeated, and would bring the user back.
    eventually(SOON, "no operation runs", || {
        let operations = main.object()["status"]["operations"].take();
        let have_ended = operations.as_array().unwrap().iter().all(|it| it["state"] == "Succeeded");
        if have_ended { Ok(()) } else { Err(operations.to_string()) }
    });
    etcdctl(&main, &["role", "revoke-permission", "etcd-warden-app", "", "--prefix"]).ok();
    etcdctl(&main, &["role", "grant-permission", "etcd-warden-app", "read", "/a/", "--prefix"])
        .ok();
    etcdctl(&main, &["user", "delete", "etcd-warden-app"]).ok();
    main.until("AuthenticationReady", "False", "rejects the user etcd-warden-app");
    set_value(&shop, "main-root", "password", "second");
    until_password_is(&main, "second");
    main.until_ready();
    application.etcdctl(&format!("{CERTIFICATE} {PASSWORD}"), "get /a/1").ok();
    application.is_denied(CERTIFICATE, "put /b 1");

    let import = format!(
        "etcd-warden import next --endpoints $(<uri) --cacert ca.crt {CERTIFICATE} --user \
         root:second"
    );
    assert!(application.run(&import).ok().contains("quota: 4Gi"));

    main.change(&json!({
        "etcd": {"enableGRPCGateway": true},
        "security": {"authentication": {"tokenLifetime": "1d"}}
    }));
    main.until_ready();
    let login = block("Use the JSON gateway", "sh").trim_end().rsplit_once('\n').unwrap().0;
    let (application, script) =
        (Application::with(&shop, "main-binding"), format!("{login}\necho \"$token\""));
    let token = eventually(SOON, "the gateway answers", || application.run(&script).attempt());
    let claims = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap()).unwrap();
    let end = serde_json::from_slice::<Value>(&claims).unwrap()["exp"].as_i64().unwrap();
    assert!((end - jiff::Timestamp::now().as_second() - 86_400).abs() < 120, "{end}");
}

#[test]
#[ignore = "needs a test bed: tests/run scenarios"]
fn bindings_work_during_a_move_and_after_the_cleanup() {
    let installed = Installed::with_controller();
    let shop = installed.namespace();
    let old = Etcd::create(&shop, "old", &with_orders(secure(1, IMAGE_3_6)));
    old.until_ready();
    let source = json!({
        "members": [{
            "name": "old-0",
            "peerUrls": [format!("https://old-0.old-peer.{}.svc:2380", shop.name)]
        }],
        "clientEndpoints": [value(&shop, "old-binding", "uri")],
    });
    let mut wanted = with_orders(joining(2, IMAGE_3_6, &source));
    wanted["security"]["tls"] = json!({"caSecretName": "old-ca"});
    wanted["etcd"]["authSecretRef"] = json!({"name": "old-root"});
    let main = Etcd::create(&shop, "main", &wanted);
    main.until_joined();
    let writes = |secret| {
        Application::with(&shop, secret)
            .etcdctl(&format!("{CERTIFICATE} {PASSWORD}"), "put /orders/1 a")
            .ok()
    };
    let running = Application::with(&shop, "main-binding-orders");
    writes("main-binding");
    writes("main-binding-orders");

    set_value(&shop, "main-binding", "password", "changed");
    main.until(
        "AuthenticationReady",
        "False",
        "the password in the Secret main-binding: the users stay",
    );
    main.change(&json!({"etcd": {"bootstrapWithExistingCluster": null}}));
    main.until("AuthenticationReady", "True", "with the passwords in the Secrets");
    writes("main-binding");

    eventually(SOON, "the old Etcd is deleted", || {
        shop.kubectl(&["delete", "etcd", "old"]).attempt()
    });
    let deleted = running.run(&block("Delete the Secrets", "sh").replace("main", "old")).ok();
    assert!(deleted.contains("old-binding-orders"), "{deleted}");
    shop.kubectl(&["get", "secrets", "old-ca", "old-root"]).ok();
    main.restart_pods(&[1]);
    main.until_ready();
    eventually(SOON, "the client goes on", || {
        running.etcdctl(&format!("{CERTIFICATE} {PASSWORD}"), "put /orders/1 b").attempt()
    });
}
