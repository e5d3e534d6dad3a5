//! Writes one entry of the list of records, for the report and for the live page. The reader can
//! expand the entry.

use crate::admin::audit::query::{Entry, Recorded};
use crate::base::util::credentials::REMOVED;
use crate::webhook::audit::Decision;
use crate::webhook::audit::UNKNOWN_USER;

use super::evidence::{write_before, write_manifest};
use super::html::Html;
use super::violations::{rule_ids, write_brief, write_violations, write_warnings};

/// What a page needs to render records.
pub(crate) struct PageOptions<'o> {
    /// Returns what a rule requires, if the rule is known.
    pub(crate) about_rule: &'o dyn Fn(&str) -> Option<&'static str>,
}

/// A record as HTML. The length is bounded, whatever the record contains.
///
/// The HTML is kept in two parts, since the number of repeats between them can still grow.
#[derive(Debug)]
pub(crate) struct RecordHtml {
    before_repeats: String,
    after_repeats: String,
    /// Whether a violation is about a value that the server has redacted. Requests that differ only
    /// in that value then look like repeats.
    has_redacted_value: bool,
}

impl RecordHtml {
    /// Renders a record.
    pub(crate) fn new(recorded: &Recorded, options: &PageOptions<'_>) -> Self {
        let recorded = recorded.redacted();
        let entry = &recorded.entry;
        let evidence = recorded.evidence();

        let mut html = Html::default();
        html.markup("<details class=\"record\" data-namespace=\"")
            .short_text(&entry.object.namespace);
        html.markup("\" data-user=\"").short_text(&entry.user.name);
        html.markup("\" data-object=\"").short_text(&entry.object());
        html.markup("\" data-rules=\"").text(&rule_ids(entry).join(" ")).markup("\"><summary>");
        html.markup("<b>").short_text(&entry.object()).markup("</b> ");

        let explained = recorded.explain_violations();
        write_brief(&mut html, entry, &explained);
        html.markup("<span class=\"request\">");
        write_request(&mut html, entry);

        let before_repeats = html.take();
        html.markup("</span></summary>");
        write_violations(&mut html, entry, explained, options.about_rule);
        write_warnings(&mut html, entry);
        html.markup("<div class=\"evidence\">");

        if let Some(value) = &evidence.manifest {
            write_manifest(html.markup("<div>"), entry, value);
            html.markup("</div>");
        }

        html.markup("<div>");
        write_before(&mut html, evidence.before.as_deref().unwrap_or_default());
        write_facts(&mut html, entry, &recorded.describe_levels());
        let after_repeats = html.markup("</div></div></details>\n").take();
        let has_redacted_value = entry.violations.iter().any(|it| it.message.contains(REMOVED));
        Self { before_repeats, after_repeats, has_redacted_value }
    }

    /// Returns the entry of a request that was sent `times` times.
    pub(crate) fn to_html(&self, times: u64) -> String {
        let mut repeats = Html::default();
        if times > 1 {
            repeats.markup("<span class=\"times\">").count(times).markup(" times");
            if self.has_redacted_value {
                repeats.markup(", values may differ");
            }
            repeats.markup("</span> ");
        }
        format!("{}{}{}", self.before_repeats, repeats.take(), self.after_repeats)
    }
}

/// Writes when and by whom the request was made, and what was decided.
fn write_request(html: &mut Html, entry: &Entry) {
    let is_by_crd = entry.is_crd_rejection();
    let time = entry.time.to_the_second();
    html.markup("<time datetime=\"").text(&time).markup("\">");
    html.text(&time.trim_end_matches('Z').replace('T', " ")).markup("</time> <span>");

    // Most entries are rejections, so only the others get a badge.
    if entry.decision == Decision::Rejected {
        html.markup(Decision::Rejected.word());
    } else {
        let decision = entry.decision.word();
        html.markup("<span class=\"decision ")
            .markup(decision)
            .markup("\">")
            .markup(decision)
            .markup("</span>");
    }

    html.markup(" ").short_text(&entry.operation()).markup("</span> ");
    // Shorten the name here. The expanded entry shows it in full.
    let user = entry.user.name.strip_prefix("system:serviceaccount:").unwrap_or(&entry.user.name);
    html.markup("<span>by ").short_text(if user.is_empty() { UNKNOWN_USER } else { user });

    if entry.dry_run {
        html.markup(", dry run");
    }
    if is_by_crd {
        html.markup(", rejected by the CRD");
    }
    html.markup("</span> ");
}

fn write_facts(html: &mut Html, entry: &Entry, levels: &str) {
    let groups = entry.user.groups.join(", ");
    let overrides = entry.describe_overrides().join(", ");
    let code = entry.code.map_or_default(|code| code.to_string());
    let dry_run = if entry.dry_run { "yes: nothing would have been stored" } else { "" };
    html.markup("<h3>Request</h3><dl>");

    for (name, value) in [
        ("Time", entry.time.text.as_str()),
        ("Review", &entry.uid),
        ("Object's uid", entry.object.uid.as_deref().unwrap_or_default()),
        ("User", &entry.user.name),
        ("User's uid", entry.user.uid.as_deref().unwrap_or_default()),
        ("Groups", &groups),
        ("Pod", entry.user.pod.as_ref().map_or("", |pod| &pod.name)),
        ("Field manager", entry.field_manager.as_deref().unwrap_or_default()),
        ("Overrides", &overrides),
        ("Dry run", dry_run),
        ("Code", &code),
        ("Changed levels", levels),
        ("Answer", entry.message.as_deref().unwrap_or_default()),
    ] {
        if !value.is_empty() {
            html.markup("<dt>").markup(name).markup("</dt><dd>").short_text(value).markup("</dd>");
        }
    }

    html.markup("</dl>");
}

#[cfg(test)]
mod tests {
    use super::super::evidence::{MANIFEST_MAX, beginning};
    use super::*;
    use crate::admin::audit::query::item::tests::recorded;
    use crate::webhook::audit::{Before, Finding, Manifest};
    use serde_json::json;

    const HOSTILE: &str = "<script>alert(\"1\")</script>'\u{202e}\u{2028}";

    fn written(change: impl FnOnce(&mut crate::webhook::audit::Record)) -> String {
        let options = PageOptions { about_rule: &|_| None };
        RecordHtml::new(&recorded(change), &options).to_html(1)
    }

    #[test]
    fn record_with_markup_is_escaped() {
        let html = written(|record| {
            for text in [
                &mut record.uid,
                &mut record.operation,
                &mut record.object.namespace,
                &mut record.object.name,
                &mut record.user.name,
            ] {
                HOSTILE.clone_into(text);
            }

            record.object.uid = Some(HOSTILE.into());
            record.subresource = Some(HOSTILE.into());
            record.user.groups = vec![HOSTILE.into()];
            record.message = Some(HOSTILE.into());
            record.warnings = vec![HOSTILE.into()];

            let text = || HOSTILE.to_owned();
            record.violations = vec![Finding {
                rule: "<i>\"",
                field: text(),
                cause: "<i>",
                message: text(),
                ..Finding::default()
            }];
            record.manifest = Manifest::from_serializable(
                &json!({HOSTILE: HOSTILE, "long": "<b>".repeat(MANIFEST_MAX)}),
            );
            let path = jsonptr::PointerBuf::from_tokens([HOSTILE]);
            record.before = Some(vec![Before { path, value: Some(json!(HOSTILE)) }]);
        });

        for forbidden in ["<script", "<i>", "<b><b>", "\u{202e}", "\u{2028}", "alert(\"1\")"] {
            assert!(!html.contains(forbidden), "{forbidden:?} is in {html:.3000}");
        }
        assert!(html.matches("&lt;script&gt;").count() > 12, "{html:.3000}");
    }

    fn finding(rule: &'static str, field: &str, message: &str) -> Finding {
        Finding {
            rule,
            field: field.into(),
            cause: "FieldValueInvalid",
            message: format!("{message} [{rule}]"),
            ..Finding::default()
        }
    }

    #[test]
    fn open_record_names_each_rule_once_with_fixes() {
        let html = written(|record| {
            record.violations = vec![
                finding("ports", "spec.a", "is 0; write 1"),
                finding("labels", "spec.b", "is long"),
                finding("ports", "spec.c", "is taken. Write another"),
            ];
            record.warnings = vec![
                "would be rejected: spec.a: is 0; write 1 [ports]".into(),
                "only a warning here: spec.b: is long [labels]".into(),
                "spec.d: is odd [even-replicas]".into(),
            ];
        });

        let (closed, open) =
            html.split_once("<summary>").unwrap().1.split_once("</summary>").unwrap();
        for part in [closed, open] {
            assert_eq!(
                (part.matches("ports").count(), part.matches("labels").count()),
                (1, 1),
                "{part}"
            );
            assert!(part.contains("<b>Fix:</b> write 1<"), "{part}");
        }

        assert!(closed.contains("and 2 more"), "{html}");
        assert!(open.contains("<b>Fix:</b> write another<"), "{html}");
        assert!(open.contains("[even-replicas]"), "{open}");
    }

    #[test]
    fn closed_record_shortens_the_value_and_keeps_the_reason() {
        let value = format!("\"{}\"", "x".repeat(100));
        let shown = format!("&quot;{}…{}&quot;: is long<", "x".repeat(24), "x".repeat(23));
        for recorded_value in [Some(value.clone()), None] {
            let html = written(|record| {
                let spec = json!({"storageClass": "x".repeat(100)});
                record.manifest = Manifest::from_serializable(&json!({"spec": spec}));
                record.violations = vec![Finding {
                    problem: Some(format!("Invalid value: {value}: is long")),
                    value: recorded_value,
                    ..finding("labels", "spec.storageClass", "no")
                }];
            });
            assert!(html.split_once("</summary>").unwrap().0.contains(&shown), "{html}");
        }
    }

    #[test]
    fn only_other_decisions_than_rejected_get_a_badge() {
        let rejected = written(|record| record.decision = Decision::Rejected);
        assert!(rejected.contains("<span>rejected "), "{rejected}");
        assert!(!rejected.contains("class=\"decision"), "{rejected}");
        let warned = written(|record| record.decision = Decision::Warned);
        assert!(warned.contains("<span class=\"decision warned\">warned</span>"), "{warned}");
    }

    #[test]
    fn entry_of_a_huge_record_is_short() {
        let long = "\"".repeat(20_000);
        let html = written(|record| {
            for text in [&mut record.uid, &mut record.object.namespace, &mut record.user.name] {
                long.clone_into(text);
            }

            record.violations = vec![finding("ports", &long, &long); 50];
            record.warnings = vec!["w".into(); 50_000];
            let key = "k".repeat(long.len());
            let before = Before { path: jsonptr::PointerBuf::from_tokens([&key]), value: None };
            record.before = Some(vec![before; 50]);
            record.manifest = Manifest::from_serializable(&json!({"a": vec![&long; 60]}));
        });

        assert!(html.len() < 300_000, "{} bytes", html.len());
        assert_eq!(html.matches("more, which <code>etcd-warden audit show").count(), 3);
    }

    #[test]
    fn update_shows_previous_values() {
        let path = |text: &str| jsonptr::PointerBuf::parse(text).unwrap();
        let html = written(|record| {
            let spec = json!({"replicas": 1, "extra": true});
            record.manifest = Manifest::from_serializable(&json!({"spec": spec}));
            record.before = Some(vec![
                Before { path: path("/spec/replicas"), value: Some(json!(3)) },
                Before { path: path("/spec/extra"), value: None },
            ]);
        });

        assert!(html.contains("/spec/replicas</code> <code>3</code>"), "{html}");
        assert!(html.contains("/spec/extra</code> nothing"), "{html}");
    }

    #[test]
    fn line_of_violation_is_marked() {
        let html = written(|record| {
            record.violations = vec![Finding {
                rule: "replicas-range",
                field: "spec.replicas".into(),
                cause: "FieldValueInvalid",
                message: "no".into(),
                ..Finding::default()
            }];
            record.manifest = Manifest::from_serializable(
                &json!({"kind": "Etcd", "spec": {"replicas": -1, "storageCapacity": "<"}}),
            );
        });
        let expected =
            "<pre>kind: Etcd\nspec:\n  <mark>replicas: -1</mark>\n  storageCapacity: &lt;\n</pre>";
        assert!(html.contains(expected), "{html}");
    }

    #[test]
    fn long_manifest_is_cut_after_a_line() {
        let short =
            written(|record| record.manifest = Manifest::from_serializable(&json!({"a": true})));
        assert!(short.contains("<pre>a: true\n</pre>"), "{short}");
        assert!(!short.contains("bytes more"), "{short}");

        let lines = vec![true; 10_000];
        let long =
            written(|record| record.manifest = Manifest::from_serializable(&json!({"a": lines})));
        assert!(
            long.contains(" bytes more: <code>etcd-warden audit show 705ab4f5"),
            "{}",
            long.len()
        );
        assert!(long.len() < 2 * MANIFEST_MAX);
        assert_eq!(
            (beginning("ab\ncd\nef", 6), beginning("ööö", 3), beginning("ab", 2)),
            ("ab\ncd\n", "ö", "ab")
        );
    }
}
