//! Generates the messages of etcd's API and of the logs from their definitions in `proto/`.

use std::error::Error;
use std::path::Path;
use std::process::Command;

const DEFINITIONS: [&str; 3] = ["proto/backup.proto", "proto/etcd.proto", "proto/wal.proto"];
const GENERATED: [&str; 3] =
    ["src/base/pb/backuppb.rs", "src/base/pb/etcdserverpb.rs", "src/base/pb/walpb.rs"];
/// Has the hashes of all these files. A unit test checks them.
const CHECKSUMS: &str = "proto/checksums";

fn main() -> Result<(), Box<dyn Error>> {
    std::env::set_current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."))?;
    prost_build::Config::new()
        .out_dir("src/base/pb")
        .compile_fds(protox::compile(DEFINITIONS, ["proto"])?)?;

    let hashed = Command::new("sha256sum").args(DEFINITIONS).args(GENERATED).output()?;
    if !hashed.status.success() {
        return Err(String::from_utf8_lossy(&hashed.stderr).into());
    }

    std::fs::write(CHECKSUMS, hashed.stdout)?;
    Ok(())
}
