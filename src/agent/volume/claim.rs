//! Notes on a volume which PVC the volume had when etcd last started. A volume that is restored
//! from a snapshot has another PVC.

use std::fs;
use std::io;

use serde::{Deserialize, Serialize};

use super::Volume;
use super::record::replace_file;
use crate::base::member::format::{decode, encode};

const CLAIM_FILE: &str = "etcd-warden-claim.json";

#[derive(Serialize, Deserialize)]
struct ClaimNote {
    uid: Option<String>,
}

impl Volume {
    /// Returns the UID of the PVC at etcd's last start, if known.
    pub(crate) fn last_claim(&self) -> Option<String> {
        decode::<ClaimNote>(&fs::read_to_string(self.root.join(CLAIM_FILE)).ok()?).ok()?.uid
    }

    /// Notes the UID of the PVC. `None` means that etcd has never run on this data.
    pub(crate) fn note_claim(&self, uid: Option<&str>) -> io::Result<()> {
        if self.last_claim().as_deref() == uid {
            return Ok(());
        }
        replace_file(
            &self.root.join(CLAIM_FILE),
            &encode(&ClaimNote { uid: uid.map(str::to_owned) }),
        )
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn stored_note_is_read() {
        let volume =
            Volume::new(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/0.4.0/volume"));
        assert_eq!(volume.last_claim().as_deref(), Some("5cc77241-f5b3-44c1-a918-56dbe002af24"));
    }
}
