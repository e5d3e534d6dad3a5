//! Checks `spec.etcd.settings`, which has options of etcd itself, and `spec.healthCheck`.

use std::ops::RangeInclusive;

use serde_json::Value;

use crate::base::text::phrase::{phrase, value};
use crate::base::text::shortened;
use crate::etcd::ciphers::{OF_HTTP2, SUITES};
use crate::etcd::desired::Port;
use crate::etcd::settings::{self, CIPHERS};
use crate::etcd::{Field, Int32, Minor};
use crate::rules::common::nodes::describe_range;
use crate::rules::finding::{Finding, Report, invalid, invalid_number};
use crate::rules::input::etcd_settings::{SETTINGS, cipher_suites};
use crate::rules::input::{Settings, View};

/// Maximum length of a setting's name in a field path, in characters.
const NAME_MAX: usize = 80;
/// The fields that a finding about the cipher suites depends on, relative to that setting.
const CIPHER_DEPENDENCIES: &[&str] = &["./**", "../tls-min-version"];

/// Checks name, type and range of each setting against the etcd version of the image, such as 3.6,
/// and the ranges of the health check.
pub(super) fn etcd_settings(view: &View<'_>, _: &Settings, report: &mut Report) {
    match view.config().map(|config| config.settings.value()) {
        None | Some(Value::Null) => {}
        Some(Value::Object(all)) => {
            check_each_setting(&all.clone().into_iter().collect(), view, report);
            report.add(check_http2(view));
        }
        Some(other) => {
            let fix = phrase!("write an object, such as {}", value("{election-timeout: 2500}"));
            report.add(invalid(SETTINGS, &other.to_string()).fix(fix).with_input_fields(&["./**"]));
        }
    }

    if let Some(check) = view.spec().and_then(|spec| spec.health_check.get()) {
        report.add(check_health_range("periodSeconds", &check.period_seconds, 1..=60));
        report.add(check_health_range("timeoutSeconds", &check.timeout_seconds, 1..=60));
        report.add(check_health_range("failureThreshold", &check.failure_threshold, 1..=10));
    }
}

fn check_each_setting(all: &settings::Settings, view: &View<'_>, report: &mut Report) {
    for (name, why) in settings::check_settings(all, view.image().and_then(Minor::of_image)) {
        let Some(written) = all.get(name) else { continue };
        let field = format!("{SETTINGS}[{}]", shortened(name, NAME_MAX));
        let finding = if settings::is_supported(name) {
            let text = settings::text(written).unwrap_or_else(|| written.to_string());
            invalid(field, &text).explain(why)
        } else {
            invalid(field, name).explain(why).at_key()
        };
        let input_fields = if name == CIPHERS { CIPHER_DEPENDENCIES } else { &["./**"] };
        report.add(finding.with_input_fields(input_fields));
    }
}

/// Finds a list of cipher suites that has neither of the two suites of which HTTP/2 requires one.
fn check_http2(view: &View<'_>) -> Option<Finding> {
    // Only a client port with TLS negotiates a cipher suite.
    let has_client_tls = view.tls(Port::Clients).source.is_some();
    if !has_client_tls {
        return None;
    }
    let suites = cipher_suites(view)?;

    // `check_each_setting` reports an unknown suite.
    let is_unknown = |suite: &str| !SUITES.contains(&suite);
    if suites.split(',').any(|suite| is_unknown(suite) || OF_HTTP2.contains(&suite)) {
        return None;
    }

    let [one, other] = OF_HTTP2;
    let draft = invalid(format_args!("{SETTINGS}[{CIPHERS}]"), &suites);
    let draft = draft.because("etcd serves no client without a suite that HTTP/2 requires");
    Some(draft.fix(phrase!("add {} or {}", one, other)).with_input_fields(CIPHER_DEPENDENCIES))
}

fn check_health_range(
    name: &str,
    field: &Field<Int32>,
    valid: RangeInclusive<i64>,
) -> Option<Finding> {
    let number = field.number()?;
    if valid.contains(&number) {
        return None;
    }

    let draft = invalid_number(format_args!("spec.healthCheck.{name}"), number);
    Some(draft.fix(phrase!("write {}", describe_range(valid))))
}
