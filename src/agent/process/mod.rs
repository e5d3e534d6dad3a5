//! etcd as a child process: the configuration file, the container log, and the exit.

pub(crate) mod child;
pub(crate) mod log_lines;
pub(crate) mod reap;
pub(crate) mod settings;
pub(crate) mod streams;
