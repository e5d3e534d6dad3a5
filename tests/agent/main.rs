//! Runs agents as processes, with real etcd, on addresses of the loopback network. The API server
//! is a small one in memory, and the test takes the place of the controller. The tests need root,
//! because each member has a hosts file of its own. `tests/run agent` builds etcd and runs them.
#![allow(unreachable_pub, reason = "the crate is a test")]

// Clippy recognizes helpers as test code only under this attribute.
#[cfg(test)]
mod api;
#[cfg(test)]
mod certificates;
#[cfg(test)]
mod comparing;
#[cfg(test)]
mod disk;
#[cfg(test)]
mod drawn;
#[cfg(test)]
mod faults;
#[cfg(test)]
mod files;
#[cfg(test)]
mod forming;
#[cfg(test)]
mod gateway;
#[cfg(test)]
mod health;
#[cfg(test)]
#[path = "../support/history.rs"]
mod history;
#[cfg(test)]
mod identity;
#[cfg(test)]
mod importing;
#[cfg(test)]
mod interrupted;
#[cfg(test)]
mod joining;
#[cfg(test)]
mod lasting;
#[cfg(test)]
mod log;
#[cfg(test)]
#[path = "../support/long.rs"]
mod long;
#[cfg(test)]
mod metrics;
#[cfg(test)]
mod network;
#[cfg(test)]
mod old_sources;
#[cfg(test)]
#[path = "../support/pipe.rs"]
mod pipe;
#[cfg(test)]
mod rejected;
#[cfg(test)]
mod restarts;
#[cfg(test)]
mod restoring;
#[cfg(test)]
#[path = "../support/seed.rs"]
mod seed;
#[cfg(test)]
mod settings;
#[cfg(test)]
mod shop;
#[cfg(test)]
mod slow_disk;
#[cfg(test)]
mod source;
#[cfg(test)]
mod tasks;
#[cfg(test)]
mod tls;
#[cfg(test)]
mod volumes;
#[cfg(test)]
mod writer;
