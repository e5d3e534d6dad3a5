//! The metrics of the server. A metric that controller-runtime has as well uses
//! controller-runtime's name. Every label value is from a bounded set. Every series that is known
//! in advance exists from the start, at zero.

use std::sync::OnceLock;
use std::time::{Duration, SystemTime};

use axum::http::StatusCode;
use prometheus_client::encoding::text;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;

use crate::rules::{self, Levels, RuleLevel};
use crate::webhook::admission::Outcome;
use crate::webhook::audit::{Counters, Decision, Stage};

use super::answer::HttpError;
use super::attached::Measured;
use super::labels::{
    CODES, DecisionLabels, HandshakeError, HandshakeLabels, LabelledNamespaces, NamespaceLabels,
    ResponseLabels, RuleLabels, RuleLevelLabels, STAGES, WarningLabels, WebhookLabels,
    all_decisions, decision_labels,
};

/// In seconds: from a small review, validated in memory, to the API server's default time-out.
const LATENCY_BUCKETS: [f64; 16] = [
    50e-6, 100e-6, 250e-6, 500e-6, 1e-3, 2.5e-3, 5e-3, 10e-3, 25e-3, 50e-3, 0.1, 0.25, 0.5, 1.0,
    5.0, 10.0,
];

/// In bytes: from a status update to the longest body.
const BODY_BUCKETS: [f64; 8] =
    [1024.0, 4096.0, 16_384.0, 65_536.0, 262_144.0, 1_048_576.0, 4_194_304.0, 7_340_032.0];

/// The metrics of a server, with their registry.
#[derive(Debug)]
pub(super) struct ServerMetrics {
    registry: Registry,
    latency: Family<WebhookLabels, Histogram, fn() -> Histogram>,
    requests: Family<ResponseLabels, Counter>,
    in_flight: Family<WebhookLabels, Gauge>,
    panics: Counter,
    body_bytes: Histogram,
    decisions: Family<DecisionLabels, Counter>,
    rejections: Family<NamespaceLabels, Counter>,
    namespaces: LabelledNamespaces,
    violations: Family<RuleLabels, Counter>,
    warnings: Family<WarningLabels, Counter>,
    levels: Family<RuleLevelLabels, Gauge>,
    /// The entries of `--rule-levels`, from which each scrape updates `levels`.
    configured_levels: OnceLock<Levels>,
    /// Requests that got 503 because the server was overloaded.
    shed: Counter,
    deadline_exceeded: Counter,
    malformed: Counter,
    handshakes: Family<HandshakeLabels, Counter>,
    ready: Gauge,
    /// Connections to the webhook port.
    pub(super) connections: Gauge,
    /// Connections that were closed for new ones.
    pub(super) displaced: Counter,
    /// Reads of the certificate files.
    pub(super) certificate_reads: Counter,
    /// Reads that found no usable certificate and key.
    pub(super) certificate_errors: Counter,
    /// When the serving certificate expires, in seconds since 1970.
    pub(super) certificate_not_after: Gauge,
}

/// A guard that counts a request as in flight.
pub(super) struct InFlight(Gauge);

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl ServerMetrics {
    pub(super) fn new(audit: Option<&Counters>, attached: &[Measured]) -> Self {
        let mut metrics = Self {
            registry: Registry::default(),
            latency: Family::new_with_constructor(|| Histogram::new(LATENCY_BUCKETS)),
            requests: Family::default(),
            in_flight: Family::default(),
            panics: Counter::default(),
            body_bytes: Histogram::new(BODY_BUCKETS),
            decisions: Family::default(),
            rejections: Family::default(),
            namespaces: LabelledNamespaces::default(),
            violations: Family::default(),
            warnings: Family::default(),
            levels: Family::default(),
            configured_levels: OnceLock::new(),
            shed: Counter::default(),
            deadline_exceeded: Counter::default(),
            malformed: Counter::default(),
            handshakes: Family::default(),
            ready: Gauge::default(),
            connections: Gauge::default(),
            displaced: Counter::default(),
            certificate_reads: Counter::default(),
            certificate_errors: Counter::default(),
            certificate_not_after: Gauge::default(),
        };

        metrics.create_series();
        metrics.register_requests();
        metrics.register_server();
        metrics.register_reviews();

        if let Some(audit) = audit {
            metrics.register_audit(audit);
        }
        for register in attached {
            register(&mut metrics.registry);
        }
        metrics
    }

    fn create_series(&self) {
        for webhook in STAGES.map(Stage::path) {
            drop(self.latency.get_or_create(&WebhookLabels { webhook }));
            drop(self.in_flight.get_or_create(&WebhookLabels { webhook }));
            for code in CODES {
                drop(self.requests.get_or_create(&ResponseLabels { webhook, code }));
            }
        }

        for decided in all_decisions() {
            drop(self.decisions.get_or_create(&decided));
        }
        drop(self.rejections.get_or_create(&NamespaceLabels::others()));
        for rule in rules::RULES {
            drop(self.violations.get_or_create(&RuleLabels { rule: rule.id }));
        }
        // The ids include those of rules: a violation that the stored object already has is only a
        // warning, with its rule's id.
        for id in rules::ids() {
            drop(self.warnings.get_or_create(&WarningLabels { id }));
        }
        for reason in [HandshakeError::timeout, HandshakeError::tls, HandshakeError::io] {
            drop(self.handshakes.get_or_create(&HandshakeLabels { reason }));
        }
    }

    fn register_requests(&mut self) {
        let registry = &mut self.registry;
        registry.register(
            "controller_runtime_webhook_latency_seconds",
            "Time from a request's headers to its response",
            self.latency.clone(),
        );
        registry.register(
            "controller_runtime_webhook_requests",
            "Requests by HTTP status of the response",
            self.requests.clone(),
        );
        registry.register(
            "controller_runtime_webhook_requests_in_flight",
            "Requests in progress",
            self.in_flight.clone(),
        );
        registry.register(
            "controller_runtime_webhook_panics",
            "Panics while a review was validated; the response is 500",
            self.panics.clone(),
        );
        registry.register(
            "certwatcher_read_certificate",
            "Reads of the certificate files",
            self.certificate_reads.clone(),
        );
        registry.register(
            "certwatcher_read_certificate_errors",
            "Reads that found no usable certificate and key",
            self.certificate_errors.clone(),
        );
    }

    fn register_server(&mut self) {
        let registry = &mut self.registry;
        registry.register(
            "etcd_warden_certificate_not_after_seconds",
            "When the serving certificate expires, in seconds since 1970",
            self.certificate_not_after.clone(),
        );
        registry.register(
            "etcd_warden_connections",
            "Open connections to the webhook port",
            self.connections.clone(),
        );
        registry.register(
            "etcd_warden_connections_displaced",
            "Idle connections that were closed to make room for new ones",
            self.displaced.clone(),
        );
        registry.register(
            "etcd_warden_handshake_failures",
            "Failed TLS handshakes by reason",
            self.handshakes.clone(),
        );
        registry.register(
            "etcd_warden_ready",
            "Whether the server is ready, as /readyz says",
            self.ready.clone(),
        );
        register_build(registry);
    }

    fn register_reviews(&mut self) {
        let registry = &mut self.registry;
        registry.register(
            "etcd_warden_decisions",
            "Decisions by operation, resource and result",
            self.decisions.clone(),
        );
        registry.register(
            "etcd_warden_rejections",
            "Rejected requests without dry runs, by namespace. Those after the first 200 \
             namespaces count as (others)",
            self.rejections.clone(),
        );
        registry.register(
            "etcd_warden_rule_violations",
            "Requests that violated a rule, by rule. Those that the CRD rejects count only with \
             --audit-after-mutation",
            self.violations.clone(),
        );
        registry.register(
            "etcd_warden_warnings",
            "Reviews with a warning, by warning",
            self.warnings.clone(),
        );
        registry.register(
            "etcd_warden_rule_level",
            "1 for each entry of --rule-levels, and 0 once it has ended. scope is its namespace \
             and Etcd, or empty for all",
            self.levels.clone(),
        );
        registry.register(
            "etcd_warden_body_bytes",
            "Length of the requests' bodies",
            self.body_bytes.clone(),
        );
        registry.register(
            "etcd_warden_shed",
            "Requests that got 503 because the server was overloaded",
            self.shed.clone(),
        );
        registry.register(
            "etcd_warden_deadline_exceeded",
            "Reviews that weren't received or validated in time",
            self.deadline_exceeded.clone(),
        );
        registry.register(
            "etcd_warden_malformed",
            "Requests whose body was no AdmissionReview",
            self.malformed.clone(),
        );
    }

    fn register_audit(&mut self, audit: &Counters) {
        let registry = &mut self.registry;
        registry.register(
            "etcd_warden_audit_records_written",
            "Records written to the audit log",
            audit.written.clone(),
        );
        registry.register(
            "etcd_warden_audit_records_failed",
            "Records that weren't in the audit log when the response was sent",
            audit.failed.clone(),
        );
        registry.register(
            "etcd_warden_audit_rotations",
            "Rotations of the audit log",
            audit.rotations.clone(),
        );
    }

    /// Stores the levels for the metric `etcd_warden_rule_level`.
    pub(super) fn show_levels(&self, levels: &Levels) {
        let levels = self.configured_levels.get_or_init(|| levels.clone());
        // A warning with the level `reject` counts as a violation, and so needs a series there.
        for (rule, _) in levels.in_use().filter(|(_, level)| *level == RuleLevel::Reject) {
            drop(self.violations.get_or_create(&RuleLabels { rule }));
        }
    }

    fn update_levels(&self) {
        let Some(levels) = self.configured_levels.get() else { return };
        let levels = levels.at(SystemTime::now());

        // Entries that differ only in their dates share a series. The one that ends last decides,
        // since the reversed order sets it last.
        for setting in levels.settings().iter().rev() {
            let level = setting.level.word();
            let labels = RuleLevelLabels { rule: setting.rule(), scope: setting.scope(), level };
            self.levels.get_or_create(&labels).set(i64::from(!levels.has_ended(setting)));
        }
    }

    pub(super) fn in_flight(&self, stage: Stage) -> InFlight {
        let gauge = self.in_flight.get_or_create_owned(&WebhookLabels { webhook: stage.path() });
        gauge.inc();
        InFlight(gauge)
    }

    pub(super) fn count_response(&self, stage: Stage, status: StatusCode, took: Duration) {
        let webhook = stage.path();
        let code = CODES.into_iter().find(|code| *code == status.as_str()).unwrap_or("500");
        self.requests.get_or_create(&ResponseLabels { webhook, code }).inc();
        self.latency.get_or_create(&WebhookLabels { webhook }).observe(took.as_secs_f64());
    }

    pub(super) fn observe_body_length(&self, bytes: usize) {
        // Exact below 2^53.
        #[allow(clippy::cast_precision_loss)]
        self.body_bytes.observe(bytes as f64);
    }

    pub(super) fn count_http_error(&self, error: &HttpError) {
        match error {
            HttpError::NoReview(_) | HttpError::Manifest | HttpError::ByteOrderMark => {
                self.malformed.inc();
            }
            HttpError::SlowBody => drop(self.deadline_exceeded.inc()),
            HttpError::Overloaded => drop(self.shed.inc()),
            HttpError::Panicked => drop(self.panics.inc()),
            _ => {}
        }
    }

    pub(super) fn count_decision(&self, outcome: &Outcome, late: bool) {
        let facts = &outcome.facts;
        self.deadline_exceeded.inc_by(u64::from(late));
        self.decisions.get_or_create(&decision_labels(facts)).inc();
        if facts.decision == Decision::Rejected && !facts.dry_run {
            self.rejections.get_or_create(&self.namespaces.labels(&facts.namespace)).inc();
        }
        if outcome.counts_violations {
            for rule in &facts.rules {
                self.violations.get_or_create(&RuleLabels { rule }).inc();
            }
        }

        for id in &facts.warnings {
            self.warnings.get_or_create(&WarningLabels { id }).inc();
        }
    }

    pub(super) fn count_failed_handshake(&self, reason: HandshakeError) {
        self.handshakes.get_or_create(&HandshakeLabels { reason }).inc();
    }

    /// Renders the metrics as OpenMetrics text.
    pub(super) fn render(&self, ready: bool) -> Result<String, std::fmt::Error> {
        self.ready.set(i64::from(ready));
        self.update_levels();
        encode(&self.registry)
    }
}

/// Registers a metric with the version of this program.
pub(super) fn register_build(registry: &mut Registry) {
    let build = Info::new([("version", env!("CARGO_PKG_VERSION"))]);
    registry.register("etcd_warden_build", "Version and commit of the program", build);
}

/// Renders a registry as OpenMetrics text.
pub(super) fn encode(registry: &Registry) -> Result<String, std::fmt::Error> {
    let mut rendered = String::new();
    text::encode(&mut rendered, registry)?;
    Ok(rendered)
}
