//! Where a migration stands, and what a person does next. The steps are those of
//! `docs/migrate.md`.

use super::line::{Line, Mark, clean, line};
use super::members::{Member, Of};
use crate::controller::Etcd;
use crate::controller::observe::Pod;
use crate::etcd::annotations::{ALLOW_PAUSE, ALLOW_SOURCE_REMOVAL, COMPARE};
use crate::etcd::{BOOTSTRAPPED, MEMBERS_AGREE, SOURCES_LEFT};
use crate::member::comparison::Verdict;

const DROP_SOURCE: &str = r#"{"spec":{"etcd":{"bootstrapWithExistingCluster":null}}}"#;

/// A migration whose source hasn't left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Migration {
    step: Step,
    /// The source members that no comparison covers, if that needs a person's decision. Empty if no
    /// pod says which they are.
    uncompared: Option<Vec<String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Join,
    MoveClients,
    Leave,
    Cancel,
}

impl Migration {
    pub(super) fn find(etcd: &Etcd, pods: &[Pod], members: &[Member]) -> Option<Self> {
        let sources: Vec<&Member> = members.iter().filter(|it| it.of == Of::Source).collect();
        let is_joined = etcd.status.bootstrap_with_existing_cluster.is_some();
        let names_source = etcd.spec.source().is_some();
        let has_left = etcd.status.is_true(SOURCES_LEFT) || sources.is_empty();

        let step = match (is_joined, names_source) {
            (false, false) => return None,
            (true, _) if has_left => return None,
            _ if etcd.is_terminating => Step::Cancel,
            (false, true) => Step::Join,
            (true, true) => Step::MoveClients,
            (true, false) => Step::Leave,
        };

        let agreement = etcd.status.condition(MEMBERS_AGREE);
        let needs_decision = step != Step::Cancel
            && agreement.is_some_and(|condition| condition.reason == "NotCompared");
        Some(Self { step, uncompared: needs_decision.then(|| find_uncompared(pods, &sources)) })
    }

    pub(super) fn lines(&self, name: &str, namespace: &str) -> Vec<Line> {
        let etcd = format!("etcd/{} -n {}", clean(name), clean(namespace));
        let wait = |goal: &str| format!("kubectl wait {etcd} --for={goal} --timeout=1h");
        let clients = format!("point the clients at the Service {}-client", clean(name));
        let (now, next, command) = match self.step {
            Step::Join => (
                "step 2 of 4: the new members join".to_owned(),
                format!("{clients}, once this returns"),
                wait(&format!("condition={BOOTSTRAPPED}")),
            ),
            Step::MoveClients => (
                format!("step 3 of 4: {clients}"),
                "let the source's members leave, after which you can't cancel".to_owned(),
                format!("kubectl patch {etcd} --type=merge -p '{DROP_SOURCE}'"),
            ),
            Step::Leave => (
                "step 4 of 4: the source's members leave".to_owned(),
                "switch the source's machines off, once this returns".to_owned(),
                wait(&format!("condition={SOURCES_LEFT}")),
            ),
            Step::Cancel => (
                "cancelled: the new members leave".to_owned(),
                "point the clients back at the source, and wait".to_owned(),
                wait("delete"),
            ),
        };

        let mut lines = vec![line(Mark::Plain, format!("  {now}"))];
        if self.step != Step::Cancel {
            let warning = "  keep the source running until its members have left";
            lines.push(line(Mark::Waiting, warning));
        }
        lines.extend(instruction(&format!("next: {next}"), &command));
        if let Some(names) = &self.uncompared {
            lines.extend(ways_without_comparison(&etcd, names));
        }
        lines
    }
}

fn instruction(text: &str, command: &str) -> [Line; 2] {
    [line(Mark::Plain, format!("  {text}:")), line(Mark::Plain, format!("    {command}"))]
}

fn find_uncompared(pods: &[Pod], sources: &[&Member]) -> Vec<String> {
    let mut comparisons = pods.iter().filter_map(|pod| pod.stamp.comparison.as_ref());
    let Some(comparison) = comparisons.find(|it| it.verdict == Verdict::NoHash) else {
        return Vec::new();
    };

    let compared: Vec<String> =
        comparison.groups.iter().flatten().map(ToString::to_string).collect();
    let is_compared = |source: &Member| source.id.as_ref().is_some_and(|id| compared.contains(id));
    sources.iter().filter(|it| !is_compared(it)).map(|source| source.name.clone()).collect()
}

fn ways_without_comparison(etcd: &str, names: &[String]) -> Vec<Line> {
    let annotate = |key, value: &str| format!("kubectl annotate {etcd} --overwrite {key}={value}");
    let names = if names.is_empty() { "MEMBER".to_owned() } else { clean(&names.join(",")) };

    let mut lines = vec![line(
        Mark::Waiting,
        "  a source member that isn't compared doesn't leave. After the join, choose one way:",
    )];
    lines.extend(instruction(
        "let the pods reach its client port, and compare again",
        &annotate(COMPARE, "keys"),
    ));
    lines.extend(instruction(
        "or accept that each member pauses for a hash, in which leases can expire",
        &annotate(COMPARE, ALLOW_PAUSE),
    ));
    lines.extend(instruction(
        "or check its keys yourself, and let it leave",
        &annotate(ALLOW_SOURCE_REMOVAL, &names),
    ));
    lines
}
