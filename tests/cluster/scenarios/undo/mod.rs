//! `backup undo`, and what Kubernetes' controllers do next.

mod file;
mod judge;
mod mistakes;
mod namespace;
mod plane;
mod world;
