//! Compares what etcd-warden knows of etcd-druid with that project's own files, without an API
//! server.

pub mod cases;
mod differences;
mod examples;
pub mod facts;
mod knowledge;
