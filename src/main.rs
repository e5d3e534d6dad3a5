//! The `etcd-warden` command.

use std::process::ExitCode;

use etcd_warden::cli;

fn main() -> ExitCode {
    cli::run(std::env::args_os())
}
