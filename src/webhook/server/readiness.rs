//! Whether the API server should send reviews to this server. All named conditions must be met.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::SystemTime;

use arc_swap::ArcSwapOption;
use tokio_util::sync::CancellationToken;

use crate::base::pki::Validity;
use crate::base::text::escaped;
use crate::base::util::ready_state::ReadyState;
use crate::webhook::audit::Counters;

use super::attached::Condition;

/// The readiness conditions of a server.
pub(super) struct Readiness {
    /// `None` if the process needs no certificate. Otherwise empty until the server uses the first
    /// one.
    certificate: Option<ArcSwapOption<Validity>>,
    /// Cancelled by the shutdown signal.
    draining: CancellationToken,
    audit: Option<AuditCondition>,
    attached: Vec<Arc<dyn Condition>>,
}

#[derive(Debug)]
pub(super) struct AuditCondition {
    pub(super) counters: Counters,
    /// Whether unwritten records make the server not ready. Otherwise it is only degraded.
    pub(super) required: bool,
}

/// The content of `/readyz`: the name and the current state of each condition.
#[derive(Debug)]
pub(super) struct ReadinessReport(Vec<(&'static str, ReadyState)>);

impl Readiness {
    pub(super) fn new(
        draining: CancellationToken,
        audit: Option<AuditCondition>,
        attached: Vec<Arc<dyn Condition>>,
    ) -> Self {
        Self { certificate: Some(ArcSwapOption::empty()), draining, audit, attached }
    }

    /// Creates the conditions of a process that answers no reviews.
    pub(super) fn without_certificate(
        draining: CancellationToken,
        attached: Vec<Arc<dyn Condition>>,
    ) -> Self {
        Self { certificate: None, draining, audit: None, attached }
    }

    /// Records the validity of the certificate that the server now uses.
    pub(super) fn set_certificate(&self, validity: Validity) {
        if let Some(certificate) = &self.certificate {
            certificate.store(Some(Arc::new(validity)));
        }
    }

    /// Checks the conditions at `now`, by the wall clock.
    pub(super) fn report(&self, now: SystemTime) -> ReadinessReport {
        let mut conditions = Vec::new();
        if let Some(served) = &self.certificate {
            conditions.push(("certificate", check_certificate(served.load().as_deref(), now)));
        }

        conditions.push(("serving", self.serving()));
        conditions.extend(self.audit.as_ref().map(|audit| ("audit", audit.state())));
        conditions
            .extend(self.attached.iter().map(|condition| (condition.name(), condition.state(now))));
        ReadinessReport(conditions)
    }

    fn serving(&self) -> ReadyState {
        let draining = self.draining.is_cancelled();
        if draining {
            ReadyState::NotReady("draining: told to end".into())
        } else {
            ReadyState::Good
        }
    }
}

fn check_certificate(validity: Option<&Validity>, now: SystemTime) -> ReadyState {
    let Some(validity) = validity else {
        return ReadyState::NotReady("no certificate is served yet: waiting for the CA".into());
    };
    if validity.has_expired(now) {
        ReadyState::NotReady(
            "the served certificate has expired: replace its files, restart where the server made \
             them, or see the log where it renews them itself"
                .into(),
        )
    } else if validity.has_not_begun(now) {
        ReadyState::NotReady(
            "the served certificate is not valid yet: check the clock, or renew it".into(),
        )
    } else {
        ReadyState::Good
    }
}

impl AuditCondition {
    fn state(&self) -> ReadyState {
        let has_late_records = self.counters.has_unwritten_records();
        if !has_late_records {
            // A defect, such as a failed rotation, fails no write, so the server stays ready.
            let defect = self.counters.defect();
            return defect
                .map_or(ReadyState::Good, |cause| ReadyState::Degraded(escaped(&cause).into()));
        }

        let message = self.counters.write_failure().map_or_else(
            || "records are written late: the disk, or the reader of the pipe, is slow".to_owned(),
            |cause| format!("records are not written: {}", escaped(&cause)),
        );
        if self.required {
            ReadyState::NotReady(message.into())
        } else {
            ReadyState::Degraded(message.into())
        }
    }
}

impl ReadinessReport {
    pub(super) fn is_ready(&self) -> bool {
        !self.0.iter().any(|(_, state)| matches!(state, ReadyState::NotReady(_)))
    }

    /// Returns a line for each condition that isn't met, or with `verbose` for every condition, and
    /// a line for the result.
    pub(super) fn text(&self, verbose: bool) -> String {
        let mut text = String::new();
        for (name, state) in &self.0 {
            // Writing to a string can't fail.
            let _ = match state {
                ReadyState::Good if verbose => writeln!(text, "[+] {name}: ok"),
                ReadyState::Degraded(why) if verbose => {
                    writeln!(text, "[!] {name}: degraded: {why}")
                }
                ReadyState::NotReady(why) => writeln!(text, "[-] {name}: {why}"),
                ReadyState::Good | ReadyState::Degraded(_) => Ok(()),
            };
        }

        text.push_str(if self.is_ready() { "ready\n" } else { "not ready\n" });
        text
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    fn unix_time(second: u64) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(second)
    }

    fn readiness(audit: Option<AuditCondition>) -> (Readiness, CancellationToken) {
        let draining = CancellationToken::new();
        let readiness = Readiness::new(draining.clone(), audit, Vec::new());
        readiness.set_certificate(Validity { not_before: 100, not_after: 200 });
        (readiness, draining)
    }

    #[test]
    fn report_outside_certificate_validity_is_not_ready() {
        let (readiness, _) = readiness(None);
        for (second, ready) in [(99, false), (100, true), (200, true), (201, false)] {
            assert_eq!(readiness.report(unix_time(second)).is_ready(), ready, "{second}");
        }

        assert!(
            readiness
                .report(unix_time(201))
                .text(false)
                .contains("[-] certificate: the served certificate has expired")
        );
    }

    #[test]
    fn a_server_without_a_certificate_is_not_ready() {
        let readiness = Readiness::new(CancellationToken::new(), None, Vec::new());
        let report = readiness.report(unix_time(150));
        assert!(!report.is_ready());
        assert!(
            report.text(false).contains("[-] certificate: no certificate is served yet"),
            "{report:?}"
        );
    }

    struct Attached(ReadyState);

    impl Condition for Attached {
        fn name(&self) -> &'static str {
            "etcds"
        }

        fn state(&self, _: SystemTime) -> ReadyState {
            self.0.clone()
        }
    }

    #[test]
    fn report_includes_attached_conditions() {
        for (state, ready, line) in [
            (ReadyState::Good, true, "[+] etcds: ok\n"),
            (ReadyState::Degraded("late".into()), true, "[!] etcds: degraded: late\n"),
            (ReadyState::NotReady("away".into()), false, "[-] etcds: away\n"),
        ] {
            let readiness =
                Readiness::new(CancellationToken::new(), None, vec![Arc::new(Attached(state))]);
            readiness.set_certificate(Validity { not_before: 100, not_after: 200 });
            let report = readiness.report(unix_time(150));
            assert_eq!(report.is_ready(), ready);
            assert!(report.text(true).contains(line), "{report:?}");
        }
    }

    #[test]
    fn a_draining_server_is_not_ready() {
        let (readiness, draining) = readiness(None);
        assert_eq!(
            readiness.report(unix_time(150)).text(true),
            "[+] certificate: ok\n[+] serving: ok\nready\n"
        );
        draining.cancel();
        assert_eq!(
            readiness.report(unix_time(150)).text(false),
            "[-] serving: draining: told to end\nnot ready\n"
        );
    }

    #[test]
    fn failing_audit_log_is_not_ready_only_if_required() {
        for required in [false, true] {
            let counters = Counters::new();
            let (readiness, _) =
                readiness(Some(AuditCondition { counters: counters.clone(), required }));
            assert!(readiness.report(unix_time(150)).text(true).contains("[+] audit: ok"));

            counters.mark_late(1);
            let report = readiness.report(unix_time(150));
            assert_eq!(report.is_ready(), !required);
            assert_eq!(report.text(true).contains("[!] audit: degraded"), !required);

            counters.count_written(1, 1);
            assert!(readiness.report(unix_time(150)).is_ready());
        }
    }
}
