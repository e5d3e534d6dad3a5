//! etcd as a child process: the configuration file, the container log, and the exit.

pub mod child;
pub mod log_lines;
pub mod reap;
pub mod settings;
pub mod streams;
