//! A parsed record from a log, of this release or another.

use jiff::Timestamp;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::stored_messages::parse_warning;
use crate::base::text::quoted;
use crate::webhook::audit::{Before, Decision, Object, Override, Stage, User, WarningDetails};

/// A record without the manifest, which is the longest part and rarely needed: see [`Evidence`].
/// Unknown fields are ignored, and fields that only some records have may be missing.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", expecting = "a record, which is an object")]
pub(crate) struct Entry {
    /// When the answer was ready.
    pub time: Time,
    /// The webhook that the API server called.
    pub stage: Stage,
    /// What the webhook decided.
    pub decision: Decision,
    /// `request.uid` of the review.
    pub uid: String,
    /// `CREATE`, `UPDATE`, `DELETE`, or any other value of the review.
    pub operation: String,
    /// `status` or `scale`, if the request was for a subresource.
    #[serde(default)]
    pub subresource: Option<String>,
    /// The object that was validated.
    pub object: Object,
    /// The user who made the request.
    #[serde(default)]
    pub user: User,
    /// The field manager that the request names.
    #[serde(default)]
    pub field_manager: Option<String>,
    /// Whether the request was a dry run, which stores nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// `warn` if the request was allowed only because violations are warnings.
    #[serde(default)]
    pub enforcement: Option<String>,
    /// The HTTP-like status code of a rejection.
    #[serde(default)]
    pub code: Option<u16>,
    /// The rejection's text if no rule was violated.
    #[serde(default)]
    pub message: Option<String>,
    /// The violations.
    #[serde(default)]
    pub violations: Vec<RecordedViolation>,
    /// Number of violations that the record omits.
    #[serde(default)]
    pub violations_left_out: usize,
    /// The rules that an annotation or a level let the request pass, such annotations that the
    /// request has set, and the protections that it has lowered.
    #[serde(default)]
    pub overrides: Vec<Override>,
    /// The warnings.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The details of each warning, in the same order.
    #[serde(default)]
    pub warning_details: Vec<WarningDetails>,
    /// How long the decision took.
    #[serde(default)]
    pub duration_micros: u64,
}

/// One violation.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(expecting = "a violation, which is an object")]
pub(crate) struct RecordedViolation {
    /// The rule's id. This release may no longer have that rule.
    pub rule: String,
    /// The Kubernetes field path.
    pub field: String,
    /// The cause type.
    #[serde(default)]
    pub cause: String,
    /// The message for the user.
    pub message: String,
}

/// A point in time, and its text in the record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Time {
    /// RFC 3339, UTC. This is the record's own text, unless the record uses another time zone.
    pub text: String,
    /// The point in time.
    pub at: Timestamp,
}

/// The long parts of a record: what was validated.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Evidence {
    /// The manifest.
    #[serde(default, deserialize_with = "manifest")]
    pub manifest: Option<Value>,
    /// The manifest's length, if the manifest was too long for the record.
    #[serde(default)]
    pub manifest_bytes: Option<usize>,
    /// The places where the stored object differs. `None` if the request isn't an update, or if an
    /// earlier release wrote the record.
    #[serde(default)]
    pub before: Option<Vec<Before>>,
}

/// Deserializes a manifest. `null` counts as no manifest.
fn manifest<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Ok(crate::base::util::tree::present(deserializer)?.filter(|manifest| !manifest.is_null()))
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let Ok(at) = text.parse::<Timestamp>() else {
            let message =
                format!("its time {} isn't RFC 3339, up to {:.0}", quoted(&text), Timestamp::MAX);
            return Err(serde::de::Error::custom(message));
        };

        let is_utc = text.ends_with('Z') && text.contains('T');
        Ok(Self { text: if is_utc { text } else { at.to_string() }, at })
    }
}

impl Time {
    /// Formats the time without fractions of a second, to fit a column.
    pub(crate) fn to_the_second(&self) -> String {
        format!("{:.0}", self.at)
    }
}

impl Entry {
    /// Parses a record, and derives the details of its warnings if it lacks them.
    pub(super) fn parse(json: &[u8]) -> serde_json::Result<Self> {
        let mut entry: Self = serde_json::from_slice(json)?;
        if entry.warning_details.len() != entry.warnings.len() {
            let violations = entry.violations.iter().map(|found| (&*found.rule, &*found.field));
            let details = entry.warnings.iter().map(|text| parse_warning(text, violations.clone()));
            entry.warning_details = details.collect();
        }
        Ok(entry)
    }

    /// Whether the CRD rejected the request. No server records that: the `Selector` infers it, and
    /// changes the decision of `/mutate` from `found` to `rejected`. Unlike a recorded rejection,
    /// such a record has no code.
    pub(crate) fn is_crd_rejection(&self) -> bool {
        self.decision == Decision::Rejected && self.stage == Stage::Mutate && self.code.is_none()
    }

    /// Returns the sorted ids of the violated rules, each once.
    pub(crate) fn rules(&self) -> Vec<&str> {
        let mut rules: Vec<&str> =
            self.violations.iter().map(|violation| violation.rule.as_str()).collect();
        rules.sort_unstable();
        rules.dedup();
        rules
    }

    pub(crate) fn describe_overrides(&self) -> Vec<String> {
        self.overrides.iter().map(ToString::to_string).collect()
    }

    /// Returns the operation with its subresource, such as `UPDATE` or `UPDATE/scale`.
    pub(crate) fn operation(&self) -> String {
        match &self.subresource {
            Some(subresource) => format!("{}/{subresource}", self.operation),
            None => self.operation.clone(),
        }
    }

    /// Returns the object as `namespace/name`.
    pub(crate) fn object(&self) -> String {
        format!("{}/{}", self.object.namespace, self.object.name)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::webhook::audit::record::tests::record;
    use crate::webhook::audit::{Finding, Manifest, Record};
    use serde_json::json;

    /// Returns an entry with one violation of each of these rules.
    pub(crate) fn entry(time: &str, namespace: &str, user: &str, rules: &[&'static str]) -> Entry {
        let mut record = Record { time: time.into(), ..record() };
        record.object.namespace = namespace.into();
        record.user.name = user.into();
        record.violations = rules.iter().map(|rule| finding(rule)).collect();
        serde_json::from_value(serde_json::to_value(record).unwrap()).unwrap()
    }

    fn finding(rule: &'static str) -> Finding {
        Finding {
            rule,
            field: "spec.replicas".into(),
            cause: "FieldValueInvalid",
            message: "no".into(),
            ..Finding::default()
        }
    }

    /// Returns a record with every field set.
    fn full() -> Record {
        Record {
            subresource: Some("status".into()),
            object: Object {
                namespace: "shop".into(),
                name: "main".into(),
                uid: Some("u".into()),
                generation: Some(3),
                hash: "00".into(),
            },
            user: User { name: "alice".into(), groups: vec!["admins".into()], ..User::default() },
            dry_run: true,
            enforcement: Some("warn"),
            message: Some("text".into()),
            violations: vec![finding("replicas-range")],
            violations_left_out: 2,
            warnings: vec!["w".into()],
            warning_details: vec![WarningDetails { rule: "ports".into(), repeats_violation: true }],
            manifest: Manifest::from_serializable(&json!({"a": 1})),
            before: Some(vec![]),
            ..record()
        }
    }

    #[test]
    fn key_that_serde_json_reserves_is_read_as_written() {
        let map = json!({"$serde_json::private::RawValue": "1"});
        let before = vec![Before { path: "/a".parse().unwrap(), value: Some(map.clone()) }];
        let written = Record {
            manifest: Manifest::from_serializable(&map),
            before: Some(before),
            ..record()
        };
        let evidence: Evidence =
            serde_json::from_str(&serde_json::to_string(&written).unwrap()).unwrap();

        assert_eq!(written.manifest.unwrap().value(), map);
        assert_eq!((evidence.manifest, evidence.before), (Some(map), written.before));
    }

    #[test]
    fn entry_reads_every_written_field() {
        let line = serde_json::to_string(&full()).unwrap();
        let entry = Entry::parse(line.as_bytes()).unwrap();
        let evidence: Evidence = serde_json::from_str(&line).unwrap();
        let written = full();
        assert_eq!((entry.stage, entry.decision), (written.stage, written.decision));
        assert_eq!((entry.time.text.clone(), entry.uid.clone()), (written.time, written.uid));
        assert_eq!(
            (entry.operation(), entry.object()),
            ("CREATE/status".into(), "shop/main".into())
        );
        assert_eq!((entry.object, entry.user), (written.object, written.user));
        assert_eq!((entry.dry_run, entry.enforcement.as_deref()), (true, written.enforcement));
        assert_eq!((entry.code, entry.message), (written.code, written.message));
        assert_eq!(entry.violations[0].rule, written.violations[0].rule);
        assert_eq!(entry.violations_left_out, written.violations_left_out);
        assert_eq!(
            (entry.warnings, entry.duration_micros),
            (written.warnings, written.duration_micros)
        );

        assert_eq!(entry.warning_details, written.warning_details);

        let manifest = written.manifest.map(|manifest| manifest.value());
        assert_eq!((evidence.manifest, evidence.before), (manifest, written.before));
    }

    #[test]
    fn entry_reads_records_of_other_releases() {
        let least = json!({
            "time": "2026-11-29T16:00:00Z", "stage": "validate", "decision": "rejected", "uid": "u",
            "operation": "CREATE", "object": {}, "of-the-future": {"a": []},
        });
        let entry: Entry = serde_json::from_value(least).unwrap();
        assert_eq!(
            (entry.rules(), entry.time.to_the_second().as_str()),
            (vec![], "2026-11-29T16:00:00Z")
        );
    }

    #[test]
    fn older_record_gets_the_details_of_its_warnings() {
        let warnings = [
            "would be rejected: spec.replicas: no [type]",
            "only a warning here: spec.replicas: no [type]",
            "spec.replicas.x: no [type]",
            "odd [of] all [even-replicas]",
            "no id",
        ];
        let older = Record {
            violations: vec![finding("type")],
            warnings: warnings.map(str::to_owned).into(),
            ..record()
        };

        let entry = Entry::parse(&serde_json::to_vec(&older).unwrap()).unwrap();
        let details = entry.warning_details.iter().map(|it| (&*it.rule, it.repeats_violation));
        assert_eq!(
            details.collect::<Vec<_>>(),
            [
                ("type", true),
                ("type", true),
                ("type", false),
                ("even-replicas", false),
                ("", false)
            ]
        );
    }

    #[test]
    fn decision_word_matches_its_serialization() {
        for decision in [Decision::Rejected, Decision::Warned, Decision::Found, Decision::Allowed] {
            assert_eq!(serde_json::to_value(decision).unwrap(), decision.word());
        }
    }

    #[test]
    fn times_are_utc() {
        for (written, text) in [
            ("2026-11-29T16:00:00.000Z", "2026-11-29T16:00:00.000Z"),
            ("2026-11-29T18:00:00.120+02:00", "2026-11-29T16:00:00.12Z"),
            ("2026-11-29T16:00:00+00:00", "2026-11-29T16:00:00Z"),
            ("2026-11-29t16:00:00z", "2026-11-29T16:00:00Z"),
        ] {
            assert_eq!(entry(written, "shop", "alice", &[]).time.text, text);
        }
    }

    #[test]
    fn rules_are_sorted_and_unique() {
        let entry = entry("2026-11-29T16:00:00Z", "shop", "alice", &["type", "ports", "type"]);
        assert_eq!(entry.rules(), ["ports", "type"]);
    }
}
