//! Chooses a compaction for the new members that keeps as much history as the source does. Only
//! the leader compacts, and its settings then apply to the whole cluster.

use serde_json::{Value, json};

use crate::etcd_client::Endpoint;

/// The least number of revisions to keep. A source that compacts by time keeps hardly any revisions
/// while it is idle, but many while it is busy.
const REVISIONS_MIN: i64 = 1000;

/// The longest plausible retention in hours.
const HOURS_MAX: u64 = 31 * 24;

/// What a source shows of its compaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum History {
    /// The command line of a member has these flags.
    Configured { mode: String, retention: String },
    /// The source has compacted, and keeps this many revisions now.
    Revisions(i64),
    /// The source has never compacted.
    NeverCompacted,
    /// The API server of Kubernetes compacts the source.
    CompactedByClient,
    /// The source doesn't let this user read.
    #[default]
    Unknown,
}

impl History {
    pub(super) async fn probe(endpoint: &Endpoint, has_kubernetes_keys: bool) -> Self {
        let arguments = endpoint.command_line().await.unwrap_or_default();
        if let Some(configured) = Self::from_command_line(&arguments) {
            return configured;
        }
        if has_kubernetes_keys {
            return Self::CompactedByClient;
        }

        match endpoint.kept_revisions().await {
            Ok(kept) if *kept.start() == 1 => Self::NeverCompacted,
            Ok(kept) => Self::Revisions(kept.end() - kept.start()),
            Err(_) => Self::Unknown,
        }
    }

    /// Returns the compaction that a member's flags switch on, or `None` if they prove none.
    /// Missing flags don't mean that it is off, since etcd also reads environment variables.
    fn from_command_line(arguments: &[String]) -> Option<Self> {
        // With a configuration file, etcd ignores its flags.
        if flag_value(arguments, "config-file").is_some() {
            return None;
        }

        let retention = flag_value(arguments, "auto-compaction-retention")?;
        // A retention of zero, such as `0` or `0h`, switches compaction off.
        let is_on = retention.contains(|digit| ('1'..='9').contains(&digit));
        let mode = match flag_value(arguments, "auto-compaction-mode") {
            Some(mode) => mode,
            // The default mode reads a bare number as hours. A larger number probably counts
            // revisions, with the mode in an environment variable, so the mode is unknown.
            None if retention.parse::<u64>().is_ok_and(|hours| hours > HOURS_MAX) => return None,
            None => "periodic",
        };
        is_on.then(|| Self::Configured { mode: mode.to_owned(), retention: retention.to_owned() })
    }

    /// Returns `spec.sharedConfig`.
    pub(super) fn shared_config(&self) -> Value {
        match self {
            Self::Configured { mode, retention } => {
                json!({"autoCompactionMode": mode, "autoCompactionRetention": retention})
            }
            Self::Revisions(kept) => {
                let retention = round_up(*kept).to_string();
                json!({"autoCompactionMode": "revision", "autoCompactionRetention": retention})
            }
            Self::NeverCompacted | Self::CompactedByClient | Self::Unknown => {
                json!({"autoCompactionRetention": "0"})
            }
        }
    }

    /// Explains the choice, unless it is the source's own setting.
    pub(super) fn note(&self) -> Option<String> {
        const COPY_SETTING: &str = "If the source has ETCD_AUTO_COMPACTION_RETENTION or that \
                                    setting in a file, write it and its mode in spec.sharedConfig";
        const GROWS: &str = "The database then grows with each write, until it reaches its quota";

        match self {
            Self::Configured { .. } => None,
            Self::Revisions(kept) => Some(format!(
                "the source keeps {kept} revisions now, so the manifest keeps {}. {COPY_SETTING}",
                round_up(*kept)
            )),
            Self::NeverCompacted => Some(format!(
                "the source has never compacted, so the manifest keeps its history too. {GROWS}. \
                 {COPY_SETTING}"
            )),
            Self::CompactedByClient => {
                Some("the manifest leaves the compaction to the API server".to_owned())
            }
            Self::Unknown => Some(format!(
                "the source's history can't be read, so the manifest keeps all of it. {GROWS}. \
                 {COPY_SETTING}"
            )),
        }
    }
}

/// Returns the last value of a flag, in any spelling that Go's `flag` package accepts.
fn flag_value<'a>(arguments: &'a [String], name: &str) -> Option<&'a str> {
    arguments.iter().enumerate().rev().find_map(|(index, argument)| {
        let flag = argument.strip_prefix('-')?.trim_start_matches('-');
        match flag.strip_prefix(name)? {
            "" => arguments.get(index + 1).map(String::as_str),
            rest => rest.strip_prefix('='),
        }
    })
}

/// Rounds a number of revisions up to two significant digits, and to at least [`REVISIONS_MIN`].
fn round_up(revisions: i64) -> i64 {
    let revisions = revisions.max(REVISIONS_MIN);
    let step = 10_i64.pow(revisions.ilog10() - 1);
    revisions.saturating_add(step - 1) / step * step
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_read_as_etcd_reads_them() {
        for (line, expected) in [
            ("etcd --auto-compaction-retention=1h", Some(("periodic", "1h"))),
            ("etcd -auto-compaction-retention 24 --name a", Some(("periodic", "24"))),
            (
                "etcd --auto-compaction-retention=1 --auto-compaction-mode revision \
                 --auto-compaction-retention=5000",
                Some(("revision", "5000")),
            ),
            ("etcd --auto-compaction-retention=0s", None),
            ("etcd --auto-compaction-retention=5000", None),
            ("etcd --auto-compaction-mode=revision", None),
            ("etcd --config-file /etc/etcd.yaml --auto-compaction-retention=1h", None),
        ] {
            let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let expected = expected.map(|(mode, retention)| History::Configured {
                mode: mode.to_owned(),
                retention: retention.to_owned(),
            });
            assert_eq!(History::from_command_line(&arguments), expected, "{line}");
        }
    }

    #[test]
    fn retention_is_at_least_the_present_history() {
        let kept = [0, 1000, 1001, 86_412, 99_999, 4_200_000];
        assert_eq!(kept.map(round_up), [1000, 1000, 1100, 87_000, 100_000, 4_200_000]);
    }
}
