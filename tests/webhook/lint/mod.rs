//! Tests `lint` with the project's own manifests and fixtures, with random texts, and as a program.

mod compared;
mod controller;
mod formats;
mod hooks;
mod layouts;
mod limits;
mod placeholders;
mod process;
mod program;
mod repositories;
mod saved;
mod streams;
mod underlined;
mod verdicts;
mod wrapped;
mod written;
