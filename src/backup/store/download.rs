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
    /// The object's version when the download began.
    e_tag: Option<String>,
    size: u64,
    read: u64,
    pieces: Pieces,
    /// `None` after the last piece.
    opener: Option<Opener>,
}

impl Download {
    /// Returns the next decrypted piece, and the download of the rest.
    async fn decrypt_next(mut self) -> Result<Option<(Bytes, Self)>, StoreError> {
        let Some(opener) = self.opener.take() else { return Ok(None) };
        let plain = match self.next().await? {
            Some(piece) => self.opener.insert(opener).update(&piece),
            None => opener.finish(),
        };
        let plain = plain.map_err(self.store.cipher(&self.name))?;
        Ok(Some((plain.into(), self)))
    }

    async fn next(&mut self) -> Result<Option<Bytes>, StoreError> {
        let mut failures = 0;
        while self.read < self.size {
            let error = match within(SILENCE, self.pieces.try_next()).await {
                Ok(Some(piece)) => {
                    self.read += piece.len() as u64;
                    return Ok(Some(piece));
                }
                Ok(None) => Cause::Other("the download ended early".to_owned()),
                Err(error) => error,
            };

            failures += 1;
            if failures > RESUMES_MAX {
                return Err(self.store.failed("read", &self.name)(error));
            }

            tracing::info!(%error, name = self.name, from = self.read, "resumes the download");
            let range = Some(GetRange::Offset(self.read));
            let options =
                GetOptions { range, if_match: self.e_tag.clone(), ..GetOptions::default() };
            self.pieces = match self.store.get(&self.name, options).await {
                Ok(found) => pieces_of(found),
                Err(cause @ Cause::Answer(_)) => {
                    return Err(self.store.failed("read", &self.name)(cause));
                }
                Err(cause) => stream::iter([Err(generic(cause))]).boxed(),
            };
        }

        Ok(None)
    }
}

fn generic(cause: impl std::error::Error + Send + Sync + 'static) -> object_store::Error {
    object_store::Error::Generic { store: "store", source: cause.into() }
}

fn pieces_of(found: GetResult) -> Pieces {
    // The client reads a file in pieces of 8 KiB, each in another thread.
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
        let length = (&file).take(PIECE_BYTES).read_to_end(&mut piece).map_err(generic)?;
        Ok((length > 0).then(|| (piece.into(), file)))
    });
    reading.await.map_err(generic)?
}

impl Store {
    async fn get(&self, name: &str, options: GetOptions) -> Result<GetResult, Cause> {
        let path = self.prefix.find(name);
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
            read: 0,
            pieces: pieces_of(found),
            opener: Some(Opener::new(self.keys.as_ref(), name)),
        };
        Ok((download.size, stream::try_unfold(download, Download::decrypt_next).boxed()))
    }
}

/// Reads objects in a given order, several at a time: each object takes a round trip, and a day has
/// thousands of objects.
pub(crate) struct Prefetch {
    store: Store,
    /// Names and sizes of the objects that aren't requested yet.
    later: VecDeque<(String, u64)>,
    requested: VecDeque<(u64, AbortOnDropHandle<Result<Bytes, StoreError>>)>,
}

impl Prefetch {
    /// Starts to read objects with these names and sizes.
    pub(crate) fn start(store: &Store, objects: impl IntoIterator<Item = (String, u64)>) -> Self {
        let later = objects.into_iter().collect();
        let mut prefetch = Self { store: store.clone(), later, requested: VecDeque::new() };
        prefetch.request();
        prefetch
    }

    fn request(&mut self) {
        let mut used: u64 = self.requested.iter().map(|(size, _)| size).sum();
        while self.requested.len() < self.store.pace.concurrency()
            && let Some((name, size)) = self
                .later
                .pop_front_if(|(_, size)| used == 0 || used.saturating_add(*size) <= AHEAD)
        {
            let store = self.store.clone();
            let task = tokio::spawn(async move { store.read(&name).await });
            self.requested.push_back((size, AbortOnDropHandle::new(task)));
            used += size;
        }
    }

    /// Returns the content of the next object.
    pub(crate) async fn next(&mut self) -> Result<Bytes, StoreError> {
        let read = match self.requested.pop_front() {
            Some((_, task)) => task.await.map_err(|error| Cause::Other(error.to_string())),
            None => Err(Cause::Other("all objects were read".to_owned())),
        };
        self.request();
        read.map_err(self.store.failed("read", "the next object"))?
    }
}
