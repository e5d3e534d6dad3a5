//! Tests `lint` with the project's own manifests and fixtures, with random texts, and as a program.
#![allow(unreachable_pub, reason = "the crate is a test")]

// Clippy only recognizes test helpers in modules with this attribute.
#[cfg(test)]
mod compared;
#[cfg(test)]
mod controller;
#[cfg(test)]
mod formats;
#[cfg(test)]
mod hooks;
#[cfg(test)]
mod layouts;
#[cfg(test)]
mod limits;
#[cfg(test)]
mod placeholders;
#[cfg(test)]
mod process;
#[cfg(test)]
mod program;
#[cfg(test)]
mod repositories;
#[cfg(test)]
#[path = "../support/reviews.rs"]
#[allow(dead_code, reason = "each test program uses its part of what is shared")]
mod reviews;
#[cfg(test)]
mod saved;
#[cfg(test)]
#[path = "../support/spec_values.rs"]
mod spec_values;
#[cfg(test)]
mod streams;
#[cfg(test)]
mod underlined;
#[cfg(test)]
mod verdicts;
#[cfg(test)]
mod wrapped;
#[cfg(test)]
mod written;
