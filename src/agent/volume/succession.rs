//! Swaps a volume's data in a succession. The data of a future or a former cluster is in a
//! directory of its own, which is laid out like the volume.
//!
//! The *recorded* cluster is the one that the controller has stored as the Etcd's present cluster.
//! Before it asks the decision table, an agent moves the data of a former cluster away, and adopts
//! prepared data of the recorded cluster. An ordinary start or join follows.
//!
//! | directory | content |
//! |---|---|
//! | `recovery-ID` | a prepared cluster that isn't recorded yet |
//! | `former-ID` | a cluster that a new cluster has succeeded. The data never runs again, and stays until a person discards it |

use std::path::{Path, PathBuf};
use std::{fs, io};

use jiff::Timestamp;

use super::record::{RecordState, sync_parent};
use super::{RECOVERY_PREFIX, Volume};
use crate::agent::decide::facts::{Data, Facts};
use crate::backup::data_dir::former_name;
use crate::base::member::ClusterId;

/// What has to be moved before a member can belong to the recorded cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Move {
    /// The data and the record are set aside under the id of this former cluster.
    Retire(ClusterId),
    /// The prepared data and record become the member's.
    Adopt(ClusterId),
}

/// The name for data that doesn't show its cluster.
const UNKNOWN_CLUSTER: ClusterId = ClusterId(0);

/// Decides the next move. `former` are the clusters that the recorded cluster has succeeded, and
/// `is_prepared` says whether the volume has prepared data of the recorded cluster. Data of any
/// other cluster stays, unless the prepared data needs the place.
pub(crate) fn next_move(facts: &Facts, former: &[ClusterId], is_prepared: bool) -> Option<Move> {
    let recorded = facts.controller_view()?.formed?;
    let has_no_data = facts.data == Data::None;
    match facts.cluster_in_volume() {
        // An adoption moves the volume's record before the data. If only the record is there, the
        // adoption was interrupted.
        Some(held) if held == recorded => {
            (is_prepared && has_no_data).then_some(Move::Adopt(recorded))
        }
        Some(held) if former.contains(&held) => Some(Move::Retire(held)),
        _ if !is_prepared => None,
        // From here on, prepared data waits. Adopt it into an empty volume, or else make room.
        None if has_no_data && facts.record == RecordState::None => Some(Move::Adopt(recorded)),
        held => Some(Move::Retire(held.unwrap_or(UNKNOWN_CLUSTER))),
    }
}

impl Volume {
    pub(crate) fn prepared(&self, cluster: ClusterId) -> Self {
        Self::new(&self.root.join(format!("{RECOVERY_PREFIX}-{cluster}")))
    }

    pub(crate) fn former(&self, cluster: ClusterId) -> Self {
        Self::new(&self.root.join(former_name(cluster)))
    }

    /// Makes a move. After an interruption, the same move is decided again.
    pub(crate) fn carry_out(&self, next: Move) -> io::Result<()> {
        match next {
            Move::Retire(cluster) => {
                let former = self.former(cluster);
                // This cluster's data exists twice if a person has copied it back. Keep both: the
                // earlier directory gets the time as its extension.
                if former.data().exists() && self.observe() != Data::None {
                    fs::rename(
                        &former.root,
                        former.root.with_extension(Timestamp::now().as_second().to_string()),
                    )?;
                }

                fs::create_dir_all(&former.root)?;
                if self.observe() != Data::None {
                    rename_durably(&self.data(), &former.data())?;
                }
                rename_durably(self.record().path(), former.record().path())
            }
            Move::Adopt(cluster) => {
                // etcd has never run on the new data, so forget on which PVC it last ran. Otherwise
                // the volume could look like one that was restored from a snapshot.
                self.note_claim(None)?;
                let prepared = self.prepared(cluster);
                rename_durably(prepared.record().path(), self.record().path())?;
                self.adopt(&prepared.data())
            }
        }
    }

    /// Lists the directories of a former cluster, of recoveries that were never used, and of a
    /// replaced member.
    pub(crate) fn discardable(&self, cluster: ClusterId) -> io::Result<Vec<PathBuf>> {
        let former = [cluster, UNKNOWN_CLUSTER].map(|cluster| self.former(cluster).root);
        let mut discardable = Vec::new();
        for entry in fs::read_dir(&self.root)? {
            let path = entry?.path();
            // `carry_out` may have added a time as the extension.
            let is_former = former.contains(&path.with_extension(""));
            let is_of_recovery = path
                .file_name()
                .is_some_and(|name| name.to_string_lossy().starts_with(RECOVERY_PREFIX));
            if is_former || is_of_recovery || path == self.aside() {
                discardable.push(path);
            }
        }

        Ok(discardable)
    }
}

/// Renames a path so that a power failure can't undo the rename. Does nothing if the path is
/// missing.
fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
        Ok(()) => {
            sync_parent(to)?;
            sync_parent(from)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(volume: &Volume, text: &str) {
        fs::create_dir_all(volume.data().join("member")).unwrap();
        fs::write(volume.data().join("member/whose"), text).unwrap();
        fs::write(volume.record().path(), text).unwrap();
    }

    fn whose(volume: &Volume) -> [String; 2] {
        [&volume.data().join("member/whose"), volume.record().path()]
            .map(|path| fs::read_to_string(path).unwrap())
    }

    #[test]
    fn interrupted_moves_are_completed_and_lose_nothing() {
        let (old, new) = (ClusterId(7), ClusterId(9));
        for is_interrupted in [false, true] {
            let root = tempfile::tempdir().unwrap();
            let volume = Volume::new(root.path());
            fill(&volume, "old");
            fill(&volume.prepared(new), "new");

            if is_interrupted {
                fs::create_dir(volume.former(old).root()).unwrap();
                fs::rename(volume.data(), volume.former(old).data()).unwrap();
            }

            volume.carry_out(Move::Retire(old)).unwrap();
            if is_interrupted {
                fs::rename(volume.prepared(new).record().path(), volume.record().path()).unwrap();
            }

            volume.carry_out(Move::Adopt(new)).unwrap();
            assert_eq!(
                (whose(&volume), whose(&volume.former(old))),
                (["new", "new"].map(String::from), ["old", "old"].map(String::from))
            );
            assert_eq!(volume.discardable(old).unwrap(), [volume.former(old).root]);
            assert_eq!(volume.discardable(new).unwrap(), Vec::<PathBuf>::new());
        }
    }

    #[test]
    fn second_copy_of_a_former_cluster_replaces_no_data() {
        let (root, old) = (tempfile::tempdir().unwrap(), ClusterId(7));
        let volume = Volume::new(root.path());
        for text in ["first", "second"] {
            fill(&volume, text);
            volume.carry_out(Move::Retire(old)).unwrap();
        }

        let mut kept: Vec<String> = volume
            .discardable(old)
            .unwrap()
            .iter()
            .flat_map(|path| whose(&Volume::new(path)))
            .collect();
        kept.sort();
        assert_eq!(kept, ["first", "first", "second", "second"]);
    }
}
