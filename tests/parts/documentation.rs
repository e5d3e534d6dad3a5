//! `cargo test --test documentation` compiles and runs only this part of `tests/project`.
#![cfg(test)]
#![allow(unreachable_pub, reason = "the crate is a test")]

#[path = "../project/documentation/mod.rs"]
mod documentation;
#[path = "../support/mod.rs"]
mod support;
