//! Reads objects: resumes a download that breaks off, and fetches many small objects ahead.

use std::collections::VecDeque;
use std::io::Read as _;

use bytes::{Bytes, BytesMut};
use futures_util::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::{GetOptions, GetRange, GetResult, GetResultPayload};
use tokio_util::task::AbortOnDropHandle;

use super::error::Cause;
use super::{SILENCE, Store, StoreError, within};
use crate::backup::cipher::Opener;

/// How often a download is resumed without a single new byte.
const RESUMES_MAX: u32 = 3;
/// How much of a local file is read at once, in bytes.
const PIECE_BYTES: u64 = 1024 * 1024;
/// How much is fetched ahead, in stored bytes.
pub(crate) const AHEAD: u64 = 16 * 1024 * 1024;

type Pieces = BoxStream<'static, object_store::Result<Bytes>>;

/// An object that is being read.
struct Download {
    store: Store,
    name: String,
    /// The object's version when the download began. A resumed download demands this version.
    e_tag: Option<String>,
    size: u64,
    bytes_read: u64,
    pieces: Pieces,
    /// Decrypts the pieces. `None` after the last piece.
    opener: Option<Opener>,
}

impl Download {
    /// Returns the next decrypted piece, and the download of the rest.
    async fn decrypt_next(mut self) -> Result<Option<(Bytes, Self)>, StoreError> {
        let Some(opener) = self.opener.take() else { return Ok(None) };
        let plain = match self.next_stored_piece().await? {
            Some(piece) => self.opener.insert(opener).update(&piece),
            None => opener.finish(),
        };
        let plain = plain.map_err(self.store.cipher_failed(&self.name))?;
        Ok(Some((plain.into(), self)))
    }

    /// Returns the next piece as it is stored, and resumes the download after a failure.
    async fn next_stored_piece(&mut self) -> Result<Option<Bytes>, StoreError> {
        let mut failures = 0;
        while self.bytes_read < self.size {
            let error = match within(SILENCE, self.pieces.try_next()).await {
                Ok(Some(piece)) => {
                    self.bytes_read += piece.len() as u64;
                    return Ok(Some(piece));
                }
                Ok(None) => Cause::Other("the download ended early".to_owned()),
                Err(error) => error,
            };

            failures += 1;
            if failures > RESUMES_MAX {
                return Err(self.store.failed("read", &self.name)(error));
            }

            let from = self.bytes_read;
            tracing::info!(%error, name = self.name, from, "resumes the download");
            let range = Some(GetRange::Offset(from));
            let options =
                GetOptions { range, if_match: self.e_tag.clone(), ..GetOptions::default() };
            self.pieces = match self.store.get(&self.name, options).await {
                Ok(found) => pieces_of(found),
                Err(cause @ Cause::Answer(_)) => {
                    return Err(self.store.failed("read", &self.name)(cause));
                }
                // The store hasn't answered. The next iteration counts that as one more failure.
                Err(cause) => stream::iter([Err(client_error(cause))]).boxed(),
            };
        }

        Ok(None)
    }
}

fn client_error(cause: impl std::error::Error + Send + Sync + 'static) -> object_store::Error {
    object_store::Error::Generic { store: "store", source: cause.into() }
}

fn pieces_of(found: GetResult) -> Pieces {
    // `into_stream` reads a local file in pieces of 8 KiB, each in another thread. `read_piece`
    // reads larger pieces, but can't begin in the middle of the file.
    match found {
        GetResult { payload: GetResultPayload::File(file, _), range, .. } if range.start == 0 => {
            stream::try_unfold(file, read_piece).boxed()
        }
        found => found.into_stream(),
    }
}

/// Reads the next piece of a file in another thread. Returns `None` at the end of the file.
async fn read_piece(file: std::fs::File) -> object_store::Result<Option<(Bytes, std::fs::File)>> {
    let reading = tokio::task::spawn_blocking(move || {
        let mut piece = Vec::with_capacity(usize::try_from(PIECE_BYTES).unwrap_or_default());
        let length = (&file).take(PIECE_BYTES).read_to_end(&mut piece).map_err(client_error)?;
        Ok((length > 0).then(|| (piece.into(), file)))
    });
    reading.await.map_err(client_error)?
}

impl Store {
    async fn get(&self, name: &str, options: GetOptions) -> Result<GetResult, Cause> {
        let path = self.prefix.read_path(name);
        self.patiently(self.patience, || self.objects.get_opts(&path, options.clone())).await
    }

    /// Reads a small object.
    pub(crate) async fn read(&self, name: &str) -> Result<Bytes, StoreError> {
        let (_, pieces) = self.stream(name).await?;
        pieces.try_collect().await.map(BytesMut::freeze)
    }

    /// Reads an object piece by piece. Also returns the object's size.
    pub(crate) async fn stream(
        &self,
        name: &str,
    ) -> Result<(u64, BoxStream<'static, Result<Bytes, StoreError>>), StoreError> {
        let found =
            self.get(name, GetOptions::default()).await.map_err(self.failed("read", name))?;
        let download = Download {
            store: self.clone(),
            name: name.to_owned(),
            e_tag: found.meta.e_tag.clone(),
            size: found.meta.size,
            bytes_read: 0,
            pieces: pieces_of(found),
            opener: Some(Opener::new(self.encryption_keys.as_ref(), name)),
        };
        Ok((download.size, stream::try_unfold(download, Download::decrypt_next).boxed()))
    }
}

/// Reads objects in a given order, several at a time: each object takes a round trip, and a day has
/// thousands of objects.
pub(crate) struct Prefetch {
    store: Store,
    /// Names and sizes of the objects that aren't requested yet.
    queued: VecDeque<(String, u64)>,
    /// The size and the task of each object that is requested, and not yet returned.
    requested: VecDeque<(u64, AbortOnDropHandle<Result<Bytes, StoreError>>)>,
}

impl Prefetch {
    /// Starts to read objects with these names and sizes.
    pub(crate) fn start(store: &Store, objects: impl IntoIterator<Item = (String, u64)>) -> Self {
        let queued = objects.into_iter().collect();
        let mut prefetch = Self { store: store.clone(), queued, requested: VecDeque::new() };
        prefetch.request_more();
        prefetch
    }

    /// Requests further objects, as far as the store's concurrency and [`AHEAD`] allow. If no bytes
    /// are requested, the next object may have any size.
    fn request_more(&mut self) {
        let mut bytes_ahead: u64 = self.requested.iter().map(|(size, _)| size).sum();
        while self.requested.len() < self.store.pace.concurrency()
            && let Some((name, size)) = self.queued.pop_front_if(|(_, size)| {
                bytes_ahead == 0 || bytes_ahead.saturating_add(*size) <= AHEAD
            })
        {
            let store = self.store.clone();
            let task = tokio::spawn(async move { store.read(&name).await });
            self.requested.push_back((size, AbortOnDropHandle::new(task)));
            bytes_ahead += size;
        }
    }

    /// Returns the content of the next object.
    pub(crate) async fn next(&mut self) -> Result<Bytes, StoreError> {
        let read = match self.requested.pop_front() {
            Some((_, task)) => task.await.map_err(|error| Cause::Other(error.to_string())),
            None => Err(Cause::Other("all objects were read".to_owned())),
        };
        self.request_more();
        read.map_err(self.store.failed("read", "the next object"))?
    }
}
