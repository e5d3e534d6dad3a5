//! CEL rules about the values of single fields, and about fields that depend on each other.

use super::fragments::{all_of, any_of, has, matches, quoted, text_rule, unchanged_unguarded};
use super::{Reason, Validation, literal};
use crate::etcd::checks::{Zero, own_schedule_pattern, schedule_pattern};
use crate::etcd::json::declaration::ValueCheck;
use crate::etcd::resource::declared::declared;
use crate::etcd::{BACKUP_PORT, CLIENT_PORT, METRICS_PORT, PEER_PORT, READINESS_PORT, StoreType};

pub(super) fn validations() -> Vec<Validation> {
    let mut all = tls_secret_refs();
    all.extend(
        ["spec.etcd.serverPort", "spec.etcd.clientPort", "spec.etcd.wrapperPort"]
            .map(not_metrics_port),
    );
    for field in declared() {
        all.extend(field.check.map_or_default(|check| field_validations(check, &field.path)));
    }

    all.extend([
        different_ports(),
        auto_compaction_required(),
        auto_compaction(),
        auto_compaction_range(),
    ]);
    all.push(backup_periods());
    all.extend(backup_store());
    all
}

/// Returns the CEL rules that mirror the check in a field's `#[validate(…)]`.
fn field_validations(check: ValueCheck, path: &'static str) -> Vec<Validation> {
    match check {
        ValueCheck::ports => vec![port(path)],
        ValueCheck::numbers => vec![number(path)],
        ValueCheck::quantities => vec![quantity(path)],
        ValueCheck::storage_capacity => vec![quantity(path), too_small(path)],
        ValueCheck::quota => vec![quantity(path), too_small(path), too_large(path)],
        ValueCheck::durations => vec![duration(path, Zero::Rejected)],
        ValueCheck::durations_or_off => vec![duration(path, Zero::Allowed)],
        ValueCheck::durations_with_days => vec![duration_with_days(path)],
        ValueCheck::schedules => vec![schedule(path)],
        ValueCheck::own_schedules => vec![own_schedule(path)],
        ValueCheck::provider => vec![provider(path)],
        ValueCheck::container => vec![container(path)],
        ValueCheck::endpoint_override => vec![endpoint(path)],
        // The schema lists the values of these fields.
        ValueCheck::auto_compaction_mode
        | ValueCheck::compression_policy
        | ValueCheck::freelist_type
        | ValueCheck::garbage_collection_policy
        | ValueCheck::metrics
        | ValueCheck::traffic_distribution => Vec::new(),
    }
}

/// Checks that each reference to a Secret has a name. Where possible, the schema checks which
/// references are required.
fn tls_secret_refs() -> Vec<Validation> {
    let mut all: Vec<Validation> = [
        "spec.etcd.clientUrlTls.tlsCASecretRef",
        "spec.etcd.clientUrlTls.serverTLSSecretRef",
        "spec.etcd.clientUrlTls.clientTLSSecretRef",
        "spec.etcd.peerUrlTls.tlsCASecretRef",
        "spec.etcd.peerUrlTls.serverTLSSecretRef",
        "spec.etcd.authSecretRef",
        "spec.backup.tls.tlsCASecretRef",
        "spec.backup.tls.serverTLSSecretRef",
        "spec.backup.store.secretRef",
    ]
    .into_iter()
    .map(secret_name_required)
    .collect();

    all.push(
        Validation::new(
            "tls-secret-refs",
            "spec.etcd.clientUrlTls",
            "has(self.clientTLSSecretRef)",
            literal(
                "write the name of the Secret that holds the client certificate of the members; a \
                 pod without it can't start",
            ),
        )
        .with_field_path(".clientTLSSecretRef")
        .with_reason(Reason::Required),
    );
    all
}

fn secret_name_required(path: &'static str) -> Validation {
    let message = literal("write the name of the Secret; a pod without it can't start");
    Validation::new("tls-secret-refs", path, "has(self.name) && self.name != ''", message)
        .with_reason(Reason::Required)
}

fn port(path: &'static str) -> Validation {
    let message = literal("a port is 1 to 65535; write one, or remove the field for the default");
    Validation::new("ports", path, "self >= 1 && self <= 65535", message)
}

fn not_metrics_port(path: &'static str) -> Validation {
    let message = format!("etcd's metrics have port {METRICS_PORT}; write another");
    Validation::new("ports", path, format!("self != {METRICS_PORT}"), literal(&message))
}

/// Checks that all ports differ, including defaults. Another rule reports invalid ports.
fn different_ports() -> Validation {
    let new = list_ports("self");
    let old = list_ports("oldSelf.value()");
    // `l` is the list of the new ports, and `p` one of them.
    let once = "p < 1 || p > 65535 || l.exists_one(q, q == p)";
    Validation::new(
        "ports",
        "spec",
        format!("(oldSelf.hasValue() && [{old}] == [{new}]) || [[{new}]].all(l, l.all(p, {once}))"),
        literal(&format!(
            "one pod can't listen on a port twice: etcd.serverPort ({PEER_PORT} if absent), \
             etcd.clientPort ({CLIENT_PORT}), etcd.wrapperPort ({READINESS_PORT}) and backup.port \
             ({BACKUP_PORT}) must differ"
        )),
    )
    .with_reason(Reason::Duplicate)
    .with_optional_old_self()
}

/// Returns the ports of a spec with their defaults, separated by commas.
fn list_ports(spec: &str) -> String {
    [
        ("etcd.serverPort", PEER_PORT),
        ("etcd.clientPort", CLIENT_PORT),
        ("etcd.wrapperPort", READINESS_PORT),
        ("backup.port", BACKUP_PORT),
    ]
    .map(|(path, default)| format!("({} ? {spec}.{path} : {default})", has(spec, path)))
    .join(", ")
}

/// Checks that a field is a quantity above 0 and below 8Ei, which is 2^63. A text with an exponent
/// of three or more digits is rejected without being parsed.
fn quantity(path: &'static str) -> Validation {
    let is_valid_text = all_of(&[
        "!string(self).matches('[eE][+-]?[0-9]{3}') && isQuantity(string(self))",
        "quantity(string(self)).isGreaterThan(quantity('0'))",
        "quantity(string(self)).isLessThan(quantity('8Ei'))",
    ]);
    Validation::new(
        "quantities",
        path,
        format!("type(self) == int ? int(self) > 0 : ({is_valid_text})"),
        literal(
            "is no quantity above 0: write a number with a unit, such as 8Gi or 512Mi, or remove \
             the field for the default",
        ),
    )
}

/// Rejects a quota or a volume size for which `is_outside` is true, but only if it is written as an
/// integer. For a string such as `8Gi`, which has no maximum length, the check would exceed the API
/// server's cost limit.
fn size_limit(path: &'static str, is_outside: &str, message: &str) -> Validation {
    Validation::new(
        "quantities",
        path,
        format!("type(self) != int || !({is_outside})"),
        literal(message),
    )
}

fn too_small(path: &'static str) -> Validation {
    let message = "is less than a megabyte, too little for etcd: write more, with a unit, such as \
                   8Gi or 512Mi";
    // `quantity` reports a size that isn't above 0.
    size_limit(path, "int(self) > 0 && int(self) < 1000000", message)
}

fn too_large(path: &'static str) -> Validation {
    let message =
        "is above 16Ti, and etcd maps its whole quota into memory: write a size such as 8Gi";
    size_limit(path, &format!("int(self) > {}", 16_u64 << 40), message)
}

fn number(path: &'static str) -> Validation {
    Validation::new(
        "numbers",
        path,
        "self > 0",
        literal("must be above 0; remove the field for the default, or write 1 or more"),
    )
}

/// Matches a duration with a part of decades or more: from `1000000h`, `100000000m` or
/// `1000000000s` on. The smaller units have the same limit as seconds.
const TOO_LONG: &str = r"(^|[a-zµ])0*[1-9]([0-9]{6,}(\.[0-9]+)?h|[0-9]{8,}(\.[0-9]+)?m([^s]|$)|[0-9]{9,}(\.[0-9]+)?s|[0-9]{12,}(\.[0-9]+)?ms|[0-9]{15,}(\.[0-9]+)?[uµ]s|[0-9]{18,}(\.[0-9]+)?ns)";
const DURATION: &str = r"^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$";

fn duration(path: &'static str, zero: Zero) -> Validation {
    // CEL's `duration()` overflows at 292 years. If such a value were stored, the error would block
    // every later change of the object.
    let shape =
        format!("self.matches({}) && !self.matches({})", literal(DURATION), literal(TOO_LONG));

    // A text without any digit from 1 to 9 is a duration of 0.
    let (expression, above) = match zero {
        Zero::Allowed => (shape, ""),
        Zero::Rejected => (format!("{shape} && self.matches('[1-9]')"), " above 0"),
    };
    let message = format!(
        " is no duration{above}: write numbers with the units ns, us, ms, s, m or h, such as \
         \"30s\" or \"1h30m\" (a day is \"24h\")"
    );
    text_rule("durations", path, expression, &message)
}

fn duration_with_days(path: &'static str) -> Validation {
    let shape = matches("self", r"^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h|d))+$");
    let too_long =
        matches("self", &format!("{TOO_LONG}|(^|[a-zµ])0*[1-9][0-9]{{5,}}(\\.[0-9]+)?d"));
    let message = " is no duration above 0: write numbers with the units s, m, h or d, such as \
                 \"90d\" or \"1h30m\"";
    text_rule(
        "durations",
        path,
        format!("{shape} && !{too_long} && self.matches('[1-9]')"),
        message,
    )
}

/// Checks a schedule that etcd-druid reads too, by the narrower cron syntax of etcd-druid's CRD.
fn schedule(path: &'static str) -> Validation {
    let message = " is no schedule: write minute, hour, day of month, month and day of week (1-7), \
                 each as *, a number, a-b, a/step or */step, such as \"0 */24 * * *\"";
    text_rule("schedules", path, matches("self", &schedule_pattern()), message)
}

/// Checks a schedule that only etcd-warden reads, by the cron syntax of a `CronJob`.
fn own_schedule(path: &'static str) -> Validation {
    let message = " is no schedule: write minute, hour, day of month, month and day of week, such \
                   as \"0 3 * * 1-5\"";
    text_rule("schedules", path, matches("self", &own_schedule_pattern()), message)
}

/// The condition that the mode of auto-compaction is `revision`.
const BY_REVISION: &str = "has(self.autoCompactionMode) && self.autoCompactionMode == 'revision'";

fn auto_compaction_required() -> Validation {
    Validation::new(
        "auto-compaction",
        "spec.sharedConfig",
        format!("!({BY_REVISION}) || has(self.autoCompactionRetention)"),
        literal(
            "write how many revisions to keep, such as \"1000\": the default, 30m, is no number of \
             revisions, and etcd would never compact",
        ),
    )
    .with_field_path(".autoCompactionRetention")
    .with_reason(Reason::Required)
}

/// Checks that the retention is a whole number or, in mode `periodic`, a duration.
fn auto_compaction() -> Validation {
    const RETENTION: &str = "self.autoCompactionRetention";

    // A number of 18 digits always fits 63 bits.
    let whole = matches(RETENTION, "^0*[0-9]{1,18}$");
    Validation::new(
        "auto-compaction",
        "spec.sharedConfig",
        format!(
            "!has({RETENTION}) || {whole} || !({BY_REVISION}) && {}",
            matches(RETENTION, DURATION)
        ),
        format!(
            "{} + ({BY_REVISION} ? {} : {})",
            quoted(RETENTION),
            literal(
                " doesn't fit mode revision: write a number of revisions such as \"1000\". etcd \
                 reads a duration as a huge number, and never compacts"
            ),
            literal(
                " doesn't fit mode periodic: write a duration such as \"30m\", or whole hours such \
                 as \"1\""
            )
        ),
    )
    .with_field_path(".autoCompactionRetention")
}

/// Rejects a periodic retention that is decades long, or shorter than a second but not 0.
fn auto_compaction_range() -> Validation {
    const RETENTION: &str = "self.autoCompactionRetention";

    // A number without a unit counts hours.
    let too_many_hours = "^0*[1-9][0-9]{6,}$";
    let below_a_second = r"^0*[1-9][0-9]{0,2}(ns|us|µs|ms)$";
    let outside = [TOO_LONG, too_many_hours, below_a_second];
    Validation::new(
        "auto-compaction",
        "spec.sharedConfig",
        format!(
            "!has({RETENTION}) || {BY_REVISION} || !{}",
            matches(RETENTION, &outside.join("|"))
        ),
        literal(
            "must be at least 1s and below 1000000h in mode periodic: write a duration such as \
             \"30m\"",
        ),
    )
    .with_field_path(".autoCompactionRetention")
}

/// Checks that `deltaSnapshotPeriod` is shorter than `garbageCollectionPeriod`. Skips the check if
/// a period is absent, 0 or no duration that CEL can represent, or if both are unchanged.
fn backup_periods() -> Validation {
    let delta = "self.deltaSnapshotPeriod";
    let garbage = "self.garbageCollectionPeriod";
    let representable = r"^([0-9]{1,5}(\.[0-9]{1,9})?(ns|us|µs|ms|s|m|h)){1,6}$";
    let is_positive = |text: &str| {
        format!("{text}.matches({}) && {text}.matches('[1-9]')", literal(representable))
    };
    Validation::new(
        "backup-periods",
        "spec.backup",
        any_of(&[
            &format!("!has({delta}) || !has({garbage})"),
            &format!("!({} && {})", is_positive(delta), is_positive(garbage)),
            &format!("duration({delta}) < duration({garbage})"),
            &format!(
                "(oldSelf.hasValue() && {})",
                ["deltaSnapshotPeriod", "garbageCollectionPeriod"]
                    .map(unchanged_unguarded)
                    .join(" && ")
            ),
        ]),
        format!(
            "{} + {} + {delta} + {}",
            quoted(garbage),
            literal(" must be longer than spec.backup.deltaSnapshotPeriod (\""),
            literal(
                "\"), or snapshots would be deleted too early; write a longer period here or a \
                 shorter one there"
            )
        ),
    )
    .with_field_path(".garbageCollectionPeriod")
    .with_optional_old_self()
}

/// Checks that a store other than a local one names its bucket, and that the prefix has no `..`.
fn backup_store() -> [Validation; 2] {
    let local = providers(|kind| kind == StoreType::Local);
    [
        Validation::new(
            "backup-store",
            "spec.backup.store",
            format!("!has(self.provider) || self.provider in {local} || has(self.container)"),
            literal("write the bucket of the backups"),
        )
        .with_field_path(".container")
        .with_reason(Reason::Required),
        Validation::new(
            "backup-store",
            "spec.backup.store.prefix",
            format!("!{}", matches("self", r"(^|/)\.\.(/|$)")),
            literal("a path in a store has no \"..\": remove it"),
        ),
    ]
}

/// Returns the list of the providers whose type passes `is_listed`.
fn providers(is_listed: fn(StoreType) -> bool) -> String {
    let literals: Vec<String> = StoreType::providers(is_listed).into_iter().map(literal).collect();
    format!("[{}]", literals.join(", "))
}

fn provider(path: &'static str) -> Validation {
    let message =
        format!(" is no provider: write one of {}", StoreType::providers(|_| true).join(", "));
    text_rule("backup-store", path, format!("self in {}", providers(|_| true)), &message)
}

/// Checks the name of a store's bucket, which the spec calls `container`.
fn container(path: &'static str) -> Validation {
    let message = " is no container's name: write 3 to 63 characters of A-Z a-z 0-9 . _ -, \
                   beginning and ending with a letter or a digit";
    text_rule(
        "backup-store",
        path,
        matches("self", "^[A-Za-z0-9][A-Za-z0-9._-]{1,61}[A-Za-z0-9]$"),
        message,
    )
}

fn endpoint(path: &'static str) -> Validation {
    let url = matches("self", r"^(?i:https?)://[^/?#\s[:cntrl:]]+[^\s[:cntrl:]]*$");
    let message = " is no address of a store: write an http or https URL with a host, such as \
                 \"https://minio.example:9000\"";
    text_rule("backup-store", path, url, message)
}
