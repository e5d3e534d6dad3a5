//! Notes on a volume which PVC it had when etcd last started. A volume that is restored from a snapshot has another one.

use std::fs;
use std::io;

use serde::{Deserialize, Serialize};

use super::Volume;
use super::record::replace_file;
use crate::member::format::{decode, encode};

const FILE: &str = "etcd-warden-claim.json";

#[derive(Serialize, Deserialize)]
struct Note {
    uid: Option<String>,
}

impl Volume {
    /// Returns the UID of that PVC, if it is known.
    pub(in crate::agent) fn last_claim(&self) -> Option<String> {
        decode::<Note>(&fs::read_to_string(self.root.join(FILE)).ok()?).ok()?.uid
    }

    /// Notes the UID of the PVC, or that the data has never run on any.
    pub(in crate::agent) fn note_claim(&self, uid: Option<&str>) -> io::Result<()> {
        if self.last_claim().as_deref() == uid {
            return Ok(());
        }
        replace_file(&self.root.join(FILE), &encode(&Note { uid: uid.map(str::to_owned) }))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn stored_note_is_read() {
        let volume = Volume::new(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/0.4.0/volume"));
        assert_eq!(volume.last_claim().as_deref(), Some("5cc77241-f5b3-44c1-a918-56dbe002af24"));
    }
}
