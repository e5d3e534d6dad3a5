//! `restore`: a new cluster begins with a moment of the Etcd's backup.

use serde::Deserialize;

use super::kind::{NOT_READY, OperationError};
use super::succession::{DataOrigin, NO_DATA, Successor};
use crate::base::member::ClusterId;
use crate::base::util::moment::Moment;
use crate::controller::etcd::Etcd;
use crate::controller::observe::Observed;
use crate::controller::render::{backup_store, has_local_store};
use crate::etcd::RESTORE_PREFIX;

pub(super) const NAME: &str = "restore";

#[derive(Debug, Deserialize)]
pub(super) struct Restore {
    moment: String,
    member: Option<String>,
}

impl Successor for Restore {
    fn begins_with(&self) -> String {
        format!("the backup ({})", self.moment)
    }

    fn member(&self) -> Option<&str> {
        self.member.as_deref()
    }

    fn check(&self, etcd: &Etcd, _: u32) -> Result<(), OperationError> {
        if let Err(error) = self.moment.parse::<Moment>() {
            return Err(OperationError::new(
                NO_DATA,
                format!("the moment is {:?}: {error}", self.moment),
            ));
        }

        backup_store(etcd).map_err(|why| OperationError::new(NO_DATA, why))?;
        // The pod would mount the annotation's directory instead of its own backup directory.
        if has_local_store(etcd) && etcd.annotations.contains_key(RESTORE_PREFIX) {
            return Err(OperationError::new(
                NOT_READY,
                format!("remove the annotation {RESTORE_PREFIX} first"),
            ));
        }
        Ok(())
    }

    fn origin(&self, observed: &Observed, _: ClusterId) -> Result<DataOrigin, OperationError> {
        if let Some(why) = &observed.target.refused_store {
            return Err(OperationError::new(NO_DATA, why.clone()));
        }
        let store =
            backup_store(&observed.inputs.etcd).map_err(|why| OperationError::new(NO_DATA, why))?;
        Ok(DataOrigin::Backup(store.request(&self.moment)))
    }
}
