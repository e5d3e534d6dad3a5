//! Writes objects. No object is ever changed, since a name says what an object contains.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use hyper::StatusCode;
use object_store::{ObjectStoreExt as _, PutMode, WriteMultipart};
use rustix::io::Errno;
use tokio::time::sleep;

use super::error::Cause;
use super::{SILENCE, Store, StoreError, within};
use crate::backup::cipher::Sealer;

/// Size of each chunk of a multipart upload, in bytes. S3 accepts 10,000 chunks, which is enough
/// for 80 GB.
pub(super) const CHUNK: usize = 8 * 1024 * 1024;
/// Number of chunks that are uploaded at the same time. This limits the memory.
const CONCURRENT_CHUNKS: usize = 2;
/// The lowest bandwidth at which an upload doesn't time out, in bytes per second.
const SLOWEST_BYTES_PER_SECOND: usize = 64 * 1024;
/// How often a write is repeated after a conflict.
const CONFLICT_RETRIES: u32 = 3;
/// Time between two attempts after a conflict.
const CONFLICT_DELAY: Duration = Duration::from_millis(200);

fn time_to_send(bytes: usize) -> Duration {
    SILENCE + Duration::from_secs((bytes / SLOWEST_BYTES_PER_SECOND) as u64)
}

impl Store {
    /// Creates an object. An existing object of the same name stays, since a name says what an
    /// object contains.
    pub(crate) async fn create(&self, name: &str, content: Bytes) -> Result<(), StoreError> {
        let Some(mut sealer) = self.sealer(name)? else {
            return self.put(name, content).await.map(drop);
        };
        let encrypted =
            sealer.update(&content).and_then(|start| Ok([start, sealer.finish()?].concat()));
        self.put(name, encrypted.map_err(self.cipher_failed(name))?.into()).await.map(drop)
    }

    /// Begins to encrypt an object, if there is a key.
    fn sealer(&self, name: &str) -> Result<Option<Sealer>, StoreError> {
        let sealer = self.encryption_keys.as_ref().map(|keys| Sealer::new(keys, name));
        sealer.transpose().map_err(self.cipher_failed(name))
    }

    /// Writes an object with one request, unless its name exists. Returns whether it was written. A
    /// store without conditional writes overwrites an existing object.
    async fn put(&self, name: &str, content: Bytes) -> Result<bool, StoreError> {
        self.must_exist()?;
        let path = self.prefix.path(name);
        let time = time_to_send(content.len());

        let mut conflicts = 0;
        let error = loop {
            let is_conditional = !self.rejects_conditions.load(Ordering::Relaxed);
            let mode = if is_conditional { PutMode::Create } else { PutMode::Overwrite };
            let request = self.objects.put_opts(&path, content.clone().into(), mode.into());
            let Err(error) = within(time, request).await else { return Ok(true) };

            // These statuses usually mean that the object exists. But S3 also answers 409 to a
            // write that must be repeated, so a `HEAD` request decides.
            if let Some(StatusCode::CONFLICT | StatusCode::PRECONDITION_FAILED) = error.status() {
                let is_missing = match within(SILENCE, self.objects.head(&path)).await {
                    Ok(_) => return Ok(false),
                    Err(cause) => cause.status() == Some(StatusCode::NOT_FOUND),
                };
                if !is_missing || conflicts == CONFLICT_RETRIES {
                    break error;
                }
                conflicts += 1;
                sleep(CONFLICT_DELAY).await;
            } else if is_conditional && lacks_conditions(&error) {
                // The next iteration writes without the condition, as do all later writes.
                self.rejects_conditions.store(true, Ordering::Relaxed);
            } else {
                break error;
            }
        };
        Err(self.failed("create", name)(error))
    }

    /// Begins to upload an object of unknown size. The object exists only once the upload is
    /// finished.
    pub(crate) fn upload(&self, name: &str) -> Result<Upload, StoreError> {
        let sealer = self.sealer(name)?;
        let name = name.to_owned();
        Ok(Upload { store: self.clone(), name, small: BytesMut::new(), large: None, sealer })
    }
}

/// Whether an error means that the store has no conditional writes, as Backblaze B2 and Alibaba
/// OSS. In a directory, such a write is a hard link, which SMB shares and many FUSE file systems
/// lack.
fn lacks_conditions(cause: &Cause) -> bool {
    match cause {
        Cause::Answer(answer) => answer.is_not_implemented(),
        Cause::Io { number: Some(number), .. } => {
            [Errno::PERM, Errno::NOTSUP, Errno::OPNOTSUPP, Errno::NOSYS, Errno::MLINK]
                .contains(number)
        }
        _ => false,
    }
}

/// An object that is being uploaded. A small object takes a single request.
#[derive(Debug)]
pub(crate) struct Upload {
    store: Store,
    name: String,
    /// The whole content, as long as the content is smaller than one chunk.
    small: BytesMut,
    /// The multipart upload, once the content has reached one chunk.
    large: Option<WriteMultipart>,
    sealer: Option<Sealer>,
}

impl Upload {
    /// Adds bytes. Waits while too many chunks are in flight.
    pub(crate) async fn write(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        match &mut self.sealer {
            Some(sealer) => {
                let encrypted =
                    sealer.update(bytes).map_err(self.store.cipher_failed(&self.name))?;
                self.send(&encrypted).await
            }
            None => self.send(bytes).await,
        }
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        if let Some(large) = &mut self.large {
            large.write(bytes);
            let time = time_to_send(CHUNK * CONCURRENT_CHUNKS);
            let waited = within(time, large.wait_for_capacity(CONCURRENT_CHUNKS)).await;
            return waited.map_err(self.store.failed("write", &self.name));
        }

        self.small.extend_from_slice(bytes);
        if self.small.len() >= CHUNK {
            self.store.must_exist()?;
            let path = self.store.prefix.path(&self.name);
            let upload = within(SILENCE, self.store.objects.put_multipart(&path)).await;
            let upload = upload.map_err(self.store.failed("create", &self.name))?;
            let large = self.large.insert(WriteMultipart::new_with_chunk_size(upload, CHUNK));
            large.put(self.small.split().freeze());
        }

        Ok(())
    }

    /// Completes the object unless its name exists. Returns `false` if an existing object was
    /// found, and kept.
    pub(crate) async fn finish_if_new(mut self) -> Result<bool, StoreError> {
        // A multipart upload can't be conditional, so the name is checked first.
        let path = self.store.prefix.read_path(&self.name);
        if within(SILENCE, self.store.objects.head(&path)).await.is_ok() {
            self.abort().await;
            return Ok(false);
        }

        if let Some(sealer) = self.sealer.take() {
            let end = sealer.finish().map_err(self.store.cipher_failed(&self.name))?;
            self.send(&end).await?;
        }

        match self.large {
            Some(large) => {
                // The chunks in flight and the last, partial chunk may still have to be sent.
                let finished =
                    within(time_to_send(CHUNK * (CONCURRENT_CHUNKS + 1)), large.finish()).await;
                finished.map(|_| true).map_err(self.store.failed("write", &self.name))
            }
            None => self.store.put(&self.name, self.small.freeze()).await,
        }
    }

    /// Deletes what was uploaded so far.
    pub(crate) async fn abort(self) {
        if let Some(large) = self.large
            && let Err(error) = within(SILENCE, large.abort()).await
        {
            tracing::warn!(%error, name = self.name, "the rest of an interrupted upload stays in the store");
        }
    }
}
