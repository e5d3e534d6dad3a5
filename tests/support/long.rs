//! Chooses between the short and the long form of a test.
#![allow(dead_code, reason = "each test program uses its part of what is shared")]

/// Whether the long forms run: `tests/run --long` sets `ETCD_WARDEN_LONG`.
pub(crate) fn is_long() -> bool {
    std::env::var_os("ETCD_WARDEN_LONG").is_some()
}

/// Chooses for `cargo test`, for the tiers `cases` and `model`, which set `ETCD_WARDEN_DEEP`, or
/// for the long form.
pub(crate) fn by_depth<T>(short: T, deep: T, long: T) -> T {
    if is_long() {
        long
    } else if std::env::var_os("ETCD_WARDEN_DEEP").is_some() {
        deep
    } else {
        short
    }
}

/// Returns the step by which a test goes through its cases: `short` in `cargo test`, and
/// otherwise 1.
pub(crate) fn stride(short: usize) -> usize {
    by_depth(short, 1, 1)
}

/// Returns how many of its cases a test takes: `short` in `cargo test`, and otherwise all.
pub(crate) fn at_most(short: usize) -> usize {
    by_depth(short, usize::MAX, usize::MAX)
}

/// Whether the short forms run, as in `cargo test`.
pub(crate) fn is_short() -> bool {
    by_depth(true, false, false)
}
