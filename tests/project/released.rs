//! Tests that no command, flag, route, rule id, metric or JSON key of a release has disappeared.
//!
//! `released.txt` lists them, as the released programs have printed them. Only add to it.

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt as _;
    use std::process::Output;

    use serde_json::Value;

    use crate::support::long::stride;
    use crate::support::process::program;
    use crate::support::{accepted, client, start};

    /// Returns the words of each line of a kind.
    fn released(kind: &str) -> Vec<Vec<&'static str>> {
        let lines = include_str!("released.txt")
            .lines()
            .filter_map(|line| line.strip_prefix(kind)?.strip_prefix(' '));
        let found: Vec<Vec<&str>> = lines.map(|line| line.split(' ').collect()).collect();
        assert!(!found.is_empty(), "{kind}");
        found
    }

    fn run(arguments: &[&str]) -> Output {
        program().args(arguments).output().unwrap()
    }

    #[test]
    fn commands_and_flags_stay() {
        for words in released("command").into_iter().step_by(stride(8)) {
            let (command, flags) =
                words.split_at(words.partition_point(|word| !word.starts_with('-')));
            assert!(run(&[command, &["--help"]].concat()).status.success(), "{command:?}");
            for flag in flags {
                // Nothing runs: the last flag is unknown. The error names the first one that is.
                let error = run(&[command, &[flag, "--no-such-flag"]].concat()).stderr;
                let error = String::from_utf8(error).unwrap();
                assert!(
                    !error.contains(&format!("unexpected argument '{flag}'")),
                    "{command:?}: {error}"
                );
            }
        }
    }

    #[test]
    fn former_variables_are_read() {
        for name in ["ETCD_WARDEN_LOOP_USER", "ETCD_WARDEN_LOOP_LEASE"] {
            let mut command = program();
            command
                .args(["serve", "--tls-cert=missing", "--tls-key=missing"])
                .env(name, OsStr::from_bytes(b"\xff"));
            let error = String::from_utf8(command.output().unwrap().stderr).unwrap();
            assert!(error.contains("invalid UTF-8"), "{name}: {error}");
        }
    }

    #[test]
    fn rule_ids_and_metrics_stay() {
        for id in released("id").concat() {
            assert!(etcd_warden::lint::entries().any(|entry| entry.id == id), "{id}");
        }
        // `tests/project/documentation` holds this page against a server.
        for metric in released("metric").concat() {
            assert!(
                include_str!("../../docs/metrics.md").contains(&format!("\n| `{metric}` |")),
                "{metric}"
            );
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn routes_stay() {
        let server = start(|_| {});
        for route in released("webhook").concat() {
            assert_eq!(
                client::post(server.addresses.https, &server.ca, route, &accepted()).await.status,
                200,
                "{route}"
            );
        }

        for route in released("probe").concat() {
            assert_eq!(server.probe(route).await.status, 200, "{route}");
        }
    }

    /// Whether a value has a path of keys, in which `*` stands for some entry of a list.
    fn has(value: &Value, path: &[&str]) -> bool {
        match path {
            [] => true,
            ["*", rest @ ..] => {
                value.as_array().is_some_and(|all| all.iter().any(|entry| has(entry, rest)))
            }
            [key, rest @ ..] => value.get(key).is_some_and(|field| has(field, rest)),
        }
    }

    #[test]
    fn json_keys_stay() {
        for words in released("json") {
            let (command, paths) =
                words.split_at(words.partition_point(|word| !word.starts_with('.')));
            let printed: Value = serde_json::from_slice(&run(command).stdout).unwrap();
            for path in paths {
                assert!(
                    has(&printed, &path.split('.').skip(1).collect::<Vec<_>>()),
                    "{command:?}: {path}"
                );
            }
        }
    }
}
