//! Maps the Rust names of the fields in `spec` to their JSON names.

use super::backup::{Backup, Compression, LeaderElection, SnapshotCompaction, Store};
use super::config::{AdvertisedUrls, Bootstrap, ClientService, EtcdConfig, SecretRef, Tls};
use super::object::{SharedConfig, Spec};
use super::security::{IssuedTls, Security};
use super::source_member::SourceMember;

/// The Rust names and JSON names of the fields, for every struct in `spec`.
const TABLES: &[&[(&str, &str)]] = &[
    Spec::FIELDS,
    EtcdConfig::FIELDS,
    Bootstrap::FIELDS,
    SourceMember::FIELDS,
    AdvertisedUrls::FIELDS,
    Tls::FIELDS,
    SecretRef::FIELDS,
    ClientService::FIELDS,
    SharedConfig::FIELDS,
    Security::FIELDS,
    IssuedTls::FIELDS,
    Backup::FIELDS,
    Store::FIELDS,
    SnapshotCompaction::FIELDS,
    Compression::FIELDS,
    LeaderElection::FIELDS,
];

/// Returns the JSON name of a field. [`validator::ValidationErrors`] contains its Rust name.
pub fn json_name(field: &str) -> &str {
    TABLES
        .iter()
        .flat_map(|table| table.iter())
        .find(|(rust, _)| *rust == field)
        .map_or(field, |(_, json)| json)
}

#[cfg(test)]
mod tests {
    use super::TABLES;
    use std::collections::HashMap;

    #[test]
    fn each_rust_name_has_one_json_name() {
        let mut names = HashMap::new();
        for (rust, json) in TABLES.iter().flat_map(|table| table.iter()) {
            assert_eq!(names.entry(rust).or_insert(json), &json, "{rust} is two JSON names");
        }
    }
}
