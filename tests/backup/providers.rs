//! The whole way of a backup with a server for each type of store: take, list, expire, recover.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::bad_luck::{get, put_and_wait_for_list};
use super::cluster::{Cluster, Network};
use super::etcds::part;
use super::gateway::post;
use super::program::{Backup, succeed, until};
use super::relay::read_head;

/// The account of azurite and its published key.
const ACCOUNT: &str = "devstoreaccount1";
const KEY: &str =
    "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==";

/// A server with a container `backups`. It is killed when this is dropped.
pub struct Server {
    process: Child,
    pub address: SocketAddr,
    pub directory: tempfile::TempDir,
    _network: Network,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl Server {
    /// Starts a program that bed parts contain.
    fn start(name: &str, command: impl FnOnce(&Path, SocketAddr, &Path) -> Command) -> Self {
        let (part, directory) = (part(name), tempfile::tempdir().unwrap());
        let network = Network::next();
        let address = SocketAddr::from((network.address(0), 9000));
        let mut command = command(&part, address, directory.path());
        let log = File::create(directory.path().join("log")).unwrap();
        let process = command
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        let server = Self { process, address, directory, _network: network };
        until("the store listens", || TcpStream::connect(address).is_ok());
        server
    }

    /// Starts an S3 server, which keeps the objects as files in `data/backups`. Returns the
    /// credentials, too.
    pub fn start_s3() -> (Self, PathBuf) {
        let server = Self::start("s3", |part, address, directory| {
            fs::create_dir_all(directory.join("data/backups")).unwrap();
            let mut command = Command::new(part.join("versitygw"));
            command
                .args(["--port", &address.to_string(), "--quiet", "posix"])
                .arg(directory.join("data"));
            command.env("ROOT_ACCESS_KEY", "me").env("ROOT_SECRET_KEY", "hidden-key");
            command
        });

        let files = [
            ("region", "us-east-1\n"),
            ("accessKeyID", "me\n"),
            ("secretAccessKey", "hidden-key\n"),
        ];
        let credentials = server.credentials(&files);
        (server, credentials)
    }

    /// Writes the files of a Secret.
    fn credentials(&self, files: &[(&str, &str)]) -> PathBuf {
        let directory = self.directory.path().join("credentials");
        fs::create_dir(&directory).unwrap();
        for (name, text) in files {
            fs::write(directory.join(name), text).unwrap();
        }
        directory
    }
}

/// Takes, lists, expires and recovers backups of a database with so many megabytes. With more than
/// 8, a full snapshot is uploaded in parts.
async fn whole_way(store: &str, flags: &[&str], megabytes: usize) {
    let mut cluster = Cluster::start("3.6", 1);
    for number in 0..megabytes {
        let value: Vec<u8> = std::iter::repeat_with(|| fastrand::u8(..)).take(1_000_000).collect();
        let put = json!({
            "key": STANDARD.encode(format!("large-{number}")),
            "value": STANDARD.encode(value)
        });
        cluster.ask(0, "/v3/kv/put", &put).unwrap();
    }

    let retention = ["--full-every", "3s", "--keep", "1", "--keep-log", "1s"];
    let backup = Backup::start(&cluster, 0, store, &[flags, &retention].concat());
    put_and_wait_for_list(&cluster, store, flags, "first").await;
    until("old backups have expired", || {
        backup.log().matches("deletes expired backups").count() > 1
    });
    put_and_wait_for_list(&cluster, store, flags, "last").await;

    assert!(!backup.log().contains("expired backups stay"), "{}", backup.log());
    backup.stop();
    let listed = succeed(&cluster, &[&["list", store], flags].concat());
    assert!(listed.lines().count() < 14, "{listed}");

    let recovered = cluster.directory().join("recovered");
    succeed(&cluster, &[&["restore", store, recovered.to_str().unwrap()], flags].concat());
    cluster.replace_by(&recovered);
    assert!(get(&cluster, "first"));
    assert!(get(&cluster, "last"));
    assert!(get(&cluster, "large-0"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn s3_has_the_whole_way() {
    let (server, credentials) = Server::start_s3();
    let url = format!("http://{}", server.address);
    let flags = ["--credentials", credentials.to_str().unwrap(), "--endpoint-url", &url];
    whole_way("s3://backups/etcd/main", &flags, 12).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn azure_has_the_whole_way() {
    let server = Server::start("azure", |part, address, directory| {
        let mut command = Command::new("node");
        command.arg(part.join("node_modules/azurite/dist/src/blob/main.js"));
        command.args(["--silent", "--disableTelemetry", "--skipApiVersionCheck"]);
        command.args([
            "--blobHost",
            &address.ip().to_string(),
            "--blobPort",
            &address.port().to_string(),
        ]);
        command.arg("--location").arg(directory.join("data"));
        command
    });

    create_azure_container(server.address);
    let credentials = server.credentials(&[("storageAccount", ACCOUNT), ("storageKey", KEY)]);
    let url = format!("http://{}/{ACCOUNT}", server.address);
    let flags = ["--credentials", credentials.to_str().unwrap(), "--endpoint-url", &url];
    whole_way("azure://backups/etcd/main", &flags, 12).await;
}

/// Creates the container `backups`, with a request that is signed with the account's key.
fn create_azure_container(address: SocketAddr) {
    let date = jiff::Timestamp::now().strftime("%a, %d %b %Y %H:%M:%S GMT");
    let headers = format!("x-ms-date:{date}\nx-ms-version:2021-08-06");
    let signed =
        format!("PUT{}{headers}\n/{ACCOUNT}/{ACCOUNT}/backups\nrestype:container", "\n".repeat(12));
    let key = hmac::Key::new(hmac::HMAC_SHA256, &STANDARD.decode(KEY).unwrap());
    let signature = STANDARD.encode(hmac::sign(&key, signed.as_bytes()));
    let mut stream = TcpStream::connect(address).unwrap();
    let request = format!(
        "PUT /{ACCOUNT}/backups?restype=container HTTP/1.0\r\nhost: {address}\r\n{}\r\n\
         content-length: 0\r\n\
         authorization: SharedKey {ACCOUNT}:{signature}\r\n\r\n",
        headers.replace('\n', "\r\n"),
    );

    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    assert!(answer.contains(" 201 "), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd: tests/run backup"]
async fn google_has_the_whole_way() {
    let server = Server::start("gcs", |part, address, _| {
        let mut command = Command::new(part.join("fake-gcs-server"));
        command.args(["-scheme", "http", "-backend", "memory", "-host", &address.ip().to_string()]);
        command.args(["-port", &address.port().to_string(), "-public-host", &address.to_string()]);
        command
    });

    post(server.address, "/storage/v1/b?project=x", &json!({"name": "backups"})).unwrap();
    let url = format!("http://{}", translate(server.address));

    // The server has no uploads in parts. The database can have three times the size of its values,
    // since each write copies them.
    whole_way("gs://backups/etcd/main", &["--endpoint-url", &url], 1).await;
}

/// Returns an address at which the server behaves as Google's does: it takes uploads that aren't
/// signed, and returns an `ETag` for each object.
fn translate(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // A client that has gone needs no answer.
            std::thread::spawn(move || translate_request(client, address, server).ok());
        }
    });
    address
}

fn translate_request(
    mut client: TcpStream,
    address: SocketAddr,
    server: SocketAddr,
) -> io::Result<()> {
    let (line, headers) = read_head(&mut client)?;
    let line = if line.starts_with("PUT") {
        line.replace(" HTTP/", "?X-Goog-Algorithm=x HTTP/")
    } else {
        line
    };
    let headers = headers.replace(&address.to_string(), &server.to_string());
    let mut server = TcpStream::connect(server)?;

    // Each connection has one request, so that only its beginning is translated.
    write!(server, "{line}\r\nconnection: close\r\n{headers}")?;
    let (mut from, mut to) = (client.try_clone()?, server.try_clone()?);
    std::thread::spawn(move || {
        // The server must notice a client that has gone in the middle of an upload: it keeps a lock
        // until then.
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
    });

    let (line, headers) = read_head(&mut server)?;
    let tag = if headers.to_lowercase().contains("\netag:") { "" } else { "etag: \"0\"\r\n" };
    write!(client, "{line}\r\n{tag}{headers}")?;
    io::copy(&mut server, &mut client)?;
    client.shutdown(Shutdown::Both)
}
