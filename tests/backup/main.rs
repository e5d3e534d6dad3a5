//! Backs up real clusters, and recovers them. The members are processes on addresses of the
//! loopback network. `tests/run backup` builds etcd and the object stores, and runs the tests.
#![allow(unreachable_pub, reason = "the crate is a test")]
#![allow(clippy::manual_assert_eq, reason = "a failure would print megabytes of keys")]

// Clippy recognizes helpers as test code only under this attribute.
#[cfg(test)]
mod bad_luck;
#[cfg(test)]
mod client;
#[cfg(test)]
mod cluster;
#[cfg(test)]
mod damage;
#[cfg(test)]
mod dead_member;
#[cfg(test)]
#[path = "../cluster/harness/dice.rs"]
mod dice;
#[cfg(test)]
mod druid;
#[cfg(test)]
#[path = "../support/druid.rs"]
mod druid_files;
#[cfg(test)]
#[path = "../support/etcds.rs"]
mod etcds;
#[cfg(test)]
mod exact;
#[cfg(test)]
mod files;
#[cfg(test)]
#[path = "../agent/gateway.rs"]
mod gateway;
#[cfg(test)]
mod heads;
#[cfg(test)]
mod history;
#[cfg(test)]
mod import;
#[cfg(test)]
mod independent;
#[cfg(test)]
#[path = "../support/listener.rs"]
mod listener;
#[cfg(test)]
mod members;
#[cfg(test)]
#[path = "../support/pem.rs"]
#[allow(dead_code, reason = "each test program uses its part of what is shared")]
mod pem;
#[cfg(test)]
mod places;
#[cfg(test)]
mod power_cut;
#[cfg(test)]
mod processes;
#[cfg(test)]
mod program;
#[cfg(test)]
mod providers;
#[cfg(test)]
mod relay;
#[cfg(test)]
mod released;
#[cfg(test)]
mod rescue;
#[cfg(test)]
mod s3;
#[cfg(test)]
#[path = "../support/seed.rs"]
mod seed;
#[cfg(test)]
mod stores;
#[cfg(test)]
mod timelines;
#[cfg(test)]
mod undo;
#[cfg(test)]
mod undo_history;
