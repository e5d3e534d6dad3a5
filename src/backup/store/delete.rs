//! Deletes objects, each with a request of its own: many stores lack S3's bulk deletion.

use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use hyper::StatusCode;
use object_store::ObjectStoreExt as _;

use super::error::Cause;
use super::{Store, StoreError};

/// Number of objects that are deleted at the same time.
const CONCURRENT_DELETIONS: usize = 16;
/// For how long a deletion is repeated while the store throttles or fails.
const PATIENCE: Duration = Duration::from_mins(1);
/// A deletion stops after this many rejections in a row, not counting locked objects. The
/// credentials then probably can't delete at all, and trying every object would take ever longer as
/// expired objects pile up.
const REJECTIONS_MAX: usize = 1000;

/// The objects that a deletion has left in the store.
#[derive(Debug, Default)]
pub(crate) struct Remaining {
    pub names: Vec<String>,
    /// Why the first of them stays.
    pub error: Option<StoreError>,
}

impl Store {
    /// Deletes objects, in any order. An object that doesn't exist any more is no error.
    pub(crate) async fn delete(&self, names: Vec<String>) -> Result<(), StoreError> {
        self.delete_each(names, Duration::ZERO).await.error.map_or(Ok(()), Err)
    }

    /// Deletes many objects, in any order. Goes on after an object that the store refuses.
    pub(crate) async fn delete_many(&self, names: Vec<String>) -> Remaining {
        self.delete_each(names, PATIENCE).await
    }

    async fn delete_each(&self, names: Vec<String>, patience: Duration) -> Remaining {
        let deletions = stream::iter(names.clone()).map(|name| self.delete_one(name, patience));
        let mut deletions = deletions.buffered(CONCURRENT_DELETIONS);
        let mut names = names.into_iter();
        let mut remaining = Remaining::default();
        let mut rejections = 0;

        // `buffered` keeps the order, so each result belongs to the next name.
        while let Some(deleted) = deletions.next().await
            && let Some(name) = names.next()
        {
            let Err(cause) = deleted else {
                rejections = 0;
                continue;
            };

            let is_store_down = match &cause {
                Cause::Answer(answer) => answer.is_transient(),
                Cause::Io { .. } => false,
                Cause::Silence(_) | Cause::Other(_) => true,
            };
            if !matches!(&cause, Cause::Answer(answer) if answer.is_locked()) {
                rejections += 1;
            }

            remaining.error.get_or_insert_with(|| self.failed("delete", &name)(cause));
            remaining.names.push(name);
            if is_store_down || rejections >= REJECTIONS_MAX {
                break;
            }
        }

        // After a `break`, the objects without a result count as remaining.
        remaining.names.extend(names);
        remaining
    }

    async fn delete_one(&self, name: String, patience: Duration) -> Result<(), Cause> {
        // Earlier releases wrote below a percent-encoded prefix, so the object can be at two paths.
        let paths = [Some(self.prefix.path(&name)), self.prefix.encoded_path(&name)];
        for path in paths.iter().flatten() {
            match self.patiently(patience, || self.objects.delete(path)).await {
                Err(cause) if cause.status() == Some(StatusCode::NOT_FOUND) => {}
                deleted => deleted?,
            }
        }

        self.prefix.encoded_names().remove(&name);
        Ok(())
    }
}
