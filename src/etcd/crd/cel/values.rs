//! CEL rules about the values of single fields, and about fields that depend on each other.

use super::fragments::{has, matches, quoted};
use super::{Reason, Validation, literal};
use crate::etcd::checks::{PROVIDERS, schedule_pattern};
use crate::etcd::{BACKUP_PORT, CLIENT_PORT, METRICS_PORT, PEER_PORT, READINESS_PORT};

pub(super) fn validations() -> Vec<Validation> {
    let mut all = tls_secret_refs();
    all.extend(ports());
    all.extend(QUANTITIES.iter().map(|path| quantity(path)));
    all.extend(sizes());
    all.extend(NUMBERS.iter().map(|path| number(path)));
    all.extend(DURATIONS.iter().map(|path| duration(path, false)));
    all.extend(DURATIONS_OR_OFF.iter().map(|path| duration(path, true)));
    all.extend(SCHEDULES.iter().map(|path| schedule(path)));
    all.extend([auto_compaction_required(), auto_compaction(), auto_compaction_range(), backup_periods()]);
    all.extend(backup_store());
    all
}

/// Checks that each reference to a Secret has a name. Where it can, the schema checks which references are required.
fn tls_secret_refs() -> Vec<Validation> {
    const MISSING: &str = "write the name of the Secret; a pod without it can't start";
    let named = |path| {
        Validation::new("tls-secret-refs", path, "has(self.name) && self.name != ''", literal(MISSING))
            .because(Reason::Required)
    };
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
    .map(named)
    .collect();
    all.push(
        Validation::new(
            "tls-secret-refs",
            "spec.etcd.clientUrlTls",
            "has(self.clientTLSSecretRef)",
            literal(
                "write the name of the Secret that holds the client certificate of the members; a pod without it \
                 can't start",
            ),
        )
        .at(".clientTLSSecretRef")
        .because(Reason::Required),
    );
    all
}

fn ports() -> Vec<Validation> {
    let range = |path| {
        Validation::new(
            "ports",
            path,
            "self >= 1 && self <= 65535",
            literal("a port is 1 to 65535; write one, or remove the field for the default"),
        )
    };
    let free = |path| {
        let message = format!("etcd's metrics have port {METRICS_PORT}; write another");
        Validation::new("ports", path, format!("self != {METRICS_PORT}"), literal(&message))
    };
    vec![
        free("spec.etcd.serverPort"),
        free("spec.etcd.clientPort"),
        free("spec.etcd.wrapperPort"),
        range("spec.etcd.serverPort"),
        range("spec.etcd.clientPort"),
        range("spec.etcd.wrapperPort"),
        range("spec.backup.port"),
        different_ports(),
    ]
}

/// Checks that all ports differ, including defaults. Another rule reports invalid ports.
fn different_ports() -> Validation {
    let ports_of = |object: &str| {
        [
            ("etcd.serverPort", PEER_PORT),
            ("etcd.clientPort", CLIENT_PORT),
            ("etcd.wrapperPort", READINESS_PORT),
            ("backup.port", BACKUP_PORT),
        ]
        .map(|(path, default)| format!("({} ? {object}.{path} : {default})", has(object, path)))
        .join(", ")
    };
    let (new, old) = (ports_of("self"), ports_of("oldSelf.value()"));
    Validation::new(
        "ports",
        "spec",
        format!(
            "(oldSelf.hasValue() && [{old}] == [{new}]) || [[{new}]].all(l, l.all(p, p < 1 || p > 65535 || \
             l.exists_one(q, q == p)))"
        ),
        literal(&format!(
            "one pod can't listen on a port twice: etcd.serverPort ({PEER_PORT} if absent), etcd.clientPort \
             ({CLIENT_PORT}), etcd.wrapperPort ({READINESS_PORT}) and backup.port ({BACKUP_PORT}) must differ"
        )),
    )
    .because(Reason::Duplicate)
    .seeing_the_old()
}

const QUANTITIES: [&str; 3] =
    ["spec.storageCapacity", "spec.etcd.quota", "spec.backup.deltaSnapshotMemoryLimit"];

fn quantity(path: &'static str) -> Validation {
    Validation::new(
        "quantities",
        path,
        "type(self) == int ? int(self) > 0 : (!string(self).matches('[eE][+-]?[0-9]{3}') && isQuantity(string(self)) && \
         quantity(string(self)).isGreaterThan(quantity('0')) && quantity(string(self)).isLessThan(quantity('8Ei')))",
        literal(
            "is no quantity above 0: write a number with a unit, such as 8Gi or 512Mi, or remove the field for the \
             default",
        ),
    )
}

/// Checks the bounds of the database and its volume, if they are numbers. For texts, which have no maximum length, that
/// would exceed the API server's cost limit. Another rule reports what isn't above 0.
fn sizes() -> Vec<Validation> {
    let outside = |path, is_outside: &str, message| {
        Validation::new("quantities", path, format!("type(self) != int || !({is_outside})"), literal(message))
    };
    let small = |path| {
        let message =
            "is less than a megabyte, too little for etcd: write more, with a unit, such as 8Gi or 512Mi";
        outside(path, "int(self) > 0 && int(self) < 1000000", message)
    };
    let message = "is above 16Ti, and etcd maps its whole quota into memory: write a size such as 8Gi";
    let large = outside("spec.etcd.quota", &format!("int(self) > {}", 16_u64 << 40), message);
    vec![small("spec.storageCapacity"), small("spec.etcd.quota"), large]
}

const NUMBERS: [&str; 4] = [
    "spec.etcd.snapshotCount",
    "spec.backup.maxBackupsLimitBasedGC",
    "spec.backup.snapshotCompaction.eventsThreshold",
    "spec.backup.snapshotCompaction.triggerFullSnapshotThreshold",
];

fn number(path: &'static str) -> Validation {
    Validation::new(
        "numbers",
        path,
        "self > 0",
        literal("must be above 0; remove the field for the default, or write 1 or more"),
    )
}

const DURATIONS: [&str; 5] = [
    "spec.etcd.etcdDefragTimeout",
    "spec.etcd.heartbeatDuration",
    "spec.backup.etcdSnapshotTimeout",
    "spec.backup.leaderElection.reelectionPeriod",
    "spec.backup.leaderElection.etcdConnectionTimeout",
];
const DURATIONS_OR_OFF: [&str; 3] = [
    "spec.backup.garbageCollectionPeriod",
    "spec.backup.deltaSnapshotPeriod",
    "spec.backup.deltaSnapshotRetentionPeriod",
];
/// Matches durations of more than a century.
const TOO_LONG: &str = r"(^|[a-zµ])0*[1-9]([0-9]{6,}(\.[0-9]+)?h|[0-9]{8,}(\.[0-9]+)?m([^s]|$)|[0-9]{9,}(\.[0-9]+)?s|[0-9]{12,}(\.[0-9]+)?ms|[0-9]{15,}(\.[0-9]+)?[uµ]s|[0-9]{18,}(\.[0-9]+)?ns)";
const DURATION: &str = r"^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$";

fn duration(path: &'static str, zero: bool) -> Validation {
    // CEL can't convert longer durations, and the error would block every change of an object that is already stored.
    let shape = format!("self.matches({}) && !self.matches({})", literal(DURATION), literal(TOO_LONG));
    // A text without any digit from 1 to 9 is a duration of 0.
    let expression = if zero { shape } else { format!("{shape} && self.matches('[1-9]')") };
    let above = if zero { "" } else { " above 0" };
    Validation::new(
        "durations",
        path,
        expression,
        format!(
            "{} + {}",
            quoted("self"),
            literal(&format!(
                " is no duration{above}: write numbers with the units ns, us, ms, s, m or h, such as \"30s\" or \
                 \"1h30m\" (a day is \"24h\")"
            ))
        ),
    )
}

const SCHEDULES: [&str; 2] = ["spec.etcd.defragmentationSchedule", "spec.backup.fullSnapshotSchedule"];

fn schedule(path: &'static str) -> Validation {
    Validation::new(
        "schedules",
        path,
        format!("self.matches({})", literal(&schedule_pattern())),
        format!(
            "{} + {}",
            quoted("self"),
            literal(
                " is no schedule: write minute, hour, day of month, month and day of week (1-7), each as *, a number, \
                 a-b, a/step or */step, such as \"0 */24 * * *\""
            )
        ),
    )
}

/// The condition that the mode is `revision`.
const BY_REVISION: &str = "has(self.autoCompactionMode) && self.autoCompactionMode == 'revision'";

fn auto_compaction_required() -> Validation {
    Validation::new(
        "auto-compaction",
        "spec.sharedConfig",
        format!("!({BY_REVISION}) || has(self.autoCompactionRetention)"),
        literal(
            "write how many revisions to keep, such as \"1000\": the default, 30m, is no number of revisions, and etcd \
             would never compact",
        ),
    )
    .at(".autoCompactionRetention")
    .because(Reason::Required)
}

fn auto_compaction() -> Validation {
    const RETENTION: &str = "self.autoCompactionRetention";
    // A number of 18 digits always fits 63 bits.
    let whole = matches(RETENTION, "^0*[0-9]{1,18}$");
    Validation::new(
        "auto-compaction",
        "spec.sharedConfig",
        format!("!has({RETENTION}) || {whole} || !({BY_REVISION}) && {}", matches(RETENTION, DURATION)),
        format!(
            "{} + ({BY_REVISION} ? {} : {})",
            quoted(RETENTION),
            literal(
                " doesn't fit mode revision: write a number of revisions such as \"1000\". etcd reads a duration as a \
                 huge number, and never compacts"
            ),
            literal(
                " doesn't fit mode periodic: write a duration such as \"30m\", or whole hours such as \"1\""
            )
        ),
    )
    .at(".autoCompactionRetention")
}

/// Checks a period that is longer than a century, or shorter than a second but not 0.
fn auto_compaction_range() -> Validation {
    const RETENTION: &str = "self.autoCompactionRetention";
    let outside = [TOO_LONG, "^0*[1-9][0-9]{6,}$", r"^0*[1-9][0-9]{0,2}(ns|us|µs|ms)$"];
    Validation::new(
        "auto-compaction",
        "spec.sharedConfig",
        format!("!has({RETENTION}) || {BY_REVISION} || !{}", matches(RETENTION, &outside.join("|"))),
        literal("must be at least 1s and below 1000000h in mode periodic: write a duration such as \"30m\""),
    )
    .at(".autoCompactionRetention")
}

/// Compares the periods only if both are durations that CEL can represent.
fn backup_periods() -> Validation {
    let (delta, garbage) = ("self.deltaSnapshotPeriod", "self.garbageCollectionPeriod");
    let representable = r"^([0-9]{1,5}(\.[0-9]{1,9})?(ns|us|µs|ms|s|m|h)){1,6}$";
    let on = |text: &str| format!("{text}.matches({}) && {text}.matches('[1-9]')", literal(representable));
    Validation::new(
        "backup-periods",
        "spec.backup",
        format!(
            "!has({delta}) || !has({garbage}) || !({} && {}) || duration({delta}) < duration({garbage}) || \
             (oldSelf.hasValue() && has(oldSelf.value().deltaSnapshotPeriod) && \
             has(oldSelf.value().garbageCollectionPeriod) && oldSelf.value().deltaSnapshotPeriod == {delta} && \
             oldSelf.value().garbageCollectionPeriod == {garbage})",
            on(delta),
            on(garbage)
        ),
        format!(
            "{} + {} + {delta} + {}",
            quoted(garbage),
            literal(" must be longer than spec.backup.deltaSnapshotPeriod (\""),
            literal(
                "\"), or snapshots would be deleted too early; write a longer period here or a shorter one there"
            )
        ),
    )
    .at(".garbageCollectionPeriod")
    .seeing_the_old()
}

fn backup_store() -> Vec<Validation> {
    let providers: Vec<String> = PROVIDERS.iter().map(|provider| literal(provider)).collect();
    vec![
        Validation::new(
            "backup-store",
            "spec.backup.store",
            "!has(self.provider) || self.provider in ['Local', 'local'] || has(self.container)",
            literal("write the bucket of the backups"),
        )
        .at(".container")
        .because(Reason::Required),
        Validation::new(
            "backup-store",
            "spec.backup.store.prefix",
            format!("!self.matches({})", literal(r"(^|/)\.\.(/|$)")),
            literal("a path in a store has no \"..\": remove it"),
        ),
        Validation::new(
            "backup-store",
            "spec.backup.store.provider",
            format!("self in [{}]", providers.join(", ")),
            format!(
                "{} + {}",
                quoted("self"),
                literal(&format!(" is no provider: write one of {}", PROVIDERS.join(", ")))
            ),
        ),
        Validation::new(
            "backup-store",
            "spec.backup.store.container",
            format!("self.matches({})", literal("^[A-Za-z0-9][A-Za-z0-9._-]{1,61}[A-Za-z0-9]$")),
            format!(
                "{} + {}",
                quoted("self"),
                literal(
                    " is no container's name: write 3 to 63 characters of A-Z a-z 0-9 . _ -, beginning and ending \
                     with a letter or a digit"
                )
            ),
        ),
        Validation::new(
            "backup-store",
            "spec.backup.store.endpointOverride",
            format!("self.matches({})", literal(r"^(?i:https?)://[^/?#\s[:cntrl:]]+[^\s[:cntrl:]]*$")),
            format!(
                "{} + {}",
                quoted("self"),
                literal(
                    " is no address of a store: write an http or https URL with a host, such as \
                     \"https://minio.example:9000\""
                )
            ),
        ),
    ]
}
