//! Protobuf messages: etcd's API, its log, and the log in backups.
//! Generated from `proto/` by `cargo run --manifest-path proto/generator/Cargo.toml`.

/// etcd's API.
#[allow(missing_docs, clippy::all, clippy::pedantic, unreachable_pub, reason = "generated")]
pub mod etcdserverpb {
    include!("etcdserverpb.rs");
}

/// etcd's write-ahead log.
#[allow(missing_docs, clippy::all, clippy::pedantic, unreachable_pub, reason = "generated")]
pub mod walpb {
    include!("walpb.rs");
}

/// The log in a backup store.
#[allow(missing_docs, clippy::all, clippy::pedantic, unreachable_pub, reason = "generated")]
pub mod backuppb {
    include!("backuppb.rs");
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use crate::base::text::sha256;

    #[test]
    fn generated_code_matches_its_definitions() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let checksums = fs::read_to_string(root.join("proto/checksums")).unwrap();
        assert_eq!(checksums.lines().count(), 6);
        for line in checksums.lines() {
            let (expected, file) = line.split_once("  ").unwrap();
            let hash = sha256(&fs::read(root.join(file)).unwrap());
            assert_eq!(hash, expected, "{file}: run the generator (proto/generator)");
        }
    }
}
