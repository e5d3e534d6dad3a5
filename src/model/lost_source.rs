//! The source is lost before it has left: how agents probe it, and the recovery without it.

use serde_json::json;

use super::kubernetes::task;
use super::pairs::{conclude, settle, until, until_quiet};
use super::run::Run;
use super::searches::one;
use super::surroundings::{begin, retire_source};
use super::world::{SOURCE, Volume, World};
use crate::agent::etcd::prober::member_that_probes;
use crate::base::member::stamp::VoterProbe;
use crate::base::member::{ClusterId, Config, MemberId, Report};
use crate::controller::way_out::{Action, Cause, Command};

impl World {
    /// Lets a pod report which voters of other owners run.
    pub(super) fn probe_other_voters(
        &mut self,
        site: usize,
        ordinal: u32,
        report: Option<&Report>,
        config: &Config,
    ) {
        let member = report.and_then(member_that_probes);
        let probe = member.and_then(|(own, cluster)| self.ask_voters(own, cluster, config));
        let now = self.time();
        let site = &mut self.sites[site];
        let Some(pod) = site.pods.get(&ordinal) else { return };

        let is_news = match (&probe, &pod.stamp.cluster.probe) {
            // Only an operation looks at the age.
            (Some(new), Some(old)) if site.etcd.status.active_operations().next().is_some() => {
                new.supersedes(old, now)
            }
            (Some(new), Some(old)) => new.answering != old.answering || new.silent != old.silent,
            (new, old) => new != old,
        };
        if is_news {
            let version = site.next();
            let pod = site.pods.get_mut(&ordinal).unwrap();
            pod.version = version;
            pod.stamp.cluster.probe = probe;
        }
    }

    fn ask_voters(&self, own: MemberId, cluster: ClusterId, config: &Config) -> Option<VoterProbe> {
        let mut logs = self.volumes.values().filter_map(|volume| volume.log);
        let log = logs.find(|log| log.member == own && log.cluster == cluster)?;
        let running = self.running_in(cluster);

        let mut probe = VoterProbe { at: self.time().to_string(), ..VoterProbe::default() };
        for voter in self.clusters[&cluster].members(log.length) {
            probe.is_voter |= voter.id == own && !voter.learner;
            if voter.learner || voter.id == own || config.ordinal_of(&voter.name).is_some() {
                continue;
            }
            let runs = running.iter().any(|(_, log)| log.member == voter.id);
            if runs { &mut probe.answering } else { &mut probe.silent }.push(voter.name);
        }
        (!probe.answering.is_empty() || !probe.silent.is_empty()).then_some(probe)
    }

    fn lose_source_members(&mut self, count: usize) {
        for name in self.source.clone().into_iter().take(count) {
            self.event(format!("{name} is lost with its disk"));
            self.stop(&name);
            self.volumes.insert(name.clone(), Volume::empty());
            self.damaged.insert(name.clone());
            self.source.retain(|other| *other != name);
        }
    }

    fn advised(&self) -> Vec<Action> {
        let ways_out =
            self.sites[0].stall().into_iter().flat_map(crate::controller::way_out::Stall::ways_out);
        ways_out.map(|way_out| way_out.action().clone()).collect()
    }

    fn advises_recovery(&self) -> bool {
        matches!(
            self.advised()[..],
            [Action::Repair(Cause::Voters(_)), Action::Run(Command::RecoverWithout(_))]
        )
    }
}

fn joined(sources: u64, members: u32) -> Run {
    let mut run = begin(&one(sources, members, None), "");
    assert!(settle(&mut run), "no cluster is joined");
    run
}

#[track_caller]
fn expect(run: &mut Run, what: &str, holds: impl FnMut(&mut World) -> bool) {
    if !until(run, holds) {
        let world = &mut *run.world.borrow_mut();
        world.describe();
        world.violation(format!("never: {what}"));
    }
    conclude(run, what).unwrap_or_else(|found| panic!("{found}"));
}

/// Loses the whole source, and follows the advice.
fn go_on_alone(mut run: Run) {
    run.world.borrow_mut().lose_source_members(usize::MAX);
    expect(&mut run, "a recovery is advised", |world| world.advises_recovery());
    let recovery = run.world.borrow().advised().remove(1);
    assert!(run.carry_out(0, &recovery));

    expect(&mut run, "it is ready and alone", |world| {
        let status = &world.sites[0].etcd.status;
        status.ready == Some(true) && status.is_true("SourcesLeft") && world.is_complete()
    });
    let world = run.world.borrow();
    let etcd = &world.sites[0].etcd;
    assert_ne!(world.sites[0].formed(), Some(SOURCE));
    assert_eq!(etcd.status.other_voters, Vec::<String>::new());
    let names_git = etcd.status.recommendations.iter().any(|it| it.kind == "SourceInManifest");
    assert_eq!(names_git, etcd.spec.source().is_some());
}

#[test]
fn lost_source_ends_by_the_advised_recovery() {
    go_on_alone(joined(1, 1));
    go_on_alone(joined(3, 3));
}

#[test]
fn source_that_is_lost_after_its_drop_ends_likewise() {
    let run = joined(3, 3);
    retire_source(&mut run.world.borrow_mut(), 0);
    go_on_alone(run);
}

#[test]
fn source_that_is_lost_during_the_join_ends_likewise() {
    for (sources, voters) in [(1, 1), (3, 1), (3, 2)] {
        let mut run = begin(&one(sources, 3, None), "");
        expect(&mut run, "members vote", |world| {
            let pods = world.sites[0].read_pods();
            pods.iter().filter(|pod| pod.is_voter()).count() == voters
        });
        assert!(run.world.borrow().sites[0].formed().is_none());
        go_on_alone(run);
    }
}

#[test]
fn voter_that_answers_fails_the_recovery() {
    let mut run = joined(3, 1);
    let others = run.world.borrow().sites[0].etcd.status.other_voters.clone();
    run.world.borrow_mut().lose_source_members(2);
    until_quiet(&mut run, 18);
    assert!(!run.world.borrow().advises_recovery());

    let now = run.world.borrow().time();
    let spec = json!({"etcdName": "main", "config": {"recover": {"lost": others}}});
    run.world.borrow_mut().sites[0].tasks.push(task("recovery", &spec, now));
    run.world.borrow_mut().sites[0].next();
    expect(&mut run, "the recovery ends", |world| {
        world.sites[0].etcd.status.operations.iter().any(|operation| !operation.is_active())
    });

    let world = run.world.borrow();
    let message = &world.sites[0].etcd.status.operations[0].message;
    assert!(message.contains(&format!("with {}, where main-0", world.source[0])), "{message}");
    assert_eq!(world.sites[0].formed(), Some(SOURCE));
}

#[test]
fn own_quorum_is_advised_no_recovery() {
    let mut run = joined(1, 3);
    run.world.borrow_mut().lose_source_members(1);
    until_quiet(&mut run, 18);
    let advised = run.world.borrow().advised();
    assert!(!advised.iter().any(|it| matches!(it, Action::Run(Command::RecoverWithout(_)))));
}
