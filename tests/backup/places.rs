//! Backups work where etcdctl and curl do: with their certificates and file systems. What they
//! can't contain is named.

use std::fs;
use std::io::Write as _;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use super::bad_luck::store_in;
use super::client::Client;
use super::cluster::{Cluster, Network};
use super::etcds::etcd;
use super::exact::start_backup;
use super::files::{alone, save};
use super::program::{command, count_fulls, until};
use super::relay::read_head;
use super::undo::{assert_fails, run, upload};

struct Running(Child);

impl Running {
    fn start(command: &mut Command, directory: &Path, line: &str) -> Self {
        Self(
            command
                .current_dir(directory)
                .args(line.split_whitespace())
                .stdout(Stdio::null())
                .spawn()
                .unwrap(),
        )
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

fn shell(directory: &Path, script: &str) {
    let output = Command::new("sh").current_dir(directory).args(["-ec", script]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn certificates_as_openssl_writes_them_work() {
    let (folder, network) = (tempfile::tempdir().unwrap(), Network::next());
    let (directory, host) = (folder.path(), network.address(0));

    // The server's is its own CA. Those of the clients have no extensions, and so version 1.
    shell(directory, &format!(
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout server.key -out server.crt -subj /CN=server -addext subjectAltName=IP:{host}
         openssl req -x509 -key server.key -out other.crt -subj /CN=other -addext subjectAltName=IP:{host}
         openssl genrsa -traditional -out rsa.key
         openssl ecparam -genkey -name prime256v1 -out ec.key
         openssl ecparam -genkey -name secp521r1 -out large.key
         openssl genpkey -algorithm ed25519 -out ed.key
         for it in rsa ec large ed; do
           openssl req -new -key $it.key -subj /CN=root | openssl x509 -req -CA server.crt -CAkey server.key | openssl x509 -text >$it.crt
         done"
    ));

    let url = format!("https://{host}:2379");
    for (trust, clients) in [
        ("", &[""][..]),
        ("--client-cert-auth --trusted-ca-file server.crt", &["rsa", "ec", "large", "ed"]),
    ] {
        let flags = format!(
            "--data-dir data --log-level panic --listen-client-urls {url} --advertise-client-urls \
             {url} --listen-peer-urls http://{host}:2380 --cert-file server.crt --key-file \
             server.key {trust}"
        );
        let _etcd = Running::start(&mut Command::new(etcd("3.6").join("etcd")), directory, &flags);

        for name in clients {
            let store = tempfile::tempdir().unwrap();
            let own = if name.is_empty() {
                String::new()
            } else {
                format!("--cert {name}.crt --key {name}.key")
            };
            let line = format!(
                "run {} --data-dir data --endpoint {host}:2379 --cacert server.crt {own}",
                store.path().display()
            );

            let _backup = Running::start(&mut command(&[]), directory, &line);
            until(&format!("{name} takes a snapshot"), || count_fulls(store.path()) == 1);
            assert_fails(
                &alone(
                    directory,
                    &format!("import main --endpoints {url} --cacert other.crt {own}"),
                ),
                "invalid peer certificate",
            );
        }

        // Flags that don't fit the member's TLS end the backup.
        let mut wrong = vec![("", "the member has TLS"), ("--cacert other.crt", "certificate")];
        wrong.extend((!trust.is_empty()).then_some(("--cacert server.crt", "certificate")));
        for (flags, expected) in wrong {
            let line = format!("run . --data-dir data --endpoint {host}:2379 {flags}");
            let mut backup = Running::start(command(&[]).stderr(Stdio::piped()), directory, &line);
            until(&format!("{line} fails"), || backup.0.try_wait().unwrap().is_some());
            let error = std::io::read_to_string(backup.0.stderr.take().unwrap()).unwrap();
            assert!(!backup.0.wait().unwrap().success() && error.contains(expected), "{error}");
        }

        let config = format!(
            "current-context: it\ncontexts: [{{name: it, context: {{cluster: it, user: it}}}}]\n\
             clusters: [{{name: it, cluster: {{server: '{url}', insecure-skip-tls-verify: \
             true}}}}]\n\
             users: [{{name: it, user: {{client-certificate: rsa.crt, client-key: rsa.key}}}}]\n"
        );
        fs::write(directory.join("kubeconfig"), config).unwrap();

        // etcd checks the certificate as an API server does, and then doesn't know the path.
        assert_fails(
            &alone(directory, "backup save main new.db --kubeconfig kubeconfig"),
            "there is no Etcd default/main",
        );
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn keys_of_the_v2_api_are_never_dropped_silently() {
    let cluster = Cluster::start_with("3.5", 1, &["--enable-v2"]);
    let ((store, text), directory) = (store_in(&cluster), cluster.directory());
    let import = || alone(directory, &format!("import main --endpoints {}", cluster.url(0)));
    let warns =
        |output: std::process::Output| String::from_utf8_lossy(&output.stderr).contains("v2 API");
    let backup = start_backup(&cluster, &text, &[]);

    assert!(!warns(run(&cluster, &["verify", &text])));
    assert!(!warns(import()));
    assert!(!backup.log().contains("v2 API"));

    shell(
        directory,
        &format!("curl --fail --noproxy '*' -X PUT -d value=1 {}/v2/keys/leader", cluster.url(0)),
    );
    upload(&mut Client::new(cluster.client(0)), &store);

    assert!(backup.log().contains("v2 API"));
    assert!(warns(import()));
    for target in ["by-the-wal", "by-the-snapshot"] {
        assert!(warns(run(&cluster, &["verify", &text])), "{target}");
        assert!(warns(run(&cluster, &["restore", &text, target])), "{target}");
        assert!(run(&cluster, &["now", &text]).status.success());
    }
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn directory_without_hard_links_is_a_store() {
    let cluster = Cluster::start("3.6", 1);
    let ((store, text), directory) = (store_in(&cluster), cluster.directory());

    // What the kernel answers on an SMB share.
    fs::write(
        directory.join("share.c"),
        "#include <errno.h>\nint linkat() { errno = EOPNOTSUPP; return -1; }",
    )
    .unwrap();
    shell(
        directory,
        "cc -shared -fPIC -o share.so share.c; ! LD_PRELOAD=./share.so ln share.c link",
    );

    let line = format!("run {text} --data-dir data-0 --endpoint {} --period 1s", cluster.url(0));
    let _backup = Running::start(
        command(&[]).env("LD_PRELOAD", directory.join("share.so")),
        directory,
        &line,
    );
    until("there is a snapshot", || count_fulls(&store) == 1);
    cluster.until_writable();
    upload(&mut Client::new(cluster.client(0)), &store);
    assert!(run(&cluster, &["verify", &text]).status.success());
}

#[test]
#[ignore = "needs etcd: tests/run backup"]
fn plain_customer_key_and_bucket_in_the_host_reach_the_store() {
    let cluster = Cluster::start("3.6", 1);
    let (proxy, directory) = (TcpListener::bind("127.0.0.1:0").unwrap(), cluster.directory());
    save(&cluster, "file.db");
    let address = proxy.local_addr().unwrap();
    let secret = serde_json::json!({
        "accessKeyID": "me",
        "secretAccessKey": "made-up",
        "region": "here",
        "endpoint": "http://store.localhost",
        "s3ForcePathStyle": false, "sseCustomerKey": "a-key-of-32-plain-characters-!!!",
    });

    fs::create_dir(directory.join("secret")).unwrap();
    fs::write(directory.join("secret/it.json"), secret.to_string()).unwrap();
    let line = "import file.db s3://backups/main --credentials secret";
    let _import = Running::start(
        command(&[]).env("HTTP_PROXY", format!("http://{address}")),
        directory,
        line,
    );
    proxy.set_nonblocking(true).unwrap();

    let mut head = String::new();
    until("it asks for an object", || {
        let Ok((mut client, _)) = proxy.accept() else { return false };
        head = <[String; 2]>::from(read_head(&mut client).unwrap()).concat();
        client
            .write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n<ListBucketResult/>")
            .unwrap();
        !head.contains("list-type")
    });

    assert!(head.contains(" http://backups.store.localhost/main/"), "{head}");
    assert!(head.contains("customer-key: YS1rZXktb2YtMzItcGxhaW4tY2hhcmFjdGVycy0hISE="), "{head}");
}
