//! `cargo test --test fixtures` compiles and runs only this part of `tests/webhook`.
#![cfg(test)]
#![allow(unreachable_pub, reason = "the crate is a test")]

#[path = "../webhook/fixtures.rs"]
mod fixtures;
#[path = "../support/mod.rs"]
mod support;
