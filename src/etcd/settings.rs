//! `spec.etcd.settings`: the flags of etcd that have no field of their own in the spec. Says which
//! are supported, with which values, and how each minor version spells them in the configuration
//! file.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::checks::Duration;
use super::ciphers;
use super::json::audit::content::{PLAIN_WORDS, is_word};
use super::json::audit::{Content, Layout};
use super::json::schema::Schema;
use super::release::{EtcdFix, Minor, Release};
use crate::base::text::phrase::{
    InputFinding, Phrase, choice, choices, key, phrase, plain, removal,
};
use crate::base::text::typos::has_typos_at_most;
use crate::base::util::credentials::has_only_words;

pub(crate) const HEARTBEAT: &str = "heartbeat-interval";
pub(crate) const ELECTION: &str = "election-timeout";
pub(crate) const LOG_LEVEL: &str = "log-level";
pub(crate) const CIPHERS: &str = "cipher-suites";
pub(crate) const REQUEST_BYTES: &str = "max-request-bytes";
pub(crate) const HASH_CHECK: &str = "compact-hash-check-enabled";
pub(crate) const WALS: &str = "max-wals";
pub(crate) const TLS_MINIMUM: &str = "tls-min-version";
/// The highest allowed value of `max-txn-ops`.
pub(crate) const TXN_OPS_MAX: u32 = 65_536;

/// The field that decides the setting `auth-token-ttl`.
pub(crate) const TOKEN_LIFETIME: &str = "spec.security.authentication.tokenLifetime";

/// etcd's default of the heartbeat interval.
const DEFAULT_HEARTBEAT_MS: u64 = 100;
/// etcd's default of the election timeout.
const DEFAULT_ELECTION_MS: u64 = 1000;
/// The election timeout is at least this many heartbeat intervals.
pub(crate) const HEARTBEATS: u64 = 5;

const V3_6: Minor = Minor::new(3, 6);

/// The settings of the spec, by name.
pub type Settings = BTreeMap<String, Value>;

impl Schema for Settings {
    fn schema() -> Value {
        json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
    }

    fn layout(_: Content) -> Layout {
        Layout::Settings
    }
}

/// The values of a setting.
#[derive(Clone, Copy, Debug)]
enum AllowedValues {
    /// A number from the first to the second value, inclusive.
    Number(u64, u64),
    /// A duration from the first to the second value, inclusive.
    Time(&'static str, &'static str),
    Word(&'static [&'static str]),
    /// `true` or `false`.
    Switch,
    /// Names of cipher suites.
    Ciphers,
}

/// How the minors spell a setting.
#[derive(Clone, Copy, Debug)]
enum Spelling {
    Same,
    /// 3.5 has the prefix `experimental-`.
    Experimental,
    /// 3.5 has the prefix `experimental-`, and from 3.6 on the setting is this feature gate.
    Gate(&'static str),
    /// 3.5 doesn't have the setting.
    New,
}

use AllowedValues::{Ciphers, Number, Switch, Time, Word};
use Spelling::{Experimental, Gate, New, Same};

/// `tests/agent/settings.rs` tests each row against the real etcd.
const SUPPORTED_SETTINGS: &[(&str, AllowedValues, Spelling)] = &[
    (HEARTBEAT, Number(10, 2000), Same),
    // etcd decides a membership change within 5 s plus two election timeouts. The maximum keeps
    // that below the 30 s that agents count on.
    (ELECTION, Number(100, 10_000), Same),
    ("initial-election-tick-advance", Switch, Same),
    // A request is one message between peers, and peers drop a message of 512 MiB.
    (REQUEST_BYTES, Number(65_536, 268_435_456), Same),
    ("max-txn-ops", Number(16, TXN_OPS_MAX as u64), Same),
    ("max-concurrent-streams", Number(100, 4_294_967_295), Same),
    // Backups read the WAL files, so no fewer are kept than by default.
    (WALS, Number(5, 1000), Same),
    ("snapshot-catchup-entries", Number(100, 1_000_000), New),
    (LOG_LEVEL, Word(&["debug", "info", "warn", "error"]), Same),
    ("warning-apply-duration", Time("1ms", "1m"), Experimental),
    ("warning-unary-request-duration", Time("1ms", "1m"), New),
    (CIPHERS, Ciphers, Same),
    (TLS_MINIMUM, Word(&["TLS1.2", "TLS1.3"]), Same),
    ("bcrypt-cost", Number(4, 14), Same),
    ("grpc-keepalive-min-time", Time("1s", "1h"), Same),
    ("grpc-keepalive-interval", Time("1s", "24h"), Same),
    ("grpc-keepalive-timeout", Time("1s", "1h"), Same),
    ("initial-corrupt-check", Switch, Gate("InitialCorruptCheck")),
    ("corrupt-check-time", Time("1m", "720h"), Experimental),
    (HASH_CHECK, Switch, Gate("CompactHashCheck")),
    ("compact-hash-check-time", Time("1s", "24h"), Experimental),
    ("compaction-batch-limit", Number(10, 1_000_000), Experimental),
    ("compaction-sleep-interval", Time("1ms", "10s"), Experimental),
    ("watch-progress-notify-interval", Time("1s", "24h"), Experimental),
];

/// The prefixes of the settings that the agent owns, each with the spec field to write instead, if
/// there is one.
const AGENT_SETTINGS: &[(&str, Option<&str>)] = &[
    ("quota-backend-bytes", Some("spec.etcd.quota")),
    ("snapshot-count", Some("spec.etcd.snapshotCount")),
    ("metrics", Some("spec.etcd.metrics")),
    ("enable-grpc-gateway", Some("spec.etcd.enableGRPCGateway")),
    ("backend-bbolt-freelist-type", Some("spec.etcd.backendBboltFreelistType")),
    ("auto-compaction-", Some("spec.sharedConfig")),
    ("client-", Some("spec.security")),
    ("peer-", Some("spec.security")),
    ("auth-token-ttl", Some(TOKEN_LIFETIME)),
    ("auth-token", Some("spec.security")),
    ("name", Some("spec.memberNamePrefix")),
    ("initial-cluster", None),
    ("initial-advertise-", None),
    ("advertise-", None),
    ("listen-", None),
    ("discovery", None),
    ("data-dir", None),
    ("wal-dir", None),
    ("force-new-cluster", None),
    ("strict-reconfig-check", None),
    ("max-learners", None),
    ("unsafe-no-fsync", None),
    ("feature-gates", None),
    ("log-outputs", None),
];

impl AllowedValues {
    /// Converts a value for the configuration file, or returns `None` if it isn't allowed. Numbers,
    /// booleans and lists may also be written as text.
    fn read(self, value: &Value) -> Option<Value> {
        let text = text(value)?;
        match self {
            Number(least, most) => {
                text.parse().ok().filter(|number| (least..=most).contains(number)).map(Value::from)
            }
            Time(least, most) => {
                let allowed = Duration::read(least)?..=Duration::read(most)?;
                let time = Duration::read_with_days(&text).filter(|time| allowed.contains(time))?;
                u64::try_from(time.nanoseconds).ok().map(Value::from)
            }
            Word(words) => words.contains(&text.as_str()).then(|| text.into()),
            Switch => text.parse::<bool>().ok().map(Value::from),
            Ciphers => text
                .split(',')
                .all(|name| ciphers::SUITES.contains(&name))
                .then(|| text.split(',').collect()),
        }
    }

    fn describe(self) -> Phrase {
        match self {
            Number(least, most) => phrase!("a number from {} to {}", choice(least), choice(most)),
            Time(least, most) => phrase!("a duration from {} to {}", choice(least), choice(most)),
            Word(words) => phrase!("one of {}", choices(words)),
            Switch => phrase!("{} or {}", choice("true"), choice("false")),
            Ciphers => "a list of cipher suites, by their names in Go".into(),
        }
    }

    /// Returns the first and the last allowed value. For cipher suites, these are two lists with
    /// one suite that HTTP/2 accepts.
    fn extremes(self) -> [Value; 2] {
        match self {
            Number(least, most) => [least, most].map(Value::from),
            Time(least, most) => [least, most].map(Value::from),
            Word(words) => [words.first(), words.last()].map(|word| json!(word)),
            Switch => [false, true].map(Value::from),
            Ciphers => ciphers::OF_HTTP2.map(|suite| json!([suite])),
        }
    }
}

/// Formats a setting's value as text, as the agent's flags take it: a list is joined with commas.
/// Returns `None` for `null`, an object, or a list with anything but strings.
pub(crate) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Array(items) => {
            Some(items.iter().map(Value::as_str).collect::<Option<Vec<_>>>()?.join(","))
        }
        Value::Null | Value::Object(_) => None,
    }
}

/// Returns a JSON Schema for each setting, by name. Each value may also be written as text.
pub(super) fn json_schema() -> Value {
    let properties = SUPPORTED_SETTINGS.iter().map(|(name, values, _)| {
        let description = format!("etcd's --{name}: {}.", values.describe());
        let schema = match values {
            Number(least, most) => json!({
                "description": description,
                "type": ["integer", "string"],
                "minimum": least,
                "maximum": most
            }),
            Time(..) => json!({"description": description, "type": "string"}),
            Word(words) => json!({"description": description, "type": "string", "enum": words}),
            Switch => json!({"description": description, "type": ["boolean", "string"]}),
            Ciphers => json!({
                "description": description,
                "type": ["array", "string"],
                "items": {"enum": ciphers::SUITES}
            }),
        };
        (*name, schema)
    });
    properties.collect()
}

/// Lists each setting with the allowed values in words, and the first and the last allowed value.
pub fn known() -> impl Iterator<Item = (&'static str, String, [Value; 2])> {
    SUPPORTED_SETTINGS
        .iter()
        .map(|(name, values, _)| (*name, values.describe().to_string(), values.extremes()))
}

/// Whether a setting has this name, in any minor.
pub(crate) fn is_supported(name: &str) -> bool {
    find_supported(name).is_some()
}

fn find_supported(name: &str) -> Option<&'static (&'static str, AllowedValues, Spelling)> {
    SUPPORTED_SETTINGS.iter().find(|(known, ..)| *known == name)
}

/// Returns the audit log's filter for a value that [`is_recorded`] doesn't accept. The filter lets
/// harmless mistakes through, such as a misspelt cipher suite.
pub(crate) fn content(name: &str) -> Content {
    match find_supported(name) {
        Some((_, Ciphers, _)) => Content::OnlyIfValid(|list| {
            list.split(',').all(|suite| suite.trim().starts_with("TLS_") && has_only_words(suite))
        }),
        Some(_) => PLAIN_WORDS,
        None => Content::Unknown,
    }
}

/// Whether the audit log may record a setting: it is supported, and its value is valid or, for an
/// enum, one short word.
pub(crate) fn is_recorded(name: &str, value: &Value) -> bool {
    let Some((_, values, _)) = find_supported(name) else {
        return false;
    };
    let is_enum = matches!(values, Word(_) | Switch);
    values.read(value).is_some() || (is_enum && value.as_str().is_some_and(is_word))
}

/// Validates a setting. Returns the value for the configuration file, and how the minors spell the
/// name.
fn read_setting(
    name: &str,
    value: &Value,
    minor: Option<Minor>,
) -> Result<(Value, Spelling), InputFinding> {
    let Some((_, values, spelling)) = find_supported(name) else {
        return Err(explain_unknown_setting(name));
    };
    if matches!(spelling, New)
        && let Some(minor) = minor
        && minor < V3_6
    {
        let fix =
            phrase!("{}, or write an image of {} or newer", removal("remove it"), plain(V3_6));
        return Err(InputFinding::new(phrase!("etcd {} doesn't have it", plain(minor)), fix));
    }

    let converted =
        values.read(value).ok_or_else(|| explain_invalid_value(name, value, *values))?;
    Ok((converted, *spelling))
}

fn explain_invalid_value(name: &str, value: &Value, allowed: AllowedValues) -> InputFinding {
    if name == CIPHERS
        && let Some(suites) = text(value).filter(|suites| !suites.is_empty())
        && let Some(why) = ciphers::explain_unknown(&suites)
    {
        return why;
    }

    let unit = match name {
        HEARTBEAT | ELECTION => ", in milliseconds",
        REQUEST_BYTES => ", in bytes",
        _ => "",
    };
    InputFinding::new("", phrase!("write {}{}", allowed.describe(), unit))
}

fn explain_unknown_setting(name: &str) -> InputFinding {
    // The name may be written as a flag, as an environment variable, or as etcd 3.5 spells it.
    let bare = name.trim_start_matches('-').trim_start_matches("ETCD_");
    let bare = bare.trim_start_matches("experimental-");
    let letters = |name: &str| name.replace(['-', '_'], "").to_lowercase();
    let written = letters(bare);
    let similar = SUPPORTED_SETTINGS
        .iter()
        .find(|(known, ..)| has_typos_at_most(&written, &letters(known), 2));
    let agent_setting = AGENT_SETTINGS.iter().find(|(prefix, _)| bare.starts_with(prefix));

    match (agent_setting, similar) {
        (Some((_, Some(field))), _) => InputFinding::new(
            "the agent sets it",
            phrase!("{}, and write {} instead", removal("remove it"), *field),
        ),
        (Some((_, None)), _) => {
            InputFinding::new("the agent owns it, to keep the cluster whole", removal("remove it"))
        }
        // This flag of etcd only looks like a typo of its opposite.
        (None, Some((known, ..))) if written != letters("tls-max-version") => {
            InputFinding::new("isn't a supported setting", phrase!("write {}", key(*known)))
        }
        (None, _) => InputFinding::new(
            "isn't a supported setting",
            phrase!(
                "{}, or write one that etcd-warden explain etcd-settings lists",
                removal("remove it")
            ),
        ),
    }
}

/// Returns the heartbeat interval and the election timeout, in milliseconds.
pub(crate) fn times(settings: &Settings) -> [u64; 2] {
    [
        read_number(settings, HEARTBEAT).unwrap_or(DEFAULT_HEARTBEAT_MS),
        read_number(settings, ELECTION).unwrap_or(DEFAULT_ELECTION_MS),
    ]
}

/// Returns the value of a numeric setting, if the value is valid.
pub(crate) fn read_number(settings: &Settings, name: &str) -> Option<u64> {
    let (value, _) = read_setting(name, settings.get(name)?, None).ok()?;
    value.as_u64()
}

/// Lists the settings that can't be used, each with the reason. If `minor` is `None`, a setting
/// passes if any minor has it.
pub(crate) fn check_settings(
    settings: &Settings,
    minor: Option<Minor>,
) -> Vec<(&str, InputFinding)> {
    let set = || settings.iter().filter(|(_, value)| !value.is_null());
    let mut found: Vec<(&str, InputFinding)> = set()
        .filter_map(|(name, value)| Some((name.as_str(), read_setting(name, value, minor).err()?)))
        .collect();

    let [heartbeat, election] = times(settings);
    let are_times_valid = found.iter().all(|(name, _)| ![HEARTBEAT, ELECTION].contains(name));
    if election < HEARTBEATS * heartbeat && are_times_valid {
        let problem = phrase!(
            "{} ({}) must be at least {} times {} ({})",
            ELECTION,
            election,
            HEARTBEATS,
            HEARTBEAT,
            heartbeat
        );
        let why = InputFinding::new(problem, "write a longer timeout or a shorter interval");
        // Report the finding at a setting that the spec has.
        let culprit = if set().any(|(name, _)| name == ELECTION) { ELECTION } else { HEARTBEAT };
        found.push((culprit, why));
    }

    if set().any(|(name, _)| name == CIPHERS)
        && settings.get(TLS_MINIMUM).is_some_and(|least| least == "TLS1.3")
    {
        let fix = phrase!("{} or {}", removal(phrase!("remove {}", CIPHERS)), TLS_MINIMUM);
        found.push((CIPHERS, InputFinding::new("those of TLS 1.3 can't be chosen", fix)));
    }
    found
}

/// Adds the defaults in which we differ from etcd.
///
/// The only one is [`HASH_CHECK`], which finds a member with wrong data, and costs no further read.
/// It isn't added in a shared cluster, since its alarm would also stop the other owner's writes.
///
/// `initial-corrupt-check` stays off: it makes all other members read their whole database at once,
/// and keeps a sound member from starting next to a damaged one.
pub(crate) fn with_defaults(settings: &Settings, release: Release, is_shared: bool) -> Settings {
    let mut all = settings.clone();
    if adds_hash_check(settings, release) && !is_shared {
        all.insert(HASH_CHECK.to_owned(), Value::Bool(true));
    }
    all
}

/// Whether [`HASH_CHECK`] is unset, and reliable in this release. [`with_defaults`] then enables
/// it, unless the cluster is shared.
pub(crate) fn adds_hash_check(settings: &Settings, release: Release) -> bool {
    release.has(EtcdFix::ReliableCompactionHash) && !settings.contains_key(HASH_CHECK)
}

/// Returns the entries of the configuration file for a minor of etcd. The error names a setting
/// that the minor doesn't accept.
pub fn entries(settings: &Settings, minor: Minor) -> Result<Map<String, Value>, String> {
    let mut file = Map::new();
    let mut gates = Vec::new();
    for (name, value) in settings {
        let (value, spelling) = read_setting(name, value, Some(minor))
            .map_err(|why| format!("spec.etcd.settings.{name}: {why}"))?;
        let key = match spelling {
            Experimental | Gate(_) if minor < V3_6 => format!("experimental-{name}"),
            Gate(gate) => {
                gates.push(format!("{gate}={value}"));
                continue;
            }
            Same | New | Experimental => name.clone(),
        };
        file.insert(key, value);
    }

    if !gates.is_empty() {
        file.insert("feature-gates".to_owned(), gates.join(",").into());
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_of_the_rule_lists_every_setting() {
        let page = include_str!("../../docs/rules/etcd-settings.md");
        for (name, values, _) in known() {
            assert!(page.contains(&format!("- `{name}`: {values}")), "- `{name}`: {values}");
        }
    }

    #[test]
    fn hash_check_is_on_where_its_alarm_is_ours_and_true() {
        let gates = |settings: &Settings, release: &str, is_shared| {
            let release: Release = release.parse().unwrap();
            json!(entries(&with_defaults(settings, release, is_shared), release.minor).unwrap())
        };
        let none = Settings::new();
        assert_eq!(
            gates(&none, "3.6.16", false),
            json!({"feature-gates": "CompactHashCheck=true"})
        );
        assert_eq!(
            gates(&none, "3.5.35", false),
            json!({format!("experimental-{HASH_CHECK}"): true})
        );
        assert_eq!(gates(&none, "3.5.9", false), json!({}));
        assert_eq!(gates(&none, "3.6.16", true), json!({}));

        let off = Settings::from([(HASH_CHECK.to_owned(), json!("false"))]);
        assert_eq!(
            gates(&off, "3.6.16", false),
            json!({"feature-gates": "CompactHashCheck=false"})
        );
    }

    #[test]
    fn a_value_means_the_same_in_the_spec_and_as_a_flag() {
        for (name, _, extremes) in known() {
            for value in extremes {
                let file = |value| entries(&[(name.to_owned(), value)].into(), V3_6).unwrap();
                assert_eq!(file(text(&value).into()), file(value));
            }
        }
    }
}
