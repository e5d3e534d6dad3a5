//! `cargo test --test manifests` compiles and runs only this part of `tests/project`.
#![cfg(test)]
#![allow(unreachable_pub, reason = "the crate is a test")]

#[path = "../project/manifests/mod.rs"]
mod manifests;
#[path = "../support/mod.rs"]
mod support;
