//! `cargo test --test compat` compiles and runs only this part of `tests/project`.
#![cfg(test)]
#![allow(unreachable_pub, reason = "the crate is a test")]

#[path = "../project/compat.rs"]
mod compat;
#[path = "../support/mod.rs"]
mod support;
