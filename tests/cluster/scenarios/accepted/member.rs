//! Starts real etcd as a member's pod would, and writes a key.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use etcd_warden::internal::agent::{Paths, Settings as EtcdFile, StartMode};
use etcd_warden::internal::etcd::Release;
use etcd_warden::internal::member::Config;
use etcd_warden::internal::settings;

use crate::etcds::etcd;
use crate::harness::Output;
use crate::support::pem::Authority;

/// All that decides how etcd starts.
pub struct Member {
    pub config: Config,
    pub settings: settings::Settings,
    pub variables: Vec<(String, String)>,
    pub minor: String,
}

/// A process that ends with the test.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Writes a certificate with an ECDSA key, as the controller issues it.
fn write_certificates(directory: &Path, address: &str) -> Paths {
    let (authority, ca) = (Authority::new("test CA"), directory.join("ca.crt"));
    fs::write(&ca, &authority.pem).unwrap();
    let (certificate, key) = authority.sign_host(address).write(directory, "member");
    Paths { ca, client_certificate: certificate.clone(), client_key: key.clone(), certificate, key }
}

impl Member {
    pub fn serve_client(&self) -> Result<(), String> {
        let (directory, program, endpoints) =
            (tempfile::tempdir().unwrap(), etcd(&self.minor).join("etcd"), &self.config.endpoints);
        let [_, _, high, low] = std::process::id().to_be_bytes();
        let address = format!("127.{high}.{low}.254");
        let _agent = TcpListener::bind((address.as_str(), endpoints.readiness_port)).unwrap();
        let release =
            Release::of_binary(&Output::run(Command::new(&program).arg("--version"), "").ok())
                .unwrap();
        let paths = write_certificates(directory.path(), &address);
        let content = EtcdFile {
            config: &self.config,
            ordinal: 0,
            release,
            data: &directory.path().join("data"),
            listen: &address,
            tls: (&paths, &paths),
            begin: &StartMode::New {
                token: "test".to_owned(),
                initial_cluster: self.config.initial_cluster(),
            },
        };
        let mut content = content.file().map_err(|error| error.to_string())?;
        content.as_object_mut().unwrap().extend(settings::entries(&self.settings, release.minor)?);
        let (file, log) = (directory.path().join("etcd.json"), directory.path().join("log"));
        fs::write(&file, content.to_string()).unwrap();
        let mut command = Command::new(program);
        command.envs(self.variables.clone()).arg("--config-file").arg(file);
        let mut server = Server(
            command.stdout(Stdio::null()).stderr(fs::File::create(&log).unwrap()).spawn().unwrap(),
        );

        let mut put = Command::new(etcd("3.6").join("etcdctl"));
        put.arg(format!(
            "--endpoints={}://{address}:{}",
            endpoints.client_scheme.name(),
            endpoints.client_port
        ));
        put.arg("--cacert")
            .arg(paths.ca)
            .arg("--cert")
            .arg(paths.certificate)
            .arg("--key")
            .arg(paths.key)
            .args(["put", "key", "value"]);
        let deadline = Instant::now() + Duration::from_secs(30);
        let result = loop {
            let has_port = TcpStream::connect((address.as_str(), endpoints.client_port)).is_ok();
            let written = has_port.then(|| Output::run(&mut put, "").attempt());
            match written {
                _ if server.0.try_wait().unwrap().is_some() => {
                    break Err(fs::read_to_string(&log)
                        .unwrap()
                        .lines()
                        .last()
                        .unwrap_or_default()
                        .to_owned());
                }
                Some(Ok(_)) => break Ok(()),
                Some(Err(why)) if why.contains("space exceeded") => break Err(why),
                _ if Instant::now() > deadline => break Err(format!("no write: {written:?}")),
                _ => std::thread::sleep(Duration::from_millis(50)),
            }
        };
        result.map_err(|why| format!("etcd {}: {why}", self.minor))
    }
}
