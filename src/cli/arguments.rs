//! Rewrites the arguments before parsing, for the habits of kubectl's users.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::Command;

/// The flags with a value that kubectl also takes before its command.
const GLOBAL: [&str; 4] = ["-n", "--namespace", "--context", "--kubeconfig"];

/// The commands that ignore the [`GLOBAL`] flags, which a shell alias may put before every command.
const OFFLINE: [&str; 3] = ["explain", "help", "version"];

/// Whether kubectl runs the program as its plugin.
pub(super) fn is_plugin(arguments: &[OsString]) -> bool {
    let name = arguments.first().and_then(|program| Path::new(program).file_name());
    name.is_some_and(|name| name.as_encoded_bytes().starts_with(b"kubectl-"))
}

/// Puts the command first. If none is named, the program serves, and the plugin without any
/// argument prints its help.
pub(super) fn normalize(root: &Command, arguments: Vec<OsString>) -> Vec<OsString> {
    let mut arguments = with_command_first(root, &arguments).unwrap_or(arguments);
    if !is_plugin(&arguments) {
        return with_default_command(arguments);
    }

    if arguments.len() == 1 {
        arguments.push("--help".into());
    }
    arguments
}

/// Moves kubectl's global flags behind the name of the command. Returns `None` if no command
/// follows the flags.
fn with_command_first(root: &Command, arguments: &[OsString]) -> Option<Vec<OsString>> {
    let mut rest = arguments.iter();
    let mut names = vec![rest.next()?];
    let mut flags = Vec::new();
    let mut command = Some(root);
    while let Some(parent) = command.filter(|command| command.has_subcommands()) {
        let word = rest.next()?;
        match word.to_str()? {
            flag if GLOBAL.contains(&flag) => flags.extend([word, rest.next()?]),
            // The value is in the same word, as in `-nshop` or `--context=prod`.
            flag if flag.starts_with("-n") || GLOBAL.contains(&flag.split('=').next()?) => {
                flags.push(word);
            }
            flag if flag.starts_with('-') => return None,
            name => {
                names.push(word);
                command = parent.find_subcommand(name);
            }
        }
    }

    if names.get(1).is_some_and(|name| OFFLINE.iter().any(|offline| name == offline)) {
        flags.clear();
    }
    Some(names.into_iter().chain(flags).chain(rest).cloned().collect())
}

/// Inserts `serve` if the arguments are empty or begin with a flag, and so name no command.
fn with_default_command(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let root_flags = ["-h", "--help", "-V", "--version"].map(OsStr::new);
    let lacks_command = match arguments.get(1) {
        None => true,
        Some(first) => {
            first.as_encoded_bytes().starts_with(b"-") && !root_flags.contains(&first.as_os_str())
        }
    };

    if lacks_command {
        arguments.insert(arguments.len().min(1), "serve".into());
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::command;
    use crate::cli::tests::arguments;

    #[test]
    fn serve_is_the_default_command() {
        for (given, meant) in [
            ("etcd-warden", "etcd-warden serve"),
            ("etcd-warden --listen 127.0.0.1:0", "etcd-warden serve --listen 127.0.0.1:0"),
            ("etcd-warden --namespace status", "etcd-warden serve --namespace status"),
            ("/bin/kubectl-etcd_warden", "/bin/kubectl-etcd_warden --help"),
            ("etcd-warden serve", "etcd-warden serve"),
            ("etcd-warden --help", "etcd-warden --help"),
            ("etcd-warden -V", "etcd-warden -V"),
            ("etcd-warden help", "etcd-warden help"),
        ] {
            assert_eq!(normalize(&command(), arguments(given)), arguments(meant));
        }
    }

    #[test]
    fn global_flags_may_precede_the_command() {
        for (given, meant) in [
            ("it -n shop status main", "it status -n shop main"),
            ("it -n backup --context=a defrag main", "it defrag -n backup --context=a main"),
            (
                "it --kubeconfig k backup -nshop list main",
                "it backup list --kubeconfig k -nshop main",
            ),
            ("it -n shop etcdctl main -- get -n", "it etcdctl -n shop main -- get -n"),
            ("it -n shop explain NoSpace", "it explain NoSpace"),
            ("it -n shop stauts main", "it stauts -n shop main"),
        ] {
            assert_eq!(normalize(&command(), arguments(given)), arguments(meant));
        }
    }
}
