//! Tests that the repository agrees with the program: the manual, the manifests, and what releases
//! have stored.
#![cfg(test)]
#![allow(unreachable_pub, reason = "the crate is a test")]

mod compat;
mod dependencies;
mod documentation;
mod etcd_releases;
mod history;
mod layers;
mod links;
mod manifests;
mod releases;
#[path = "../support/mod.rs"]
mod support;
mod tiers;
