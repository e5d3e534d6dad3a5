//! `cargo test --test lint` compiles and runs only this part of `tests/webhook`.
#![cfg(test)]
#![allow(unreachable_pub, reason = "the crate is a test")]

#[path = "../webhook/lint/mod.rs"]
mod lint;
#[path = "../support/mod.rs"]
mod support;
