//! Decides from the dry runs and the webhook configurations what works, and what is missing.

use std::fmt;

use super::probe::{Answer, INVALID, RESPELLED, is_denial, names_webhook};
use super::webhooks::{Installed, MUTATE, REINVOKE, VALIDATE, Webhooks};
use crate::base::text::escaped;
use crate::etcd::Operator;

// The subjects of the report's lines, apart from the webhooks.
const CRD: &str = "CRD";
const DRY_RUN: &str = "dry run";
const MISTAKES: &str = "mistakes";

const HOW_TO_REGISTER: &str = "reapply your manifests, or the output of \
                               `etcd-warden registration` with your --url or --service";
const CHECK_CONNECTION: &str =
    "check that the server runs, that the API server reaches it, and that caBundle has its CA";
const TROUBLESHOOT: &str = "see `etcd-warden explain docs/server-failures.md`";
const UNPROVED: &str = "isn't proved to answer: the dry run failed";
const PRUNED: &str = "isn't proved to answer: the CRD lacks spec.etcd.bootstrapWithExistingCluster, \
                      which this check needs. Upgrade the CRD";
const SKIPPED_OR_SWITCHED_OFF: &str = "either its matchConditions skip the Etcd of this check, or \
                                       the rule levels switch its warnings off. Name another \
                                       namespace with -n";
const HOW_TO_PATCH: &str =
    r#"adapt the Etcd, as in --patch '{"metadata":{"labels":{"owner":"me"}}}'"#;

/// What the dry runs show about `/mutate` or `/validate`. Only `Answers` passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    Answers,
    /// The dry run got past the webhook's turn, and shows no sign of the webhook.
    Silent,
    /// The dry run failed, perhaps before the API server called the webhook.
    Unknown,
    /// The CRD lacks the field that would have shown an answer.
    Pruned,
}

impl Reply {
    /// Reads the reply of `/mutate` to [`RESPELLED`], an Etcd with a URL that it should change.
    pub(super) fn from_respelled(answer: &Answer) -> Self {
        if answer.is_mutated() {
            Self::Answers
        } else if answer.is_pruned() {
            Self::Pruned
        } else if answer.failure().is_none() || answer.warns_of(RESPELLED.id) {
            // Even in a failed dry run, our warning shows that the URL arrived unchanged.
            Self::Silent
        } else {
            Self::Unknown
        }
    }

    /// Reads the reply of `/validate` to an Etcd that causes this warning, and breaks no rule.
    pub(super) fn from_warned(answer: &Answer, id: &str) -> Self {
        if answer.warns_of(id) {
            Self::Answers
        } else if answer.failure().is_none() {
            Self::Silent
        } else {
            Self::Unknown
        }
    }
}

/// What the dry runs of the valid Etcds have shown.
#[derive(Clone, Debug)]
pub(super) struct DryRuns {
    pub(super) mutate: Reply,
    pub(super) validate: Reply,
    /// The API server's message, if the request failed.
    pub(super) error: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mark {
    Works,
    /// Worth knowing, and perhaps intended.
    Notice,
    Fails,
}

#[derive(Debug)]
struct Line {
    mark: Mark,
    part: &'static str,
    text: String,
}

/// The state of a registration, in the form of `/readyz?verbose`.
#[derive(Debug, Default)]
pub(crate) struct Report {
    lines: Vec<Line>,
    /// Whether another attempt is of no use.
    pub(crate) is_final: bool,
}

impl Report {
    /// Whether nothing is missing.
    pub(crate) fn is_complete(&self) -> bool {
        self.lines.iter().all(|line| line.mark != Mark::Fails)
    }

    fn add(&mut self, mark: Mark, part: &'static str, text: impl Into<String>) {
        self.lines.push(Line { mark, part, text: text.into() });
    }

    pub(super) fn without_crd() -> Self {
        let mut report = Self::default();
        let text = "the cluster serves no Etcds: install etcd-druid, or else `manifests/crd`";
        report.add(Mark::Fails, CRD, text);
        report
    }

    pub(super) fn without_answer(error: &str) -> Self {
        let mut report = Self::default();
        report.add(Mark::Fails, "API server", error);
        report
    }

    /// Returns the report for a server whose rules reject every Etcd that should pass.
    pub(super) fn without_probe(namespace: &str) -> Self {
        let mut report = Self { is_final: true, ..Self::default() };
        let text = format!(
            "the server answers, but every Etcd of this check breaks a rule in the namespace \
             {namespace}: name another namespace with -n, or correct --patch"
        );
        report.add(Mark::Fails, DRY_RUN, text);
        report
    }

    /// Returns the report on the CRD and the webhooks. `webhooks` is `None` if the user may not
    /// list the configurations.
    pub(super) fn new(operator: Operator, runs: &DryRuns, webhooks: Option<&Webhooks>) -> Self {
        let mut report = Self::default();
        let owner = match operator {
            Operator::Druid => "etcd-druid's",
            Operator::Warden => "etcd-warden's",
        };
        report.add(Mark::Works, CRD, owner);

        if let Some(webhooks) = webhooks {
            report.add_webhooks(runs, webhooks);
        } else {
            report.add_reply(MUTATE, runs.mutate, None);
            report.add_reply(VALIDATE, runs.validate, None);
            let text = "not compared: you may not list webhook configurations";
            report.add(Mark::Notice, "configurations", text);
        }

        if let Some(error) = &runs.error {
            report.add_error(error, [runs.mutate, runs.validate].contains(&Reply::Unknown));
        }
        report
    }

    /// Adds why a dry run failed. An error that isn't from our webhooks fails the check only if
    /// `may_hide_answer`: it may have ended the request before they were called.
    fn add_error(&mut self, error: &str, may_hide_answer: bool) {
        let is_foreign = !is_own_error(error);
        if is_foreign && !may_hide_answer {
            let text = format!("is rejected, but not by etcd-warden: {error}");
            self.add(Mark::Notice, DRY_RUN, text);
        } else if is_foreign && is_denial(error) {
            self.add(Mark::Fails, DRY_RUN, format!("{error}; {HOW_TO_PATCH}"));
        } else {
            self.add(Mark::Fails, DRY_RUN, format!("{error}; {TROUBLESHOOT}"));
        }
    }

    fn add_webhooks(&mut self, runs: &DryRuns, webhooks: &Webhooks) {
        let Webhooks { mutate, reinvoke, validate } = webhooks;
        self.add_stage(MUTATE, runs.mutate, mutate.as_ref(), validate.as_ref());

        match reinvoke {
            Some(installed) if installed.differences.is_empty() => {
                self.add(Mark::Works, REINVOKE, "is registered");
            }
            Some(installed) => self.add_differences(REINVOKE, installed),
            // `/mutate` answers under another name, so this entry may have another name too.
            None if mutate.is_none() && runs.mutate == Reply::Answers => {}
            None => self.add(Mark::Fails, REINVOKE, format!("isn't registered: {HOW_TO_REGISTER}")),
        }

        self.add_stage(VALIDATE, runs.validate, validate.as_ref(), mutate.as_ref());
        if validate.as_ref().is_some_and(|installed| installed.fails_open) {
            let text = "has failurePolicy Ignore, so changes pass unchecked while it is down";
            self.add(Mark::Notice, VALIDATE, text);
        }
    }

    /// Adds the lines of the mutating or the validating webhook. `other` is the other of the two.
    fn add_stage(
        &mut self,
        name: &'static str,
        reply: Reply,
        installed: Option<&Installed>,
        other: Option<&Installed>,
    ) {
        match installed {
            Some(installed) => {
                let mut cause = explain_silence(installed, other);
                // Without `failurePolicy: Ignore`, a failed call would have failed the dry run. So
                // the connection isn't the cause, and without a selector only two causes remain.
                if reply == Reply::Silent && !installed.fails_open && !installed.has_selector {
                    cause = Some(SKIPPED_OR_SWITCHED_OFF);
                }
                self.add_reply(name, reply, cause);
                self.add_differences(name, installed);
            }
            None if reply == Reply::Answers => {
                let text = "isn't registered under this name, but another webhook answers for it";
                self.add(Mark::Notice, name, text);
            }
            None => self.add(Mark::Fails, name, format!("isn't registered: {HOW_TO_REGISTER}")),
        }
    }

    fn add_reply(&mut self, name: &'static str, reply: Reply, cause: Option<&str>) {
        let text = match (reply, cause) {
            (Reply::Answers, _) => return self.add(Mark::Works, name, "answers"),
            (Reply::Silent, _) => format!("doesn't answer: {}", cause.unwrap_or(CHECK_CONNECTION)),
            (Reply::Unknown, Some(cause)) => format!("{UNPROVED}, and {cause}"),
            (Reply::Unknown, None) => UNPROVED.to_owned(),
            (Reply::Pruned, _) => PRUNED.to_owned(),
        };
        self.add(Mark::Fails, name, text);
    }

    fn add_differences(&mut self, name: &'static str, installed: &Installed) {
        for difference in &installed.differences {
            self.add(Mark::Fails, name, format!("{difference}: {HOW_TO_REGISTER}"));
        }
    }

    /// Adds whether mistakes are rejected, from the answer to the dry run of [`INVALID`].
    pub(super) fn add_enforcement(&mut self, answer: &Answer) {
        let id = INVALID.id;
        let failure = answer.failure();
        if let Some(error) = failure
            && is_own_error(error)
        {
            // Another attempt would leave another record.
            self.is_final = answer.breaks_a_rule();
            self.add(Mark::Fails, DRY_RUN, format!("{error}; {TROUBLESHOOT}"));
        } else if answer.rejection_by(id).is_some_and(|error| !names_webhook(error, VALIDATE)) {
            // `/mutate` has rejected it, and so comes before the CRD's validation.
            self.add(Mark::Works, MISTAKES, "are rejected");
        } else if answer.is_rejected()
            || (failure.is_some() && answer.warns_of(id) && !answer.tolerates(id))
        {
            // Either only `/validate` rejects, which runs after the CRD's validation, or `/mutate`
            // has only warned, and the CRD has rejected.
            let text = format!(
                "are rejected, but the CRD answers first, without a fix: run the server with \
                 --audit-after-mutation, and let {REINVOKE} select the same Etcds as {MUTATE}"
            );
            self.add(Mark::Notice, MISTAKES, text);
        } else if answer.warns_of(id) {
            let text = format!("only cause warnings: warn-only mode is on, or `{id}` is lowered");
            self.add(Mark::Notice, MISTAKES, text);
        } else if let Some(error) = failure {
            let text = format!("an invalid label is rejected, but not by etcd-warden: {error}");
            self.add(Mark::Notice, MISTAKES, text);
        } else {
            let text = format!("an invalid label passes without a warning: `{id}` may be off");
            self.add(Mark::Notice, MISTAKES, text);
        }
    }
}

fn is_own_error(error: &str) -> bool {
    [MUTATE, REINVOKE, VALIDATE].iter().any(|webhook| names_webhook(error, webhook))
}

/// Returns the likely reason why a registered webhook doesn't answer. The API server reports no
/// error of a webhook that fails open.
fn explain_silence(installed: &Installed, other: Option<&Installed>) -> Option<&'static str> {
    let other_ca = other.map(|other| &other.ca_bundle).filter(|ca| !ca.is_empty());
    if installed.ca_bundle.is_empty() {
        Some("it has no caBundle. A server with self-managed certificates writes it once it runs")
    } else if other_ca.is_some_and(|ca| *ca != installed.ca_bundle) {
        Some("the two configurations differ in caBundle")
    } else if installed.has_selector {
        Some("its selectors may exclude the Etcd of this check. Name another namespace with -n")
    } else {
        None
    }
}

impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Line { mark, part, text } in &self.lines {
            let sign = match mark {
                Mark::Works => '+',
                Mark::Notice => '!',
                Mark::Fails => '-',
            };
            writeln!(formatter, "[{sign}] {part}: {}", escaped(text))?;
        }

        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANSWERED: DryRuns =
        DryRuns { mutate: Reply::Answers, validate: Reply::Answers, error: None };

    #[test]
    fn webhooks_with_other_names_pass_if_they_answer() {
        let report = Report::new(Operator::Druid, &ANSWERED, Some(&Webhooks::default()));
        assert!(report.is_complete(), "{report}");
        assert!(report.to_string().contains("[!] validate.etcd-warden.dev: "), "{report}");
    }

    #[test]
    fn dry_runs_decide_without_the_configurations() {
        assert!(Report::new(Operator::Druid, &ANSWERED, None).is_complete());
        for runs in [
            DryRuns { mutate: Reply::Silent, ..ANSWERED },
            DryRuns { mutate: Reply::Pruned, ..ANSWERED },
            DryRuns { mutate: Reply::Unknown, error: Some("denied".to_owned()), ..ANSWERED },
            DryRuns { validate: Reply::Silent, ..ANSWERED },
            DryRuns { validate: Reply::Unknown, error: Some("denied".to_owned()), ..ANSWERED },
        ] {
            assert!(!Report::new(Operator::Druid, &runs, None).is_complete(), "{runs:?}");
        }
    }

    #[test]
    fn error_after_both_answers_fails_only_if_it_is_ours() {
        for (webhook, passes) in [("owner.example", true), (VALIDATE, false), (REINVOKE, false)] {
            let error = Some(format!("failed calling webhook {webhook:?}: EOF"));
            let report = Report::new(Operator::Druid, &DryRuns { error, ..ANSWERED }, None);
            assert_eq!(report.is_complete(), passes, "{report}");
        }
    }

    #[test]
    fn text_of_the_api_server_is_escaped() {
        let runs = DryRuns { error: Some("\u{1b}[2J".to_owned()), ..ANSWERED };
        assert!(!Report::new(Operator::Druid, &runs, None).to_string().contains('\u{1b}'));
    }
}
