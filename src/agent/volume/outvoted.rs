//! Notes on a volume that its member was outvoted, so that a new pod doesn't serve the wrong data
//! until it has compared the voters again.

use std::fs;
use std::io;

use serde::{Deserialize, Serialize};

use super::Volume;
use super::record::replace_file;
use crate::base::member::format::{decode, encode};
use crate::base::member::{ClusterId, Identity, MemberId};

const OUTVOTED_FILE: &str = "etcd-warden-outvoted.json";

#[derive(Serialize, Deserialize)]
struct OutvotedNote {
    member: MemberId,
    cluster: ClusterId,
}

impl Volume {
    /// Returns the volume's member that has lost its last vote.
    pub(crate) fn outvoted_member(&self) -> Option<Identity> {
        let text = fs::read_to_string(self.root.join(OUTVOTED_FILE)).ok()?;
        let note: OutvotedNote = decode(&text).ok()?;
        Some(Identity::new(note.member, note.cluster))
    }

    /// Notes the outvoted member, or deletes the note.
    pub(crate) fn note_outvoted(&self, outvoted: Option<Identity>) -> io::Result<()> {
        if self.outvoted_member() == outvoted {
            return Ok(());
        }

        let path = self.root.join(OUTVOTED_FILE);
        let Some(outvoted) = outvoted else { return fs::remove_file(path) };
        let note = outvoted.store(|member, cluster| OutvotedNote { member, cluster });
        replace_file(&path, &encode(&note))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outvoted_member_is_noted_until_it_is_cleared() {
        let directory = tempfile::tempdir().unwrap();
        let volume = Volume::new(directory.path());
        for outvoted in [None, Some(Identity::new(MemberId(7), ClusterId(9))), None] {
            volume.note_outvoted(outvoted).unwrap();
            assert_eq!(volume.outvoted_member(), outvoted);
        }
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
