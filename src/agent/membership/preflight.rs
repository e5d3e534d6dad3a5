//! Finds the problems that etcd itself would notice too late. Before a member is added, these
//! checks compare the spec with the live cluster, and the cluster with what this pod can hold.
//! Before etcd starts, they check its version.
//!
//! Throughout, `own` is the release of this pod's etcd binary. `own.fits(other)` holds if `own` has
//! the same minor as `other`, or the next one.

use crate::base::member::{Config, WaitReason};

use crate::agent::decide::entry::is_sibling;
use crate::agent::decide::facts::{Facts, Live, Member};
use crate::agent::decide::observations::StoredCluster;
use crate::agent::decide::source::{another_cluster, check_source_members};
use crate::agent::decide::{Blocker, obstacles_to_add};
use crate::etcd::{EtcdFix, Minor, Release};

/// The size of the cluster's data, and the space that this pod has for the data.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room {
    /// Size of the largest member's database, in bytes.
    pub database: u64,
    /// Bytes that can still be written to this volume.
    pub free: u64,
}

impl Room {
    pub(crate) const fn suffices(self) -> bool {
        self.free >= room_to_join(self.database)
    }
}

/// The member that would be added, and the facts about the cluster that the member list doesn't
/// show.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Joiner {
    /// `None` if the image's tag doesn't tell the release.
    pub(crate) release: Option<Release>,
    pub(crate) quota_bytes: u64,
    pub(crate) room: Room,
    /// Whether the candidate is its Etcd's first member in a source cluster.
    pub(crate) begins_join: bool,
    /// Whether the source has keys of etcd's v2 API.
    pub(crate) finds_v2_keys: bool,
}

impl Joiner {
    pub(super) fn new(config: &Config, live: &Live, own: Release, room: Room) -> Self {
        let has_sibling = live.members.iter().any(|member| is_sibling(config, member));
        let begins_join = config.source.is_some() && !has_sibling;
        Self {
            release: Some(own),
            quota_bytes: config.etcd.quota_bytes,
            room,
            begins_join,
            finds_v2_keys: false,
        }
    }
}

/// Lists all that keeps a member from joining a cluster. `etcd-warden import` prints the list, and
/// an agent waits until the list is empty.
pub(crate) fn obstacles(live: &Live, candidate: &Joiner) -> Vec<Blocker> {
    obstacles_to_add(live).chain(misfits(live, candidate)).collect()
}

/// Returns why a voter must keep its data for now: without the data, the voter couldn't join again.
pub(crate) fn blocker_of_rejoin(facts: &Facts, own: Release, room: Room) -> Option<Blocker> {
    let live = facts.live()?;
    let member = facts.identity()?.id_in(live.cluster)?;
    if !live.voters().any(|voter| voter.id == member) {
        return None;
    }

    let misfit = misfits(live, &Joiner::new(&facts.config, live, own, room)).into_iter().next()?;
    let message = format!(
        "its volume counts as restored, and keeps its data until the member can join again: {}",
        misfit.message
    );
    Some(Blocker::new(misfit.why, message))
}

/// Lists the reasons why the join would fail later, although etcd would accept the add.
fn misfits(live: &Live, candidate: &Joiner) -> Vec<Blocker> {
    let mut all = Vec::new();
    if candidate.begins_join {
        all.extend(live.voters().filter_map(unusable_source_member));
    }

    // Compare the versions only once all members of the source are usable.
    if all.is_empty() {
        match candidate.release {
            Some(own) => all.extend(check_versions(live, own)),
            None => all.extend(check_promotions_are_stored(live)),
        }
    }

    if candidate.finds_v2_keys {
        let message = "the source has keys of the v2 API, which new members don't serve: move \
                       their clients to v3 (Patroni: the section etcd3), delete the keys that \
                       ETCDCTL_API=2 etcdctl ls shows, and join with etcd 3.5";
        all.push(Blocker::new(WaitReason::SourceMismatch, message));
    }

    all.extend(check_space(candidate));
    all
}

fn unusable_source_member(voter: &Member) -> Option<Blocker> {
    if voter.name.is_empty() {
        let message = format!(
            "the source has {}: start it, or run etcdctl member remove {}",
            voter.title(),
            voter.id
        );
        return Some(Blocker::new(WaitReason::SourceMismatch, message));
    }

    // Earlier minors have no learners.
    let release = voter.release.filter(|release| release.minor < Minor::new(3, 4))?;
    Some(Blocker::new(
        WaitReason::Version,
        format!("{} runs etcd {release}: update it to 3.4 or newer", voter.title()),
    ))
}

/// Returns what is wrong with the spec's source or image.
pub(super) fn blocker_in_spec(config: &Config, live: &Live, own: Release) -> Option<Blocker> {
    // The wrong cluster comes first: if the user means another cluster, further findings about this
    // cluster don't help.
    another_cluster(config, live)
        .or_else(|| check_image_not_too_new(config, live, own))
        .or_else(|| check_source_members(config, live))
}

/// Checks that the image isn't too new for the source cluster.
fn check_image_not_too_new(config: &Config, live: &Live, own: Release) -> Option<Blocker> {
    let oldest = live.members.iter().filter_map(|member| member.release).min()?;
    let is_too_new = !own.fits(oldest) && own > oldest;
    if config.source.is_none() || !is_too_new {
        return None;
    }

    let Blocker { why, message } = mismatch_with_oldest(own, oldest);
    let message = format!("{message}, or update the source to {} first", own.minor.previous());
    Some(Blocker { why, message })
}

/// Returns why etcd of this release can't run together with the members of a cluster, or `None`.
/// Members whose release isn't known are ignored.
pub(crate) fn check_versions(live: &Live, own: Release) -> Option<Blocker> {
    let oldest = live.members.iter().filter_map(|member| member.release).min()?;
    if !own.fits(oldest) {
        return Some(mismatch_with_oldest(own, oldest));
    }
    check_promotions_are_stored(live).or_else(|| check_own_release(own))
}

/// Rejects a cluster with a member whose etcd has the bug of not storing a learner's promotion.
fn check_promotions_are_stored(live: &Live) -> Option<Blocker> {
    let mut losing = Vec::new();
    for member in &live.members {
        if let Some(release) = member.release
            && release.loses_promotions()
        {
            losing.push(format!("{} runs etcd {release}", member.title()));
        }
    }

    if losing.is_empty() {
        return None;
    }
    Some(losing_promotions(&losing.join(", ")))
}

/// Returns why etcd of this release can't be in a cluster of that version, or `None`.
pub(crate) fn check_cluster_version(cluster: Release, own: Release) -> Option<Blocker> {
    if own.fits(cluster) {
        return None;
    }
    Some(version_mismatch(own, &format!("the cluster has version {}", cluster.minor), cluster))
}

/// Returns why etcd of this release must not be started, or `None`.
///
/// `before` is the release that last ran on the volume. The cluster's version is `answered`, from
/// the members' peer ports, or else the one in the database. The other members' releases don't
/// count, since this member may be the last to be updated.
pub(crate) fn blocker_of_start(
    own: Release,
    before: Option<Release>,
    answered: Option<Release>,
    stored: &StoredCluster,
) -> Option<Blocker> {
    if let Some(blocker) = check_own_release(own) {
        return Some(blocker);
    }

    // A member that is alone, as after a restore, sets the cluster's version itself.
    let has_peers = stored.members.len() > 1;
    let cluster = answered.or(if has_peers { stored.version } else { None });
    if let Some(cluster) = cluster
        && !own.fits(cluster)
    {
        return Some(mismatch_with_cluster(own, before, cluster));
    }

    // Without an earlier release on the volume, nothing is left to check.
    let before = before?;
    // A downgrade by one minor works if the cluster's version still fits: the data has the format
    // of that version, whichever release has written it.
    let is_readable = stored.version.or(answered).is_some_and(|version| own.fits(version));
    let is_safe_downgrade = before.minor.can_go_back_to(own.minor) && is_readable;
    if own.fits(before) || is_safe_downgrade {
        return None;
    }
    Some(version_mismatch(own, &format!("{before} ran on this volume"), before))
}

/// Explains that `own` doesn't fit the cluster's version. Normally advises an image of that minor
/// or the next. If an even newer release has run on the volume, advises only the next minor, since
/// etcd goes back by one minor at most.
fn mismatch_with_cluster(own: Release, before: Option<Release>, cluster: Release) -> Blocker {
    let version = format!("the cluster has version {}", cluster.minor);
    let next = cluster.minor.next();
    if before.is_none_or(|before| before.minor <= next) {
        return version_mismatch(own, &version, cluster);
    }
    let message = format!("this image has etcd {own}, and {version}: use an image of {next}");
    Blocker::new(WaitReason::Version, message)
}

/// Returns why this release must not be used at all, or `None`.
pub(crate) fn check_own_release(own: Release) -> Option<Blocker> {
    own.loses_promotions().then(|| losing_promotions(&format!("this image has etcd {own}")))
}

fn losing_promotions(who: &str) -> Blocker {
    let fixed = EtcdFix::StoresPromotions.oldest_release();
    let safe = EtcdFix::NoKnownDataFault.oldest_release();
    let message = format!(
        "{who}: releases before {fixed} don't store promotions, and the cluster would not start \
         with 3.6: update to {safe} or newer first"
    );
    Blocker::new(WaitReason::Version, message)
}

fn mismatch_with_oldest(own: Release, oldest: Release) -> Blocker {
    version_mismatch(own, &format!("the cluster's oldest member {oldest}"), oldest)
}

fn version_mismatch(own: Release, other: &str, Release { minor, .. }: Release) -> Blocker {
    let message = format!(
        "this image has etcd {own}, and {other}: use an image of {minor} or {}",
        minor.next()
    );
    Blocker::new(WaitReason::Version, message)
}

/// etcd allocates the current and the next WAL file in advance.
const WAL_BYTES: u64 = 2 * 64_000_000;

/// Returns the free space that a join needs, in bytes: for the WAL, for the received snapshot, and
/// for a defragmentation.
pub(crate) const fn room_to_join(database: u64) -> u64 {
    database.saturating_mul(2).saturating_add(WAL_BYTES)
}

/// Checks the quota and the volume's free space. A member with too little of either raises an alarm
/// for the whole cluster.
fn check_space(candidate: &Joiner) -> Option<Blocker> {
    let Room { database, free } = candidate.room;
    let quota = candidate.quota_bytes;
    if quota < database {
        let message = format!(
            "the cluster's database has {database} bytes, and the quota here is {quota}: raise it \
             in spec.etcd.quota"
        );
        return Some(Blocker::new(WaitReason::Space, message));
    }

    let needed = room_to_join(database);
    if free >= needed {
        return None;
    }

    let message = format!(
        "the volume has {free} free bytes, and a join needs {needed}: enlarge it with \
         spec.storageCapacity"
    );
    Some(Blocker::new(WaitReason::Space, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::testing::{config, live, others, voter};

    const ROOM: Room = Room { database: 1 << 20, free: 1 << 30 };
    const SOURCE: &[(&str, &str)] = &[("source-1", "http://SOURCE-1:2380")];

    fn blocker(config: &Config, live: &Live, own: Release, room: Room) -> Option<Blocker> {
        let candidate = Joiner::new(config, live, own, room);
        blocker_in_spec(config, live, own).or_else(|| misfits(live, &candidate).into_iter().next())
    }

    #[track_caller]
    fn rejected(config: &Config, live: &Live, own: &str, room: Room, words: &[&str]) -> WaitReason {
        let blocker = blocker(config, live, own.parse().unwrap(), room).unwrap();
        for word in words {
            assert!(blocker.message.contains(word), "{word:?} is not in {:?}", blocker.message);
        }
        blocker.why
    }

    #[test]
    fn source_that_matches_the_spec_is_accepted() {
        let live = live(vec![others(1)]);
        assert_eq!(blocker(&config(3, SOURCE), &live, "3.6.16".parse().unwrap(), ROOM), None);
    }

    #[test]
    fn member_whose_name_is_no_label_is_known_by_its_url() {
        for name in ["cp1.example.org", "default"] {
            let live = live(vec![voter(1, name, &["http://source-1:2380"])]);
            assert_eq!(blocker(&config(3, SOURCE), &live, "3.6.16".parse().unwrap(), ROOM), None);
        }
    }

    #[test]
    fn private_urls_and_own_members_may_be_unlisted() {
        let source = voter(1, "source-1", &["http://source-1:2380", "http://10.0.0.1:2380"]);
        let own = voter(2, "main-1", &["http://main-1.main-peer.shop.svc:2380"]);
        let live = live(vec![source, own]);
        assert_eq!(blocker(&config(3, SOURCE), &live, "3.6.16".parse().unwrap(), ROOM), None);
    }

    #[test]
    fn spec_that_differs_from_the_source_is_rejected() {
        let named = config;
        let config = named(3, SOURCE);
        let two = live(vec![others(1), others(2)]);
        assert_eq!(
            rejected(&config, &two, "3.6.16", ROOM, &["source-2", "add it"]),
            WaitReason::SourceMismatch
        );

        let moved = voter(2, "source-2", &["http://elsewhere:2380"]);
        let two = SOURCE
            .iter()
            .copied()
            .chain([("source-2", "http://SOURCE-2:2380")])
            .collect::<Vec<_>>();
        let (two, moved) = (named(3, &two), live(vec![others(1), moved]));
        assert_eq!(
            rejected(&two, &moved, "3.6.16", ROOM, &["SOURCE-2", "elsewhere"]),
            WaitReason::SourceMismatch
        );

        let other = live(vec![voter(1, "source-1", &["http://elsewhere:2380"])]);
        let words = ["another cluster, c1", "SOURCE-1", "elsewhere", "correct clientEndpoints"];
        assert_eq!(rejected(&config, &other, "3.7.1", ROOM, &words), WaitReason::SourceMismatch);

        let renamed = live(vec![voter(1, "source-one", &["http://source-1:2380"])]);
        let words = ["source-one (1", "by the name source-1", "created again"];
        assert_eq!(rejected(&config, &renamed, "3.6.16", ROOM, &words), WaitReason::SourceMismatch);
    }

    #[test]
    fn source_two_minors_behind_is_rejected() {
        let mut old = others(1);
        old.release = "3.4.45".parse().ok();
        let live = live(vec![others(2), old]);
        let words =
            ["oldest member 3.4.45", "an image of 3.4 or 3.5, or", "the source to 3.5 first"];
        assert_eq!(
            rejected(&config(3, SOURCE), &live, "3.6.16", ROOM, &words),
            WaitReason::Version
        );

        // An Etcd that has bootstrapped its own cluster isn't told to be created again.
        let own = blocker(&config(3, &[]), &live, "3.6.16".parse().unwrap(), ROOM).unwrap();
        assert!(own.message.ends_with("use an image of 3.4 or 3.5"), "{}", own.message);
    }

    #[test]
    fn source_that_loses_promotions_is_rejected() {
        let mut old = others(1);
        old.release = "3.5.16".parse().ok();
        let live = live(vec![old]);
        assert_eq!(
            rejected(&config(3, SOURCE), &live, "3.5.33", ROOM, &["source-1", "3.5.26"]),
            WaitReason::Version
        );
    }

    #[test]
    fn start_without_an_answer_checks_the_stored_version() {
        let start = |own: &str, before: &str, members: usize, version: &str| {
            let members = vec![crate::agent::decide::peer::PeerMember::default(); members];
            let stored = StoredCluster { members, version: version.parse().ok() };
            let blocker =
                blocker_of_start(own.parse().unwrap(), before.parse().ok(), None, &stored);
            blocker.map_or_default(|blocker| blocker.message)
        };

        assert!(start("3.7.3", "3.6.16", 2, "3.5.0").ends_with("use an image of 3.5 or 3.6"));
        assert!(start("3.7.3", "3.7.3", 2, "3.5.0").ends_with("3.5: use an image of 3.6"));
        assert_eq!(start("3.6.16", "3.7.3", 2, "3.5.0"), "");
        assert_eq!(start("3.7.3", "3.7.3", 1, "3.5.0"), "");
        assert!(start("3.5.33", "3.7.3", 2, "3.5.0").contains("3.7.3 ran on this volume"));
        assert!(start("3.6.16", "3.7.3", 1, "3.7.0").contains("3.7.3 ran on this volume"));
    }

    #[test]
    fn start_checks_previous_release_and_cluster_version() {
        let release = |text: &str| text.parse::<Release>().ok();
        for (own, before, cluster, words) in [
            ("3.6.16", Some("3.5.33"), Some("3.5.0"), None),
            ("3.6.16", Some("3.6.16"), None, None),
            ("3.6.16", None, None, None),
            // This member is the last one that is updated.
            ("3.6.16", Some("3.5.33"), Some("3.6.0"), None),
            // The other members were updated without this one.
            (
                "3.5.33",
                Some("3.5.33"),
                Some("3.6.0"),
                Some("the cluster has version 3.6: use an image of 3.6 or 3.7"),
            ),
            ("3.7.1", None, Some("3.5.0"), Some("version 3.5: use an image of 3.5 or 3.6")),
            // A learner has crashed before its database had a version.
            ("3.6.16", Some("3.7.3"), Some("3.6.0"), None),
            ("3.5.33", Some("3.6.16"), None, Some("3.6.16 ran on this volume")),
            ("3.5.19", Some("3.5.19"), None, Some("3.5.26 or newer")),
        ] {
            let blocker = blocker_of_start(
                own.parse().unwrap(),
                before.and_then(release),
                cluster.and_then(release),
                &StoredCluster::default(),
            );
            let fits = match (&blocker, words) {
                (None, None) => true,
                (Some(blocker), Some(words)) => {
                    blocker.why == WaitReason::Version && blocker.message.contains(words)
                }
                _ => false,
            };
            assert!(fits, "{own} over {before:?} in {cluster:?}: {blocker:?}");
        }
    }

    #[test]
    fn join_with_too_little_space_waits() {
        let (config, live) = (config(3, SOURCE), live(vec![others(1)]));
        let large = Room { database: 9 << 30, free: 1 << 40 };
        assert_eq!(rejected(&config, &live, "3.6.16", large, &["quota"]), WaitReason::Space);

        let full = Room { database: 1 << 30, free: 1 << 30 };
        assert_eq!(rejected(&config, &live, "3.6.16", full, &["enlarge"]), WaitReason::Space);
        let without_wal = Room { database: 1 << 20, free: 100 << 20 };
        assert_eq!(
            rejected(&config, &live, "3.6.16", without_wal, &["enlarge"]),
            WaitReason::Space
        );
    }
}
