//! The seed of random cases. One commit always runs the same cases, and the next one runs others.

/// Returns `ETCD_WARDEN_SEED`, or a number that depends only on the version and the commit. Prints it, for a failed test.
pub fn seed() -> u64 {
    let of_commit =
        || crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, env!("VERSION_WITH_COMMIT").as_bytes());
    let given = std::env::var("ETCD_WARDEN_SEED").ok().filter(|text| !text.is_empty());
    let seed = given.map_or_else(of_commit, |text| text.parse().expect("ETCD_WARDEN_SEED is a number"));
    println!("ETCD_WARDEN_SEED={seed}");
    seed
}
