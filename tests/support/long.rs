//! Chooses between the short and the long form of a test.

/// Whether the long forms run: `tests/run --long` sets `ETCD_WARDEN_LONG`.
pub fn is_long() -> bool {
    std::env::var_os("ETCD_WARDEN_LONG").is_some()
}
