//! Clients with etcd's Go library, one for each member. They write, read, watch, and renew a lease
//! of 5 s.

use std::fs::File;
use std::process::{Child, Command};

use super::shop::Shop;
use notes::Notes;

#[path = "../support/notes.rs"]
mod notes;

pub const PROGRAM: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/client");

pub struct Lasting {
    process: Child,
    address: String,
}

impl Lasting {
    pub fn build() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/client");
        let mut go = Command::new("go");
        assert!(
            go.env("CGO_ENABLED", "0")
                .args(["-C", folder, "build", "-o", PROGRAM])
                .status()
                .unwrap()
                .success()
        );
    }

    /// Runs a command of `PROGRAM`, and waits until each client is served.
    pub fn start(shop: &Shop, mut command: Command, endpoints: &[String]) -> Self {
        let address = format!("{}:8080", shop.source_address(50));
        command.args(["--read", "--lease-seconds=5", "--listen", &address]).args(endpoints);
        command.stderr(File::create(shop.directory().join("log-clients")).unwrap());
        let clients = Self { process: command.spawn().unwrap(), address };
        let is_served = (0..100).any(|_| {
            std::thread::sleep(std::time::Duration::from_millis(700));
            clients.take_each().iter().all(|notes| notes.answered > 0)
        });

        assert!(is_served, "the clients never connected");
        clients
    }

    fn get(&self, path: &str) -> Vec<u8> {
        let mut curl = Command::new("curl");
        curl.args(["-fsSg", "--noproxy", "*", "--retry", "5", "--retry-connrefused"]);
        let output = curl.arg(format!("http://{}/{path}", self.address)).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    pub fn grow(&self, megabytes: u32) {
        self.get(&format!("grow/{megabytes}"));
    }

    pub fn fragment(&self, megabytes: u32) {
        self.get(&format!("fragment/{megabytes}"));
    }

    pub fn move_to(&self, endpoints: &[String]) {
        self.get(&format!("move?to={}", endpoints.join(",")));
    }

    fn take_each(&self) -> Vec<Notes> {
        serde_json::from_slice(&self.get("notes")).unwrap()
    }

    /// Returns what all clients together have noticed since the last call.
    pub fn take(&self) -> Notes {
        let mut all = Notes::default();
        for notes in self.take_each() {
            all.answered += notes.answered;
            all.failed.extend(notes.failed);
            all.lost.extend(notes.lost);
            all.pause = all.pause.max(notes.pause);
            all.elections = all.elections.max(notes.elections);
        }

        all
    }
}

impl Drop for Lasting {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
