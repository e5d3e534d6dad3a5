//! Environment variables of flags: names the variable that an invalid value came from, and warns of
//! variables that no flag has.

use std::collections::BTreeSet;
use std::ffi::OsString;

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue};
use clap::{Command, Error};

use crate::base::text::escaped;
use crate::base::text::typos::rank_similar;

/// Prefix of every flag's variable.
const PREFIX: &str = "ETCD_WARDEN_";

/// Never suggested for a typo: this variable starts the controller, which must not run next to
/// etcd-druid.
const CONTROLLER_VARIABLE: &str = "ETCD_WARDEN_CONTROLLER";

/// A variable with our prefix that belongs to no flag.
#[derive(Debug, PartialEq, Eq)]
struct UnknownVariable {
    name: String,
    /// The most similar variable of a flag; `None` if none is similar enough.
    nearest: Option<String>,
}

/// Logs a warning for each variable of this process that looks like a flag's but sets nothing.
pub(super) fn warn_of_unknown(command: &Command) {
    let set = std::env::vars_os().filter(|(_, value)| !value.is_empty());
    let names = set.map(|(name, _)| name.to_string_lossy().into_owned()).collect();
    for UnknownVariable { name, nearest } in find_unknown(&names, &flag_variables(command)) {
        let variable = escaped(&name);
        match nearest {
            Some(meant) => {
                tracing::warn!(%variable, %meant, "no flag has this variable, and it sets nothing: use the one that is meant");
            }
            None => {
                tracing::warn!(%variable, "no flag has this variable, and it sets nothing: \
                    `etcd-warden help serve` lists the flags");
            }
        }
    }
}

/// Returns the variables of a command's flags.
fn flag_variables(command: &Command) -> BTreeSet<String> {
    let variables = command.get_arguments().filter_map(|argument| argument.get_env());
    variables.map(|variable| variable.to_string_lossy().into_owned()).collect()
}

/// Returns those of the environment's `names` that have our prefix, but aren't among the flags'
/// `variables`.
fn find_unknown(names: &BTreeSet<String>, variables: &BTreeSet<String>) -> Vec<UnknownVariable> {
    let ours = names.iter().filter(|name| name.starts_with(PREFIX) && !variables.contains(*name));
    let unknown = ours.filter(|name| !is_service_link(name, names));
    unknown
        .map(|name| UnknownVariable {
            name: name.clone(),
            nearest: suggest_variable(name, variables),
        })
        .collect()
}

/// Whether Kubernetes set a variable for a Service, in a pod with `enableServiceLinks`. For a
/// Service called `etcd-warden` with port 443, the variables are `ETCD_WARDEN_SERVICE_HOST`,
/// `…_SERVICE_PORT`, `…_SERVICE_PORT_<name>`, `…_PORT`, and `…_PORT_443_TCP` with `_PROTO`, `_PORT`
/// and `_ADDR`.
fn is_service_link(name: &str, names: &BTreeSet<String>) -> bool {
    ["_SERVICE_HOST", "_SERVICE_PORT", "_PORT"].into_iter().any(|mark| {
        name.match_indices(mark).any(|(at, _)| {
            let (service, rest) = name.split_at(at);
            let suffix = rest.strip_prefix(mark).unwrap_or_default();
            is_link_suffix(mark, suffix) && names.contains(&format!("{service}_SERVICE_HOST"))
        })
    })
}

/// Whether `suffix` may follow `mark` in the name of a Service's variable.
fn is_link_suffix(mark: &str, suffix: &str) -> bool {
    match mark {
        _ if suffix.is_empty() => true,
        "_SERVICE_PORT" => suffix.starts_with('_'),
        "_PORT" => suffix.trim_start_matches('_').starts_with(|c: char| c.is_ascii_digit()),
        _ => false,
    }
}

/// Returns the variable that was probably meant. Of two equally similar variables, the later one
/// wins.
fn suggest_variable(name: &str, variables: &BTreeSet<String>) -> Option<String> {
    let harmless = variables.iter().rev().filter(|variable| *variable != CONTROLLER_VARIABLE);
    let similar =
        rank_similar(without_prefix(name), harmless.map(|variable| without_prefix(variable)));
    let best = *similar.first()?;
    variables.iter().rfind(|variable| without_prefix(variable) == best).cloned()
}

fn without_prefix(variable: &str) -> &str {
    variable.strip_prefix(PREFIX).unwrap_or(variable)
}

/// Adds to an error the variable that the value came from, if the flag isn't on the command line.
pub(super) fn with_variable(mut error: Error, command: &Command, arguments: &[OsString]) -> Error {
    // clap names the argument with its value, as in `--listen <ADDRESS>`.
    let flag = match error.get(ContextKind::InvalidArg) {
        Some(ContextValue::String(shown)) => {
            shown.split([' ', '=', '[']).next().unwrap_or_default().to_owned()
        }
        _ => return error,
    };

    let is_given = |argument: &OsString| argument.to_string_lossy().starts_with(&flag);
    let Some(variable) = find_flag_variable(command, flag.trim_start_matches('-')) else {
        return error;
    };
    if !flag.starts_with("--")
        || arguments.iter().any(is_given)
        || std::env::var_os(&variable).is_none()
    {
        return error;
    }

    let tip = StyledStr::from(format!("the value is that of the variable {variable}"));
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip]));
    error
}

/// Returns the variable of a flag. Searches subcommands, too.
fn find_flag_variable(command: &Command, flag: &str) -> Option<String> {
    let mut own = command.get_arguments().filter(|argument| argument.get_long() == Some(flag));
    let own =
        own.find_map(|argument| argument.get_env()).map(|name| name.to_string_lossy().into_owned());
    own.or_else(|| command.get_subcommands().find_map(|below| find_flag_variable(below, flag)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::command;

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn serve() -> BTreeSet<String> {
        flag_variables(command().find_subcommand("serve").unwrap())
    }

    #[test]
    fn mistyped_variable_suggests_the_nearest() {
        for (name, nearest) in [
            ("ETCD_WARDEN_LISTN", Some("ETCD_WARDEN_LISTEN")),
            ("ETCD_WARDEN_ALLOWED_IMAGE", Some("ETCD_WARDEN_ALLOWED_IMAGES")),
            ("ETCD_WARDEN_CONTROLER", None),
            ("ETCD_WARDEN_PORT", None),
            ("ETCD_WARDEN_LISTEN_PORT", None),
        ] {
            let found = find_unknown(
                &set(&[name, "ETCD_WARDEN_LISTEN", "PATH", "ETCD_WARDENER"]),
                &serve(),
            );
            let nearest = nearest.map(str::to_owned);
            assert_eq!(found, [UnknownVariable { name: name.to_owned(), nearest }]);
        }
    }

    /// The variables that a pod gets for two Services.
    const LINKS: [&str; 12] = [
        "ETCD_WARDEN_SERVICE_HOST",
        "ETCD_WARDEN_SERVICE_PORT",
        "ETCD_WARDEN_SERVICE_PORT_HTTPS",
        "ETCD_WARDEN_PORT",
        "ETCD_WARDEN_PORT_443_TCP",
        "ETCD_WARDEN_PORT_443_TCP_PROTO",
        "ETCD_WARDEN_PORT_443_TCP_PORT",
        "ETCD_WARDEN_PORT_443_TCP_ADDR",
        "ETCD_WARDEN_METRICS_SERVICE_HOST",
        "ETCD_WARDEN_METRICS_SERVICE_PORT",
        "ETCD_WARDEN_METRICS_PORT",
        "ETCD_WARDEN_METRICS_PORT_8080_TCP_ADDR",
    ];

    #[test]
    fn service_variables_are_ignored_and_no_flag_has_them() {
        assert_eq!(find_unknown(&set(&LINKS), &serve()), []);
        for variable in serve() {
            let with_links = &set(&LINKS) | &set(&[&variable]);
            assert!(
                !is_service_link(&variable, &with_links),
                "{variable} may come from Kubernetes"
            );
        }
    }
}
