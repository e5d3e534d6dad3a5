//! How much space a member needs on its volume. Every advice and autoscaling take their sizes from
//! here.

/// The size of a new Etcd's volumes, which is that for the default quota.
pub(crate) const DEFAULT_CAPACITY: &str = "24Gi";

const MEBIBYTE: u64 = 1 << 20;
/// How many WAL files etcd keeps by default.
const DEFAULT_WAL_FILES: u64 = 5;
const WAL_FILE_BYTES: u64 = 64 * MEBIBYTE;

/// Returns the bytes that the WAL takes with this value of the setting `max-wals`.
pub(crate) fn wal_bytes(files: Option<u64>) -> u64 {
    // etcd also preallocates the next WAL file.
    files.unwrap_or(DEFAULT_WAL_FILES).saturating_add(1).saturating_mul(WAL_FILE_BYTES)
}

/// Returns the size of a volume for a quota, in bytes that are whole mebibytes.
///
/// A restore needs three times the quota. With a small quota, the WAL next to the two copies of a
/// defragmentation takes more than that.
pub(crate) fn capacity_for(quota_bytes: u64, wal_bytes: u64) -> u64 {
    let bytes = quota_bytes.saturating_mul(2).saturating_add(quota_bytes.max(wal_bytes));
    bytes.div_ceil(MEBIBYTE).saturating_mul(MEBIBYTE)
}

/// Writes bytes as a quantity, in the largest unit that is exact.
pub(crate) fn quantity(bytes: u64) -> String {
    for (bits, unit) in [(30, "Gi"), (20, "Mi"), (10, "Ki")] {
        if bytes.trailing_zeros() >= bits {
            return format!("{}{unit}", bytes >> bits);
        }
    }
    bytes.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::DEFAULT_QUOTA;
    use crate::etcd::checks::Quantity;

    #[test]
    fn capacity_has_room_for_a_restore_and_the_wal() {
        for (quota, files, expected) in [
            (DEFAULT_QUOTA, None, DEFAULT_CAPACITY),
            ("1G", None, "2862Mi"),
            ("100Mi", None, "584Mi"),
            ("1Gi", Some(31), "4Gi"),
        ] {
            let bytes = Quantity::read(quota).unwrap().rounded_up().unwrap();
            assert_eq!(quantity(capacity_for(bytes, wal_bytes(files))), expected, "{quota}");
        }
    }
}
