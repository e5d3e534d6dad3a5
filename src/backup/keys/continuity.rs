//! Checks that a running cluster continues the history of a backup, before an undo writes to it.
//! The cluster id doesn't show this, because etcd derives the id from peer URLs and token. A key
//! that has the same revisions and value in both is proof.

use super::live::Running;
use super::state::{Keys, KeysError, State, Version};
use super::trail::{Moments, Trail};
use crate::base::member::ClusterId;
use crate::base::text::printable;
use crate::etcd_client::Kind;
use crate::etcd_client::kv::KeyValue;

/// Number of keys that are looked up outside of the selected prefix.
const SAMPLED_KEYS: usize = 32;

/// Compares a moment with some or all keys of a later moment, whose revision is `revision`. Fails
/// with the difference if they have different histories. Otherwise returns whether a key proves
/// that they have the same.
pub(crate) fn compare(earlier: &State, later: &Keys, revision: i64) -> Result<bool, String> {
    if revision < earlier.revision {
        return Err(format!(
            "the backup has revision {}, and the cluster only {revision}",
            earlier.revision
        ));
    }

    let mut proofs = 0;
    let mut differing = Vec::new();
    for (key, now) in later.iter().filter(|(_, now)| now.create_revision <= earlier.revision) {
        let is_untouched = now.mod_revision <= earlier.revision;
        // The revisions among which the key's last write before the moment lies. If a damaged file
        // has lost one of them, a difference proves nothing.
        let written = if is_untouched {
            now.mod_revision..=now.mod_revision
        } else {
            now.create_revision..=earlier.revision
        };

        if agrees(earlier, key, now) {
            proofs += usize::from(is_untouched);
        } else if !earlier.loss.touches(written) {
            differing.push(key);
        }
    }

    // If any value in a damaged file may be wrong, a few keys may differ. Another cluster would
    // differ in most.
    let tolerated = if earlier.loss.affects_any_value() { 1 + proofs / 10 } else { 0 };
    match differing.first() {
        Some(key) if differing.len() > tolerated => Err(describe_difference(key, earlier.revision)),
        _ => Ok(proofs > 0),
    }
}

/// Whether a moment's version of a key fits the key's present version. The key must have existed at
/// the moment.
fn agrees(earlier: &State, key: &[u8], now: &Version) -> bool {
    earlier.keys.get(key).is_some_and(|then| {
        then.create_revision == now.create_revision
            && (now.mod_revision > earlier.revision
                || (then.mod_revision == now.mod_revision && then.has_value_of(now)))
    })
}

/// Fills each key that a damaged file has lost with the key's present version. The key then counts
/// as neither deleted nor created, and an undo leaves the key unchanged.
pub(super) fn fill_lost_keys(moment: &mut State, live: &Keys) {
    for (key, now) in live {
        if !moment.loss.is_empty()
            && now.create_revision <= moment.revision
            && !agrees(moment, key, now)
        {
            moment.keys.insert(key.clone(), now.clone());
        }
    }
}

fn describe_difference(key: &[u8], revision: i64) -> String {
    format!("the cluster and the backup differ in {} at revision {revision}", printable(key))
}

impl Running {
    /// Checks the id, for a backup that names its cluster.
    pub(crate) fn check_id(&self, backed_up: ClusterId) -> Result<(), KeysError> {
        let url = self.endpoint.url();
        let running = self.cluster;
        if backed_up == running {
            return Ok(());
        }

        Err(KeysError::OtherHistory(format!(
            "that moment is of cluster {backed_up}, and {url} belongs to {running}"
        )))
    }

    /// Checks that the cluster once had the keys of `from` and `to`. `live` has the cluster's
    /// present keys with a prefix.
    ///
    /// Without `to`, the end of the trail is checked in its place. The trail has the backup's
    /// changes after `from`. If only its end differs, the cluster was rewound to a moment after
    /// `from`, so the trail is reset to `from`.
    pub(super) async fn check_history(
        &self,
        Moments { from, to, trail }: &mut Moments,
        live: &State,
        prefix: &[u8],
    ) -> Result<(), KeysError> {
        let mut is_proven = self.once_had(from, live, prefix).await?;
        let has_later_state = to.is_some() || trail.end.revision != from.revision;
        if has_later_state {
            match self.once_had(to.as_ref().unwrap_or(&trail.end), live, prefix).await {
                Ok(proves) => is_proven |= proves,
                Err(KeysError::OtherHistory(_)) if to.is_none() => *trail = Trail::begin(from),
                Err(error) => return Err(error),
            }
        }

        if is_proven {
            return Ok(());
        }

        // No present key is proof, as when all have been deleted. So look a sample up in the
        // cluster's history, each key at a revision at which it certainly had that version.
        let at_moment = from.keys.iter().map(|(key, version)| {
            let is_outdated = from.may_be_outdated(version);
            (key, version, if is_outdated { version.mod_revision } else { from.revision })
        });
        let deleted =
            trail.deleted.iter().map(|(key, version)| (key, version, version.mod_revision));
        for (key, version, revision) in
            at_moment.take(SAMPLED_KEYS).chain(deleted.take(SAMPLED_KEYS))
        {
            match self.had_version(key, version, revision).await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                // The difference may be a wrong value in a damaged file.
                Err(KeysError::OtherHistory(_)) if from.loss.affects_any_value() => {}
                Err(error) => return Err(error),
            }
        }

        Err(KeysError::Unproven)
    }

    /// Checks that the cluster had this version of a key at a revision, and fails if it hadn't.
    /// Returns `false` if that revision is compacted, or the user may not read the key.
    async fn had_version(
        &self,
        key: &[u8],
        version: &Version,
        revision: i64,
    ) -> Result<bool, KeysError> {
        let found = match self.endpoint.get_at(key, revision).await {
            Err(error) if error.is(Kind::Authentication) || error.is(Kind::Compacted) => {
                return Ok(false);
            }
            found => found?.as_ref().map(|pair| Version::from_pair(pair.into())),
        };
        let is_same_version = found.is_some_and(|found| {
            found.mod_revision == version.mod_revision && found.has_value_of(version)
        });
        if !is_same_version {
            return Err(KeysError::OtherHistory(describe_difference(key, revision)));
        }
        Ok(true)
    }

    /// Compares a moment with the cluster, and returns as [`compare`] does. Uses the present keys
    /// with the prefix, their first page at the moment's revision unless that is compacted, and a
    /// sample of the keys outside of the prefix.
    async fn once_had(
        &self,
        moment: &State,
        live: &State,
        prefix: &[u8],
    ) -> Result<bool, KeysError> {
        let check =
            |keys: &Keys| compare(moment, keys, live.revision).map_err(KeysError::OtherHistory);
        let mut is_proven = check(&live.keys)?;
        if let Some(page) = self.endpoint.page_at(prefix, moment.revision).await? {
            let count = moment.keys.keys().filter(|key| key.starts_with(prefix)).count();
            if usize::try_from(page.count) != Ok(count) && moment.loss.is_empty() {
                let why = format!(
                    "at revision {}, the cluster had {} keys where the backup has {count}",
                    moment.revision, page.count
                );
                return Err(KeysError::OtherHistory(why));
            }

            is_proven |= check(&versions(&page.pairs))?;
        }

        let others = || moment.keys.keys().filter(|key| !key.starts_with(prefix));
        for key in others().step_by(others().count().div_ceil(SAMPLED_KEYS).max(1)) {
            match self.endpoint.get(key).await {
                Err(error) if error.is(Kind::Authentication) => break,
                found => is_proven |= check(&versions(found?.as_slice()))?,
            }
        }
        Ok(is_proven)
    }
}

fn versions(pairs: &[KeyValue]) -> Keys {
    pairs.iter().map(|pair| (pair.key.clone(), Version::from_pair(pair.into()))).collect()
}
