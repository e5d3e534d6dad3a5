//! The seed of random cases. One commit always runs the same cases, and the next one runs others.

use std::process::Command;

/// Returns `ETCD_WARDEN_SEED`, or a number that depends only on the commit. Prints it, for a failed
/// test.
pub fn seed() -> u64 {
    let given = std::env::var("ETCD_WARDEN_SEED").ok().filter(|text| !text.is_empty());
    let seed =
        given.map_or_else(of_commit, |text| text.parse().expect("ETCD_WARDEN_SEED is a number"));
    println!("ETCD_WARDEN_SEED={seed}");
    seed
}

/// Sources without Git always get the same number.
fn of_commit() -> u64 {
    let arguments = ["-C", env!("CARGO_MANIFEST_DIR"), "rev-parse", "HEAD"];
    let commit =
        Command::new("git").args(arguments).output().map_or_default(|output| output.stdout);
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, &commit)
}
