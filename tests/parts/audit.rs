//! `cargo test --test audit` compiles and runs only this part of `tests/webhook`.
#![cfg(test)]
#![allow(unreachable_pub, reason = "the crate is a test")]

#[path = "../webhook/audit/mod.rs"]
mod audit;
#[path = "../support/mod.rs"]
mod support;
