//! The `etcd-warden` command.

use std::process::ExitCode;

fn main() -> ExitCode {
    etcd_warden::internal::run(std::env::args_os())
}
