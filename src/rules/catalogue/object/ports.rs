//! The ports of a pod.

use crate::base::text::phrase::phrase;
use crate::etcd::METRICS_PORT;
use crate::rules::finding::{Finding, Report, duplicate_number};
use crate::rules::input::ports::{PodPort, backup_port, etcd_ports};
use crate::rules::input::{Settings, View};

/// Checks that all ports differ, including defaults. Reports a collision at the later field that
/// the manifest sets.
pub(super) fn ports(view: &View<'_>, _: &Settings, report: &mut Report) {
    let etcd = etcd_ports(view);
    for port in etcd {
        if port.number == Some(METRICS_PORT.into()) {
            report.add(collision(port, METRICS_PORT.into(), "etcd's metrics", "have this port"));
        }
    }

    let backup = backup_port(view);
    let all = || etcd.into_iter().chain(backup).enumerate();
    for (position, port) in all().filter(|(_, port)| port.is_set) {
        // An invalid port collides with no other.
        let Some(number @ 1..=65535) = port.number else { continue };
        let mut same = all().filter(|(_, other)| other.number == port.number);
        let Some((_, other)) = same.find(|(earlier, other)| *earlier < position || !other.is_set)
        else {
            continue;
        };

        let how = if other.is_set { "is the same port" } else { "has it by default" };
        let first = port.field.min(other.field);
        let second = port.field.max(other.field);
        let finding = collision(port, number, other.field, how)
            .related_to(other.field)
            .with_input_fields(&["spec.etcd"]);
        report.add(finding.same_at("ports", format_args!("{first} {second} {number}")));
    }
}

fn collision(port: PodPort, number: i64, other: &'static str, how: &'static str) -> Finding {
    let problem = phrase!("{} {}, and one pod can't listen on a port twice", other, how);
    duplicate_number(port.field, number).because(problem).fix("write another port")
}
