//! The source's owner removes, replaces or renames a member after the join.
//!
//! The source must still leave, by itself or by the command in `Stalled`.

use super::choices::Choices;
use super::etcd::{Entry, Log, Member};
use super::pairs::{conclude, settle, until, until_quiet};
use super::run::Run;
use super::searches::{one, search};
use super::surroundings::{begin, retire_source};
use super::world::{SOURCE, Volume, World};
use crate::base::member::MemberId;
use crate::controller::way_out::{Action, Command};
use crate::long::at_most;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OwnersChange {
    Remove,
    /// A new member has the name and the URL of the removed one.
    Replace,
    /// A new member has another name and URL.
    Rename,
    /// A new member has the name of the removed one, at another URL.
    Move,
}

impl World {
    fn change_source(&mut self, change: OwnersChange) {
        let former = self.members(SOURCE).swap_remove(2);
        self.event(format!("the owner changes {}: {change:?}", former.name));
        assert!(self.commit(SOURCE, Entry::Remove(former.id)));
        self.stop(&former.name);

        let elsewhere = vec!["http://source-9.source.shop.svc:2380".to_owned()];
        let (name, urls) = match change {
            OwnersChange::Remove => return,
            OwnersChange::Replace => (former.name, former.urls),
            OwnersChange::Rename => ("source-9".to_owned(), elsewhere),
            OwnersChange::Move => (former.name, elsewhere),
        };
        let id = MemberId(SOURCE.0 + 9);
        let member = Member { id, name: name.clone(), urls, learner: false, started: true };
        assert!(self.commit(SOURCE, Entry::Add(member)));

        let log = Log { member: id, cluster: SOURCE, length: self.clusters[&SOURCE].length };
        self.volumes.insert(name.clone(), Volume { log: Some(log), ..Volume::empty() });
        self.run(&name, &name);
        if !self.source.contains(&name) {
            self.source.push(name);
        }
    }

    /// Returns the action by which `Stalled` tells a person to remove a member.
    fn advised_removal(&self) -> Option<Action> {
        let first = self.sites[0].stall()?.ways_out().next()?.action();
        matches!(first, Action::Run(Command::RemoveMember(_))).then(|| first.clone())
    }
}

fn has_source_left(world: &World) -> bool {
    world.sites[0].etcd.status.is_true("SourcesLeft")
}

/// Changes the source, and drops it from the spec. Returns whether a person had to remove a member.
fn migrate_from_changed_source(run: &mut Run, change: OwnersChange, seed: u64) -> bool {
    assert!(settle(run), "no cluster is joined");
    run.world.borrow_mut().change_source(change);
    // The controller may or may not have seen the change.
    if seed.is_multiple_of(2) {
        until_quiet(run, 18);
    }

    retire_source(&mut run.world.borrow_mut(), 0);
    run.only_crashes = true;
    run.world.borrow_mut().choices = Choices::seeded(seed);
    let mut steps = 0..seed * 200;
    until(run, |_| steps.next().is_none());
    run.world.borrow_mut().choices.calm = true;
    run.world.borrow_mut().obstacles.clear();

    until(run, |world| has_source_left(world) || world.advised_removal().is_some());
    until_quiet(run, 18);
    let advised = run.world.borrow().advised_removal();
    if let Some(removal) = &advised {
        assert!(run.carry_out(0, removal));
    }
    if !until(run, |world| has_source_left(world)) {
        let world = &mut *run.world.borrow_mut();
        world.describe();
        world.violation("the source never leaves".to_owned());
    }
    advised.is_some()
}

#[test]
fn changed_source_leaves_by_itself_or_by_the_advised_command() {
    use OwnersChange::{Move, Remove, Rename, Replace};

    let seeds = (0..6).take(at_most(1));
    let cases = seeds.flat_map(|seed| [Remove, Replace, Rename, Move].map(|it| (it, seed)));
    let found = search(&cases.collect::<Vec<_>>(), |&(change, seed)| {
        let mut run = begin(&one(3, 3, None), "");
        let needed_person = migrate_from_changed_source(&mut run, change, seed);
        conclude(&run, &format!("{change:?}, seed {seed}"))?;
        assert_eq!(needed_person, matches!(change, Rename | Move), "{change:?}, seed {seed}");
        Ok(())
    });
    assert_eq!(found, None);
}
