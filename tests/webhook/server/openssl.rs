//! Tests the certificates that OpenSSL writes and Go accepts, with curl as the client.

use std::fs::{self, File};
use std::path::Path;

use crate::support::process::{Process, command, isolated};
use crate::support::until;

/// Without extensions, OpenSSL before 3.2 writes version 1.
const CERTIFICATES: &str = r#"
    openssl ecparam -name prime256v1 -genkey -out own.key
    sed 's/EC PRIVATE/RSA PRIVATE/' own.key >mislabelled.key
    openssl genrsa -out short.key 1024
    for ca in ca twin; do
      openssl ecparam -name prime256v1 -genkey -out $ca.key
      openssl req -x509 -key $ca.key -subj /CN=ca -out $ca.crt
    done
    for name in listed unlisted; do openssl req -x509 -key own.key -subj /CN=client/O=$name -out $name.crt; done
    sign() { # NAME CA COMMON_NAME DAYS [EXTENSIONS]
      printf "$5" >extensions
      openssl req -new -key own.key -subj /CN=$3 |
        openssl x509 -req -sha512 -CA $2.crt -CAkey $2.key -set_serial 1 -days $4 ${5:+-extfile extensions} -out $1.crt
    }
    policy=certificatePolicies=critical,1.2.3.4
    sign server ca server 1 "$policy\nsubjectAltName=IP:127.0.0.1"
    sign plain ca client 1
    sign policy ca client 1 $policy
    sign forged twin client 1 $policy
    sign renamed ca other 1 $policy
    sign expired ca client 0 $policy
    sign serving ca client 1 "$policy\nextendedKeyUsage=serverAuth"
    sign unknown ca client 1 1.2.3.5=critical,DER:0500
    sign pinned twin client/O=pinned 1 basicConstraints=CA:FALSE
    cp own.key pinned.key
    sign delegated pinned client 1 basicConstraints=CA:FALSE
    cat ca.crt listed.crt pinned.crt >clients.crt
"#;

const SERVE: [&str; 4] =
    ["serve", "--listen=127.0.0.1:0", "--probes-listen=127.0.0.1:0", "--log-format=json"];

/// Starts a server whose standard error is the file `log`.
async fn spawn_logging(folder: &Path, flags: &[&str]) -> Process {
    let log = folder.join("log");
    let child = command(folder)
        .args(SERVE)
        .args(flags)
        .stderr(File::create(&log).unwrap())
        .spawn()
        .unwrap();
    let address = |name: &str| {
        let text = fs::read_to_string(&log).unwrap();
        text.split_once(&format!("\"{name}\":\""))?.1.split_once('"')?.0.parse().ok()
    };

    until("the server listens", async || address("https").is_some() && address("probes").is_some())
        .await;
    Process {
        child,
        https: address("https").unwrap(),
        probes: address("probes").unwrap(),
        ca: folder.join("ca.crt"),
    }
}

fn is_answered(server: &Process, folder: &Path, certificate: &str, version: &str) -> bool {
    let mut curl = isolated("curl", folder);
    curl.args([
        "--disable",
        "--noproxy",
        "*",
        "--cacert",
        "ca.crt",
        "--key",
        "own.key",
        "--tls-max",
        version,
        "--max-time",
        "90",
    ]);
    curl.args([
        "--cert",
        &format!("{certificate}.crt"),
        &format!("https://{}/validate", server.https),
    ]);
    curl.output().unwrap().status.success()
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn certificates_work_or_the_log_names_the_cause() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    let made = isolated("bash", folder).args(["-ec", CERTIFICATES]).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    let flags = [
        "--tls-cert=server.crt",
        "--tls-key=mislabelled.key",
        "--client-ca=clients.crt",
        "--client-names=client",
    ];
    let server = spawn_logging(folder, &flags).await;
    let log = || fs::read_to_string(folder.join("log")).unwrap();
    until("the certificate has expired", async || !is_answered(&server, folder, "expired", "1.3"))
        .await;
    for version in ["1.2", "1.3"] {
        for name in ["plain", "policy", "listed", "pinned"] {
            assert!(is_answered(&server, folder, name, version), "{name}, {version}: {}", log());
        }
        for (name, cause) in [
            ("forged", "add its issuer"),
            ("unlisted", "add its issuer"),
            ("delegated", "add its CA"),
            ("renamed", "--client-names"),
            ("expired", "has expired"),
            ("serving", "clientAuth"),
            ("unknown", "extension 1.2.3.5"),
        ] {
            assert!(!is_answered(&server, folder, name, version), "{name}, {version}");
            until(cause, async || log().contains(cause)).await;
        }
    }
    assert_eq!(
        log().matches("TLS handshake failed").count(),
        6,
        "each cause is logged once: {}",
        log()
    );

    for (key, cause) in
        [("--tls-key=ca.key", "the key that belongs"), ("--tls-key=short.key", "2048")]
    {
        let mut command = command(folder);
        command.args(SERVE).args([flags[0], key]);
        let error = String::from_utf8(command.output().unwrap().stderr).unwrap();
        assert!(error.contains(cause), "{error}");
    }
}
