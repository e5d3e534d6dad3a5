//! The releases of etcd: their syntax, which release may follow which, and what each release can
//! do.
//!
//! Only this file names patch releases. `tests/project/etcd_releases.rs` compares the manifests,
//! the manual and the test beds with it.

use super::names::ordinal;
use std::fmt;
use std::str::FromStr;

/// The repository of etcd's own images.
pub const REPOSITORY: &str = "gcr.io/etcd-development/etcd";

/// The minors that members can run, from the oldest on.
const MINORS: [Minor; 3] = [Minor::new(3, 5), Minor::new(3, 6), Minor::new(3, 7)];

/// One patch number for each of [`MINORS`]: `[10, 0, 0]` stands for 3.5.10, 3.6.0 and 3.7.0.
type Patches = [u64; MINORS.len()];

/// The newest patches, which the tests run.
const TESTED: Patches = [37, 18, 5];

/// A correction in etcd that etcd-warden relies on, or advises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumIter)]
pub enum EtcdFix {
    /// `etcdutl snapshot restore` can raise the revision.
    BumpsRevision,
    /// The check of compactions' hashes raises no false alarm. Before 3.5.10, a compaction that a
    /// restart has interrupted gets a wrong hash (etcd issue 15919). The patches up to 3.5.18 also
    /// differ in which deleted keys a compaction keeps, which changes the hash too.
    ReliableCompactionHash,
    /// A learner's promotion is also stored in the database, from which 3.6 reads the members (etcd
    /// issue 19557).
    StoresPromotions,
    /// No known bug damages data. 3.5 could bring removed members back in the update to 3.6, and
    /// 3.6 could record a learner as a voter.
    NoKnownDataFault,
    /// A nested transaction can't write other users' keys (CVE-2026-33343).
    ChecksNestedTransactions,
    /// Adding a member needs only a quorum of connected voters, and not all voters.
    AddsWithQuorum,
    /// A learner stays a learner when its URL changes.
    UpdatesLearner,
    /// Each user is confined to its keys. In earlier releases, a user who may read one key can read
    /// all keys after it (etcd pull request 22867).
    IsolatesUsers,
}

impl EtcdFix {
    /// Returns the first patches with the fix, from etcd's changelogs. 0 stands for every patch.
    const fn first_patches(self) -> Patches {
        match self {
            Self::BumpsRevision => [10, 0, 0],
            Self::ReliableCompactionHash => [19, 0, 0],
            Self::StoresPromotions => [20, 0, 0],
            Self::NoKnownDataFault => [26, 12, 0],
            Self::ChecksNestedTransactions => [28, 9, 0],
            Self::AddsWithQuorum => [30, 11, 0],
            Self::UpdatesLearner => [31, 12, 0],
            Self::IsolatesUsers => [37, 18, 5],
        }
    }

    /// Returns the first release of each minor that has the fix.
    pub fn first_releases(self) -> [Release; MINORS.len()] {
        releases(self.first_patches())
    }

    /// Returns the oldest release that has the fix.
    pub(crate) fn oldest_release(self) -> Release {
        let [oldest, ..] = self.first_releases();
        oldest
    }
}

fn releases(patches: Patches) -> [Release; MINORS.len()] {
    let mut patches = patches.into_iter();
    MINORS.map(|minor| Release { minor, patch: patches.next().unwrap_or_default() })
}

/// Returns the image that the manifests give to Etcds without `spec.etcd.image`.
pub fn default_image() -> String {
    let [_, release_of_3_6, _] = Release::tested();
    release_of_3_6.image()
}

/// A minor version of etcd such as 3.6. The minor determines the data format, and most of what etcd
/// can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Minor {
    major: u64,
    minor: u64,
}

impl Minor {
    /// The first minor that can't read requests of the v2 API in a write-ahead log. From 3.7.4 on,
    /// etcd skips the v2 requests that 3.5 writes by itself. We don't rely on that, since an
    /// image's tag may omit the patch.
    pub(crate) const WITHOUT_V2: Self = Self::new(3, 7);

    /// Creates a minor version.
    pub(crate) const fn new(major: u64, minor: u64) -> Self {
        Self { major, minor }
    }

    /// Returns the version in an image's tag, such as `registry/etcd:v3.5.21` or `etcd:3.6.1-0`.
    /// Returns `None` if the image has no tag, or if the tag isn't an etcd version, such as
    /// etcd-wrapper's `v0.6.2`.
    pub(crate) fn of_image(image: &str) -> Option<Self> {
        let name = image.split_once('@').map_or(image, |(name, _)| name);
        let (_, tag) = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'))?;
        Self::of_version(tag)
    }

    /// Parses a version that etcd reports or that a tag contains. Returns `None` unless the major
    /// is 3: for other majors, we don't know which minor may follow which.
    pub fn of_version(tag: &str) -> Option<Self> {
        let tag = tag.strip_prefix('v').unwrap_or(tag);
        let end = tag.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(tag.len());
        let (version, rest) = tag.split_at(end);
        // `ordinal` parses a decimal number without leading zeros.
        let mut numbers = version.split('.').map(ordinal);
        let major = numbers.next().flatten()?;
        let minor = numbers.next().flatten()?;

        let has_valid_patch = numbers.all(|number| number.is_some());
        let has_valid_suffix = rest.is_empty() || rest.starts_with(['-', '+', '_']);
        (major == 3 && has_valid_patch && has_valid_suffix).then_some(Self::new(major, minor))
    }

    /// Whether members of this minor may be replaced by members of minor `next`, one at a time.
    /// `next` must be the same minor or the following minor. A member with a lower minor than its
    /// cluster exits at once. A member that is two minors higher writes what the other members
    /// can't read, and none of those members ever starts again.
    pub(crate) fn may_become(self, next: Self) -> bool {
        next == self || (next.major == self.major && Some(next.minor) == self.minor.checked_add(1))
    }

    /// Whether etcd can downgrade from this minor to `earlier`: by one minor, and from 3.6 on.
    pub(crate) fn can_go_back_to(self, earlier: Self) -> bool {
        self >= Self::new(3, 6) && earlier.next() == self
    }

    /// Returns the following minor.
    pub(crate) fn next(self) -> Self {
        Self { minor: self.minor.saturating_add(1), ..self }
    }

    /// Returns the preceding minor.
    pub(crate) fn previous(self) -> Self {
        Self { minor: self.minor.saturating_sub(1), ..self }
    }

    /// Whether a linearizable member list is up to date. Before 3.5, the list is only up to date
    /// after another linearizable read on the same connection.
    pub(crate) fn lists_members_linearizably(self) -> bool {
        self >= Self::new(3, 5)
    }

    /// Whether etcd has the setting `skip-client-san-verification` for peers in its configuration
    /// file.
    pub(crate) fn can_skip_client_san_verification(self) -> bool {
        self >= Self::new(3, 6)
    }

    /// Whether etcd can read requests of the v2 API in a write-ahead log, which 3.5 writes.
    pub(crate) fn reads_v2(self) -> bool {
        self < Self::WITHOUT_V2
    }
}

impl fmt::Display for Minor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}", self.major, self.minor)
    }
}

/// The release of an etcd binary, or of a running member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release {
    /// The minor version.
    pub minor: Minor,
    /// The patch version, with fixes only.
    pub patch: u64,
}

/// The error for a text that isn't a release.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is no release such as 3.6.16")]
pub struct ParseReleaseError(String);

impl Release {
    /// What members report as the version of their cluster until the members have agreed on a
    /// version.
    pub(crate) const UNDECIDED: Self = Self::new(3, 0, 0);

    /// Creates a release.
    pub(crate) const fn new(major: u64, minor: u64, patch: u64) -> Self {
        Self { minor: Minor::new(major, minor), patch }
    }

    /// Returns the newest release of each minor. The tests run these, and etcd-warden advises them.
    pub fn tested() -> [Self; MINORS.len()] {
        releases(TESTED)
    }

    /// Returns etcd's own image of this release.
    pub fn image(self) -> String {
        format!("{REPOSITORY}:v{self}")
    }

    /// Returns the release that `etcd --version` printed.
    pub fn of_binary(output: &str) -> Option<Self> {
        output.lines().find_map(|line| line.strip_prefix("etcd Version:")?.trim().parse().ok())
    }

    /// Returns the release in an image's tag, or `None` if the tag has no version of etcd with
    /// three numbers.
    pub(crate) fn of_image(image: &str) -> Option<Self> {
        // Rejects a tag that is no version of etcd 3, such as etcd-wrapper's `v0.6.2`.
        Minor::of_image(image)?;
        let (_, tag) = image.split('@').next()?.rsplit_once(':')?;
        tag.trim_start_matches('v').split('_').next()?.parse().ok()
    }

    /// Whether a member of this release may be in a cluster of version `cluster`.
    pub(crate) fn fits(self, cluster: Self) -> bool {
        cluster.minor.may_become(self.minor)
    }

    /// Returns the first later release that has a fix. Returns `None` if this release has the fix.
    pub fn next_with(self, fix: EtcdFix) -> Option<Self> {
        let first = fix.first_releases().into_iter().find(|first| self.minor <= first.minor)?;
        (self < first).then_some(first)
    }

    /// Whether this release has a fix. A minor after the known ones has every fix.
    pub(crate) fn has(self, fix: EtcdFix) -> bool {
        self.next_with(fix).is_none()
    }

    /// Whether an update from this release to 3.6 turns promoted members back into learners. This
    /// concerns only 3.5, since no earlier minor can be updated to 3.6.
    pub(crate) fn loses_promotions(self) -> bool {
        self.minor == Minor::new(3, 5) && !self.has(EtcdFix::StoresPromotions)
    }
}

impl FromStr for Release {
    type Err = ParseReleaseError;

    fn from_str(text: &str) -> Result<Self, ParseReleaseError> {
        // The suffix names a build, and says nothing about compatibility: `3.6.0-rc.1`,
        // `3.5.9+distro`.
        let numbers = text.split(['-', '+']).next().unwrap_or_default();
        let parsed: Result<Vec<u64>, _> = numbers.split('.').map(str::parse).collect();
        match parsed.as_deref() {
            Ok([major, minor, patch]) => Ok(Self::new(*major, *minor, *patch)),
            _ => Err(ParseReleaseError(text.to_owned())),
        }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}", self.minor, self.patch)
    }
}

#[cfg(test)]
mod tests {
    use strum::IntoEnumIterator as _;

    use super::*;

    fn release(text: &str) -> Release {
        text.parse().unwrap()
    }

    #[test]
    fn release_is_parsed_from_binary_output() {
        let output =
            "etcd Version: 3.6.16\nGit SHA: Not provided (use ./build)\nGo Version: go1.25\n";
        assert_eq!(Release::of_binary(output), Some(release("3.6.16")));
        assert_eq!(Release::of_binary("etcdctl version: 3.6.16"), None);
        assert_eq!(release("3.6.0-rc.1"), Release::new(3, 6, 0));

        for text in ["", "3.6", "v3.6.1", "3.6.x", "3.6.1.2"] {
            assert!(text.parse::<Release>().is_err(), "{text}");
        }
    }

    #[test]
    fn release_fits_same_or_next_minor() {
        for (own, cluster, fits) in [
            ("3.5.33", "3.5.0", true),
            ("3.6.16", "3.5.0", true),
            ("3.6.16", "3.4.0", false),
            ("3.5.33", "3.6.0", false),
        ] {
            assert_eq!(release(own).fits(release(cluster)), fits, "{own} in {cluster}");
        }
    }

    #[test]
    fn known_faults_depend_on_the_patch_version() {
        for (text, loses, quorum) in [
            ("3.4.45", false, false),
            ("3.5.19", true, false),
            ("3.5.20", false, false),
            ("3.5.30", false, true),
            ("3.6.10", false, false),
            ("3.6.11", false, true),
            ("3.7.0", false, true),
        ] {
            let release = release(text);
            assert_eq!(
                (release.loses_promotions(), release.has(EtcdFix::AddsWithQuorum)),
                (loses, quorum),
                "{text}"
            );
        }
    }

    #[test]
    fn users_are_isolated_from_the_fixed_patches_on() {
        for (text, next) in [
            ("3.4.45", Some("3.5.37")),
            ("3.5.36", Some("3.5.37")),
            ("3.5.37", None),
            ("3.6.0", Some("3.6.18")),
            ("3.6.17", Some("3.6.18")),
            ("3.6.18", None),
            ("3.7.4", Some("3.7.5")),
            ("3.7.5", None),
            ("3.8.0", None),
        ] {
            let found = release(text).next_with(EtcdFix::IsolatesUsers);
            assert_eq!(found, next.map(release), "{text}");
        }
    }

    #[test]
    fn tested_releases_and_default_image_have_every_fix() {
        let default = Release::of_image(&default_image()).unwrap();
        for release in Release::tested().into_iter().chain([default]) {
            for fix in EtcdFix::iter() {
                assert!(release.has(fix), "{release} lacks {fix:?}");
            }
        }
    }

    #[test]
    fn minor_version_stays_or_rises_by_one() {
        for (old, new, may) in
            [(5, 5, true), (5, 6, true), (5, 7, false), (6, 5, false), (u64::MAX, 5, false)]
        {
            assert_eq!(Minor::new(3, old).may_become(Minor::new(3, new)), may, "{old} to {new}");
        }
        assert!(!Minor::new(3, u64::MAX).may_become(Minor::new(3, 0)));
    }

    #[test]
    fn etcd_versions_are_read_from_tags() {
        for (image, minor) in [
            ("etcd:v3.5.21", Some((3, 5))),
            ("registry.example:5000/etcd:3.6.1-0", Some((3, 6))),
            ("etcd:3.4.13-arm64@sha256:abc", Some((3, 4))),
            ("etcd:3.5", Some((3, 5))),
            ("etcd:v3.6.0-rc.1", Some((3, 6))),
            ("etcd", None),
            ("etcd:latest", None),
            ("registry.example:5000/etcd", None),
            ("etcd-wrapper:v0.6.2", None),
            ("etcd@sha256:abc", None),
            ("etcd:3", None),
            ("etcd:3.x.1", None),
            ("etcd:3.5.21b", None),
            ("etcd:4.0.0", None),
            ("etcd:3.99999999999999999999", Some((3, u64::MAX))),
            ("etcd:", None),
        ] {
            assert_eq!(
                Minor::of_image(image),
                minor.map(|(major, minor)| Minor::new(major, minor)),
                "{image}"
            );
        }
    }
}
