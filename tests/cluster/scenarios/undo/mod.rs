//! `backup undo`, and what Kubernetes' controllers do next.

mod command;
mod file;
mod judge;
mod layouts;
mod mistakes;
mod namespace;
mod plane;
mod world;
