//! Selects records by the flags of a command.

use std::cmp::Ordering;
use std::fmt::Write;

use clap::ValueEnum;
use jiff::Timestamp;
use jiff::civil::Time;
use jiff::tz::TimeZone;

use crate::admin::audit::query::{Filter, Pattern, Selector};
use crate::cli::CommandError;
use crate::cli::ids::TextParser;
use crate::cli::values;
use crate::lint::{LINT_RULES, find, without_brackets};
use crate::rules::{RULES, WARNINGS};
use crate::webhook::audit::Decision;

use crate::base::telemetry::warn;
use crate::base::text::in_shell;

/// Help heading of these flags.
const SELECTION_HEADING: &str = "Which records (several values: a,b or the flag again)";

/// The flags that select records. A record matches all flags, and one of the values of a repeated
/// flag.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = SELECTION_HEADING)]
pub(super) struct RecordSelection {
    /// Not older than 2h or 7d, or than a time: 14:05, 2026-11-29T16:00:00Z, 2026-11-29 (UTC)
    #[arg(
        long,
        value_name = "TIME",
        value_parser = values::time,
        allow_hyphen_values = true
    )]
    since: Option<Timestamp>,
    /// Older than this. For all records of the 29th: --since 2026-11-29 --until 2026-11-30
    #[arg(
        long,
        value_name = "TIME",
        value_parser = values::time,
        allow_hyphen_values = true
    )]
    until: Option<Timestamp>,
    /// Namespace of the object. In this flag and the next four, * means any text
    #[arg(long, short, value_name = "NAMESPACE", value_delimiter = ',')]
    namespace: Vec<String>,
    /// All namespaces, which is the default
    #[arg(long, short = 'A', conflicts_with = "namespace", hide = true)]
    all_namespaces: bool,
    /// Name of the object
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    name: Vec<String>,
    /// User who sent the request
    #[arg(long, value_name = "USER")]
    user: Vec<String>,
    /// Group of the user who sent the request
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
    /// Rule that was broken or overridden, or warning that was given
    #[arg(
        long,
        value_name = "RULE",
        value_delimiter = ',',
        value_parser = TextParser::RECORDED,
        hide_possible_values = true
    )]
    rule: Vec<String>,
    /// UID of the review, or the beginning of it
    #[arg(long, value_name = "UID", value_delimiter = ',')]
    uid: Vec<String>,
    /// Decision. found means that /mutate found mistakes, and left the decision to the CRD or
    /// /validate
    #[arg(long, value_name = "DECISION", value_delimiter = ',')]
    decision: Vec<Decided>,
    /// Leaves out dry runs
    #[arg(long)]
    no_dry_runs: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Decided {
    Rejected,
    Warned,
    Found,
    Allowed,
}

impl From<Decided> for Decision {
    fn from(decided: Decided) -> Self {
        match decided {
            Decided::Rejected => Self::Rejected,
            Decided::Warned => Self::Warned,
            Decided::Found => Self::Found,
            Decided::Allowed => Self::Allowed,
        }
    }
}

impl RecordSelection {
    /// Returns the decisions that the flags name, or `usual` if `--decision` isn't given.
    pub(super) fn decisions(&self, usual: &[Decision]) -> Vec<Decision> {
        if self.decision.is_empty() {
            usual.to_vec()
        } else {
            self.decision.iter().map(|d| Decision::from(*d)).collect()
        }
    }

    /// Returns a selector for all flags but `--decision`, whose default depends on the command:
    /// see [`Self::decisions`].
    pub(super) fn selector(&self) -> Result<Selector, CommandError> {
        if let (Some(since), Some(until)) = (self.since, self.until) {
            check_time_order(since, until).map_err(CommandError::Usage)?;
        }
        for remark in self.rule.iter().filter_map(|rule| explain_unknown_rule(rule)) {
            warn(&format!("--rule: {remark}"));
        }

        let patterns =
            |texts: &[String]| texts.iter().map(|text| Pattern::from(text.as_str())).collect();
        let rules: Vec<_> =
            self.rule.iter().map(|rule| Pattern::from(without_brackets(rule))).collect();
        let subjects = |names: &[String]| {
            names.iter().flat_map(|name| whole_and_parts(name)).map(Pattern::from).collect()
        };
        let filter = Filter {
            since: self.since,
            until: self.until,
            decisions: Vec::new(),
            namespaces: if self.all_namespaces { Vec::new() } else { patterns(&self.namespace) },
            names: patterns(&self.name),
            users: subjects(&self.user),
            warnings: rules.iter().flat_map(select_warnings).collect(),
            rules,
            uids: self.uid.clone(),
            without_dry_runs: self.no_dry_runs,
        };
        Ok(Selector::new(filter, subjects(&self.group)))
    }

    /// Describes the given flags in words.
    pub(super) fn words(&self, decisions: &[Decision]) -> String {
        let mut words =
            vec![decisions.iter().map(|decision| decision.word()).collect::<Vec<_>>().join(", ")];
        words.extend(self.since.map(|since| format!("since {since}")));
        words.extend(self.until.map(|until| format!("until {until}")));
        for (flag, values) in self.text_flags() {
            if !values.is_empty() {
                words.push(format!("{flag} {}", values.join(" or ")));
            }
        }
        if self.no_dry_runs {
            words.push("no dry runs".to_owned());
        }

        words.join("; ")
    }

    /// Returns the flags for a command that selects the same records.
    pub(super) fn flags(&self, decisions: &[Decision]) -> String {
        let decisions: Vec<_> = decisions.iter().map(|decision| decision.word()).collect();
        let mut flags = format!("--decision {}", decisions.join(","));
        for (flag, moment) in [("since", self.since), ("until", self.until)] {
            flags += &moment.map_or_default(|moment| format!(" --{flag} {moment}"));
        }

        for (flag, values) in self.text_flags() {
            for value in values {
                let _ = write!(flags, " --{flag} {}", in_shell(value));
            }
        }
        if self.no_dry_runs {
            flags += " --no-dry-runs";
        }
        flags
    }

    fn text_flags(&self) -> [(&'static str, &[String]); 6] {
        [
            ("namespace", &self.namespace),
            ("name", &self.name),
            ("user", &self.user),
            ("group", &self.group),
            ("rule", &self.rule),
            ("uid", &self.uid),
        ]
    }
}

/// Checks that `--since` is before `--until`, so that a record can match both.
fn check_time_order(since: Timestamp, until: Timestamp) -> Result<(), String> {
    match since.cmp(&until) {
        Ordering::Less => Ok(()),
        Ordering::Greater => Err(format!(
            "--since {since} is not before --until {until}: no record can be both, exchange them"
        )),
        Ordering::Equal => Err(format!(
            "--since and --until are both {since}, and --until is exclusive: no record can be \
             both, {}",
            suggest_later_until(until)
        )),
    }
}

/// Suggests a later `--until`, which includes the given time. Midnight probably comes from a date
/// without a time.
fn suggest_later_until(until: Timestamp) -> String {
    let until = until.to_zoned(TimeZone::UTC);
    match until.date().tomorrow() {
        Ok(day) if until.time() == Time::midnight() => {
            format!("write --until {day} for the whole day")
        }
        _ => "write a later --until".to_owned(),
    }
}

/// Returns a value of `--user` or `--group` whole, and split at commas. A distinguished name is one
/// name that contains commas; otherwise commas separate several names.
fn whole_and_parts(user: &str) -> Vec<&str> {
    let mut users = vec![user];
    if user.contains(',') {
        users.extend(user.split(','));
    }
    users
}

/// Returns the warnings that a pattern selects. A pattern that matches a rule selects only rules:
/// `*` means any rule that was broken.
fn select_warnings(pattern: &Pattern) -> Vec<&'static str> {
    if RULES.iter().any(|rule| pattern.matches(rule.id)) {
        return Vec::new();
    }
    WARNINGS.iter().map(|warning| warning.id).filter(|id| pattern.matches(id)).collect()
}

/// Explains why no record of this release can have a rule. Returns `None` for a rule that records
/// can have.
fn explain_unknown_rule(rule: &str) -> Option<String> {
    let id = without_brackets(rule);
    let is_only_in_lint = LINT_RULES.iter().any(|own| own.id == id);
    if is_only_in_lint {
        return Some(format!("{id} is said by lint alone, of files: no record has it"));
    }

    // A log may contain rules of another release, but most unknown ids are mistyped.
    let unknown = if rule.contains('*') { None } else { find(rule).err() };
    unknown.map(|unknown| format!("{unknown}; only records of another release can have it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selection_is_written_as_words_and_as_flags() {
        let selection = RecordSelection {
            since: Some("2026-11-29T16:00:00Z".parse().unwrap()),
            user: vec!["system:*".into(), "it's".into()],
            namespace: vec!["shop".into()],
            ..RecordSelection::default()
        };

        let decisions = selection.decisions(&[Decision::Rejected, Decision::Warned]);
        assert_eq!(
            selection.words(&decisions),
            "rejected, warned; since 2026-11-29T16:00:00Z; namespace shop; user system:* or it's"
        );
        assert_eq!(
            selection.flags(&decisions),
            "--decision rejected,warned --since 2026-11-29T16:00:00Z --namespace shop --user \
             'system:*' --user \"it's\""
        );
    }

    #[test]
    fn unknown_rule_is_explained() {
        for (rule, remark) in [
            ("ports", ""),
            ("[ports]", ""),
            ("port", "no rule or warning is called"),
            ("port*", ""),
            ("even-voters", ""),
            ("syntax", "said by lint alone"),
        ] {
            let text = explain_unknown_rule(rule).unwrap_or_default();
            assert!(text.contains(remark), "{rule}: {text}");
            assert_eq!(text.is_empty(), remark.is_empty(), "{rule}: {text}");
        }
    }

    #[test]
    fn pattern_selects_warnings_only_if_no_rule_matches() {
        for (pattern, expected) in
            [("ports", &[][..]), ("*", &[]), ("even-voters", &["even-voters"]), ("no-such", &[])]
        {
            assert_eq!(select_warnings(&Pattern::from(pattern)), expected, "{pattern}");
        }
        assert_eq!(select_warnings(&Pattern::from("even-*")).len(), 2);
    }

    #[test]
    fn user_with_commas_is_read_whole_and_in_parts() {
        assert_eq!(whole_and_parts("bob"), ["bob"]);
        assert_eq!(whole_and_parts("CN=bob,OU=etcd"), ["CN=bob,OU=etcd", "CN=bob", "OU=etcd"]);
    }

    #[test]
    fn since_that_is_not_before_until_is_rejected() {
        let at = |text: &str| Some(text.parse().unwrap());
        let selection =
            |since, until| RecordSelection { since, until, ..RecordSelection::default() };
        assert!(
            selection(at("2026-11-29T16:00:00Z"), at("2026-11-29T17:00:00Z")).selector().is_ok()
        );
        let error = selection(at("2026-11-29T17:00:00Z"), at("2026-11-29T17:00:00Z"))
            .selector()
            .unwrap_err();
        assert_eq!(error.status(), 2);
    }
}
