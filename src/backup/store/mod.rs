//! An object store with backups: S3 and compatible stores, Azure, Google Cloud Storage, or a
//! directory.
//!
//! In this module, "the client" is that of the crate `object_store`. A request passes three layers:
//! `pace` retries it while the store throttles, the client signs it, and `http` sends it and
//! reduces an error response to an `Answer`.

mod answer;
#[cfg(test)]
mod behaviour;
mod delete;
mod download;
mod error;
mod http;
mod list;
#[cfg(test)]
pub(super) mod mock;
mod pace;
mod prefix;
mod providers;
mod trust;
mod upload;

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use object_store::aws::AmazonS3ConfigKey;
use object_store::client::{HttpConnector, ReqwestConnector};
use object_store::list::PaginatedListStore;
use object_store::local::LocalFileSystem;
use object_store::{ObjectStore, RetryConfig};

pub(crate) use self::delete::Remaining;
pub(crate) use self::download::{AHEAD, Prefetch};
use self::error::Cause;
pub(crate) use self::error::StoreError;
use self::http::AnswerConnector;
use self::pace::{PATIENCE, Pace};
use self::prefix::Prefix;
use self::providers::{azure, google, s3};
use self::trust::Connector;
pub(crate) use self::upload::Upload;
use super::cipher::{CipherError, Keys, ParseKeyError};
use super::object::Object;
use crate::base::text::file::FileText;
use crate::base::text::sha256;

/// How long a store may be silent. No request has a total timeout, since a large snapshot can take
/// hours.
const SILENCE: Duration = Duration::from_secs(30);

/// Types of object stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Provider {
    /// Amazon S3, and everything with the same protocol.
    S3,
    Azure,
    Google,
    Directory,
}

/// Where the backups of an etcd are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Location {
    pub provider: Provider,
    /// Bucket or container, or the path of the directory.
    pub container: String,
    /// Path within the container, without a slash at either end.
    pub prefix: String,
    /// URL of the store. `None` means the provider's usual URL.
    pub endpoint: Option<String>,
}

/// Text that isn't the URL of a store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "write the URL of a bucket, such as s3://bucket/path, azure://container/path or \
     gs://bucket/path, or a directory"
)]
pub(crate) struct LocationError;

impl FromStr for Location {
    type Err = LocationError;

    fn from_str(text: &str) -> Result<Self, LocationError> {
        let Some((scheme, rest)) = text.split_once("://") else {
            return if text.is_empty() { Err(LocationError) } else { Ok(Self::directory(text)) };
        };

        let provider = match scheme {
            "s3" => Provider::S3,
            "azure" | "az" | "abs" => Provider::Azure,
            "gs" | "gcs" => Provider::Google,
            "file" if rest.len() > 1 && rest.starts_with('/') => return Ok(Self::directory(rest)),
            _ => return Err(LocationError),
        };

        let (container, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        // Credentials in the URL are rejected. In `user:pass/word@bucket`, the `@` is in the
        // prefix.
        let has_password = container.contains(':') && prefix.contains('@');

        // In a host, a backslash would end the name. A store's URL takes no parameters.
        if container.is_empty()
            || container.contains(['\\', '#', '@', ' '])
            || rest.contains('?')
            || has_password
        {
            return Err(LocationError);
        }

        Ok(Self {
            provider,
            container: container.to_owned(),
            prefix: prefix.trim_matches('/').to_owned(),
            endpoint: None,
        })
    }
}

impl Location {
    fn directory(path: &str) -> Self {
        Self {
            provider: Provider::Directory,
            container: path.to_owned(),
            prefix: String::new(),
            endpoint: None,
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match self.provider {
            Provider::S3 => "s3://",
            Provider::Azure => "azure://",
            Provider::Google => "gs://",
            Provider::Directory => "",
        };

        write!(formatter, "{scheme}{}", self.container)?;
        if !self.prefix.is_empty() {
            write!(formatter, "/{}", self.prefix)?;
        }
        Ok(())
    }
}

/// The credentials for a store: the files of a Secret, by name. Without files, the store's own
/// client finds credentials in the environment variables, or uses the identity of the machine.
#[derive(Clone, Default)]
pub(crate) struct Credentials {
    files: BTreeMap<String, String>,
    /// The directory of the files. `None` if the files come from the API server.
    directory: Option<PathBuf>,
    /// The keys that encrypt the backup's content. The store never sees them.
    pub encryption_keys: Option<Keys>,
}

/// Name of the file with the key for the backup's content.
const ENCRYPTION_KEY: &str = "encryptionKey";

impl fmt::Debug for Credentials {
    // Keys must not be logged.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_set().entries(self.files.keys()).finish()
    }
}

impl Credentials {
    /// Reads the files of a mounted Secret with the keys that etcd-backup-restore uses. The Secret
    /// may also have one JSON file with these keys.
    pub(crate) fn read(directory: &Path) -> Result<Self, StoreError> {
        let mut files = Vec::new();
        for entry in fs::read_dir(directory).map_err(|error| unreadable(directory, &error))? {
            let path = entry.map_err(|error| unreadable(directory, &error))?.path();
            let Some(name) = path.file_name().and_then(|name| name.to_str()) else { continue };

            // Kubernetes mounts a Secret with links, whose targets are in hidden directories.
            if !name.starts_with('.') && path.is_file() {
                let text =
                    FileText::read(&path).and_then(|text| text.without_inner_marks().exact());
                files.push((name.to_owned(), text.map_err(|error| unreadable(&path, &error))?));
            }
        }

        let credentials = Self::of_files(&directory.display().to_string(), files)?;
        Ok(Self { directory: Some(directory.to_owned()), ..credentials })
    }

    /// Builds credentials from files that are read already. `origin` is the name of the files'
    /// directory or Secret.
    pub(crate) fn of_files(
        origin: &str,
        files: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, StoreError> {
        let mut found = BTreeMap::new();
        for (name, text) in files {
            // A JSON file holds several credentials. Only a Google service account stays whole.
            if Path::new(&name).extension().is_some_and(|extension| extension == "json")
                && name != SERVICE_ACCOUNT
            {
                let fields: BTreeMap<String, serde_json::Value> = serde_json::from_str(&text)
                    .map_err(|error| {
                        StoreError::Credentials(format!("can't read {name} of {origin}: {error}"))
                    })?;
                for (key, value) in fields {
                    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                    found.insert(key, text);
                }
            } else {
                // Files that people write end with a line break.
                found.insert(name, text.trim_end_matches(['\r', '\n']).to_owned());
            }
        }

        let encryption_keys = found.remove(ENCRYPTION_KEY).map(|keys| keys.parse()).transpose();
        let encryption_keys = encryption_keys.map_err(|error: ParseKeyError| {
            StoreError::Credentials(format!("{ENCRYPTION_KEY} of {origin}: {error}"))
        })?;
        if found.is_empty() && encryption_keys.is_none() {
            return Err(StoreError::Credentials(format!(
                "{origin} has no credentials: does the Secret exist?"
            )));
        }

        Ok(Self { files: found, directory: None, encryption_keys })
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.files.get(key).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns the secret keys that the store also knows, and so could repeat in an error.
    fn secret_keys(&self) -> Vec<String> {
        let names = ["secretAccessKey", "sseCustomerKey", "storageKey"];
        names.iter().filter_map(|name| self.get(name)).map(str::to_owned).collect()
    }

    fn is_true(&self, key: &str) -> bool {
        self.get(key).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    fn required(&self, key: &'static str) -> Result<&str, StoreError> {
        self.get(key)
            .ok_or_else(|| StoreError::Credentials(format!("the credentials have no {key}")))
    }
}

fn unreadable(path: &Path, error: &std::io::Error) -> StoreError {
    StoreError::Credentials(format!("can't read {}: {error}", path.display()))
}

/// A mounted Secret with credentials, and the hash of the Secret's content when the credentials
/// were read.
#[derive(Clone, Debug)]
pub(crate) struct Mounted {
    /// Directories, and single files.
    paths: Vec<PathBuf>,
    hash: Option<String>,
}

impl Mounted {
    /// Remembers what is in directories and files.
    pub(crate) fn of_paths(paths: Vec<PathBuf>) -> Self {
        Self { hash: hash(&paths), paths }
    }

    /// Whether the content has changed since the credentials were read. Unreadable files count as
    /// unchanged.
    pub(crate) fn has_changed(&self) -> bool {
        hash(&self.paths).is_some_and(|hash| Some(hash) != self.hash)
    }
}

/// Returns the hash of all files at these paths, or `None` if a file can't be read.
fn hash(paths: &[PathBuf]) -> Option<String> {
    let mut files = BTreeMap::new();
    for entry in paths.iter().flat_map(|path| walkdir::WalkDir::new(path).max_depth(1)) {
        let path = entry.ok()?.into_path();
        if path.is_file() {
            files.insert(path.clone(), sha256(&fs::read(path).ok()?));
        }
    }
    Some(sha256(format!("{files:?}").as_bytes()))
}

/// Key of a Google service account in a Secret.
const SERVICE_ACCOUNT: &str = "serviceaccount.json";

/// A store with the backups of an etcd.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    objects: Arc<dyn ObjectStore>,
    /// `None` for a directory.
    pages: Option<Pages>,
    location: Location,
    prefix: Arc<Prefix>,
    encryption_keys: Option<Keys>,
    pace: Arc<Pace>,
    /// For how long a listing or a download is repeated while the store throttles or fails.
    patience: Duration,
    /// Whether the store has answered that it has no conditional writes.
    rejects_conditions: Arc<AtomicBool>,
}

/// Lists a store page by page.
#[derive(Clone)]
struct Pages {
    client: Arc<dyn PaginatedListStore>,
    /// Whether a listing can begin after a name. S3 Express rejects that.
    takes_offset: bool,
}

impl fmt::Debug for Pages {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Pages")
    }
}

/// Returns a cloud's client twice: as `Store::objects`, and as `Store::pages`.
fn with_pages(
    client: impl ObjectStore + PaginatedListStore,
) -> (Arc<dyn ObjectStore>, Option<Pages>) {
    let client = Arc::new(client);
    (client.clone(), Some(Pages { client, takes_offset: true }))
}

/// An object in a store, with its size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Listed {
    pub object: Object,
    /// The object's size in bytes.
    pub size: u64,
}

impl Store {
    /// Opens a store. The first request shows whether the store exists.
    pub(crate) fn open(location: Location, credentials: &Credentials) -> Result<Self, StoreError> {
        let with_trusted_ca = match location.provider {
            Provider::S3 | Provider::Azure => {
                Connector::from_credentials(credentials, reqwest::Client::builder)?
            }
            Provider::Google | Provider::Directory => None,
        };
        match with_trusted_ca {
            Some(connector) => Self::open_with(location, credentials, connector),
            None => Self::open_with(location, credentials, ReqwestConnector::default()),
        }
    }

    /// Opens a store, with HTTP clients from `connector`.
    fn open_with(
        location: Location,
        credentials: &Credentials,
        connector: impl HttpConnector,
    ) -> Result<Self, StoreError> {
        let setup = |cause| StoreError::Setup { location: location.to_string(), cause };
        let endpoint = location.endpoint.as_deref();
        let retry = RetryConfig { max_retries: 5, ..RetryConfig::default() };
        let container = location.container.as_str();
        let pace = Arc::new(Pace::new());
        let connector = AnswerConnector {
            inner: Arc::new(connector),
            pace: Arc::clone(&pace),
            secret_keys: credentials.secret_keys(),
        };

        let (objects, pages) = match location.provider {
            Provider::S3 => {
                let builder = s3(credentials, container, endpoint)?.with_bucket_name(container);
                let builder = builder.with_retry(retry).with_http_connector(connector);
                let express = builder.get_config_value(&AmazonS3ConfigKey::S3Express);
                let takes_offset = express.is_none_or(|value| value == "false");
                let (objects, pages) = with_pages(builder.build().map_err(setup)?);
                (objects, pages.map(|pages| Pages { takes_offset, ..pages }))
            }
            Provider::Azure => {
                let builder = azure(credentials, endpoint)?.with_container_name(container);
                let builder = builder.with_retry(retry).with_http_connector(connector);
                with_pages(builder.build().map_err(setup)?)
            }
            Provider::Google => {
                let builder = google(credentials, endpoint)?.with_bucket_name(container);
                let builder = builder.with_retry(retry).with_http_connector(connector);
                with_pages(builder.build().map_err(setup)?)
            }
            Provider::Directory => {
                let path = PathBuf::from(container);
                if !path.is_dir() {
                    return Err(StoreError::Gone(container.to_owned()));
                }
                let files = LocalFileSystem::new_with_prefix(path).map_err(setup)?;
                (Arc::new(files.with_fsync(true)) as Arc<dyn ObjectStore>, None)
            }
        };

        Ok(Self {
            objects,
            pages,
            prefix: Arc::new(Prefix::new(&location.prefix)),
            location,
            encryption_keys: credentials.encryption_keys.clone(),
            pace,
            patience: PATIENCE,
            rejects_conditions: Arc::default(),
        })
    }

    /// Makes listings and downloads fail within seconds if the store throttles or fails, instead of
    /// minutes. For a caller that reports the error, and tries again by itself.
    pub(crate) fn impatient(self) -> Self {
        Self { patience: Duration::ZERO, ..self }
    }

    pub(crate) fn location(&self) -> &Location {
        &self.location
    }

    /// Fails if the store is a directory that is gone. The client would create the directory again,
    /// for example in the place of a volume that isn't mounted any more.
    fn must_exist(&self) -> Result<(), StoreError> {
        let Location { provider, container, .. } = &self.location;
        let is_gone = *provider == Provider::Directory && !Path::new(container).is_dir();
        if is_gone { Err(StoreError::Gone(container.clone())) } else { Ok(()) }
    }

    /// Returns a function for `map_err` that adds the failed request to a cause, such as `read` and
    /// the object's name.
    fn failed(&self, verb: &str, object: &str) -> impl FnOnce(Cause) -> StoreError {
        move |cause| {
            let action = format!("{verb} {object}");
            StoreError::Request { location: self.location.to_string(), action, cause }
        }
    }

    /// Returns a function for `map_err` that adds the object's name to a cipher's error.
    fn cipher_failed(&self, name: &str) -> impl FnOnce(CipherError) -> StoreError {
        move |cause| StoreError::Cipher {
            location: self.location.to_string(),
            name: name.to_owned(),
            cause,
        }
    }
}

/// Waits for a request for at most `time`.
async fn within<T>(
    time: Duration,
    request: impl Future<Output = object_store::Result<T>>,
) -> Result<T, Cause> {
    let done = tokio::time::timeout(time, request).await;
    Ok(done.map_err(|_| Cause::Silence(time))??)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::TryStreamExt as _;

    use super::upload::CHUNK;
    use super::*;
    use crate::backup::note::TIMELINES;
    use crate::base::text::testing::saved_by_powershell;

    #[test]
    fn credentials_that_powershell_saved_are_read() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name| directory.path().join(name);
        let json = saved_by_powershell("{\n\"region\": \"north\"\n}\n");
        for (id, json) in saved_by_powershell("me\n").into_iter().zip(json) {
            fs::write(file("accessKeyID"), id).unwrap();
            fs::write(file("more.json"), json).unwrap();
            let credentials = Credentials::read(directory.path()).unwrap();
            assert_eq!(credentials.get("accessKeyID"), Some("me"));
            assert_eq!(credentials.get("region"), Some("north"));
        }

        fs::write(file("secretAccessKey"), b"s\xe9cret").unwrap();
        let error = Credentials::read(directory.path()).unwrap_err().to_string();
        assert!(error.contains("secretAccessKey: the text isn't UTF-8"), "{error}");
    }

    #[test]
    fn changed_secret_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("accessKeyID");
        fs::write(&file, "me").unwrap();
        let mounted = Mounted::of_paths(vec![directory.path().to_owned()]);
        assert!(!mounted.has_changed());

        fs::write(&file, "you").unwrap();
        assert!(mounted.has_changed());
        fs::remove_dir_all(directory.path()).unwrap();
        assert!(!mounted.has_changed(), "a Secret that is gone says nothing");
    }

    #[test]
    fn locations_are_written_as_urls() {
        let location = |provider, container: &str, prefix: &str| Location {
            provider,
            container: container.to_owned(),
            prefix: prefix.to_owned(),
            endpoint: None,
        };

        for (text, expected, shown) in [
            ("s3://b/etcd/main/", location(Provider::S3, "b", "etcd/main"), "s3://b/etcd/main"),
            ("gs://b", location(Provider::Google, "b", ""), "gs://b"),
            ("azure://c/x", location(Provider::Azure, "c", "x"), "azure://c/x"),
            ("file:///var/b", location(Provider::Directory, "/var/b", ""), "/var/b"),
            ("backups", location(Provider::Directory, "backups", ""), "backups"),
        ] {
            let parsed: Location = text.parse().unwrap();
            assert_eq!((&parsed, parsed.to_string().as_str()), (&expected, shown));
        }

        for text in [
            "",
            "s3://",
            "s3:///x",
            "https://b/x",
            "swift://b",
            "file://",
            "s3://b?x=y",
            "s3://user@b/x",
            "s3://user:pass/word@b/x",
            "s3://b/x?region=y",
        ] {
            assert_eq!(text.parse::<Location>(), Err(LocationError), "{text}");
        }
    }

    #[test]
    fn credentials_are_the_files_of_a_secret() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        write("accessKeyID", "me\n");
        write("credentials.json", r#"{"secretAccessKey": "hidden", "s3ForcePathStyle": true}"#);
        write(SERVICE_ACCOUNT, "{}");
        fs::create_dir(directory.path().join("..data")).unwrap();

        let credentials = Credentials::read(directory.path()).unwrap();
        assert_eq!(credentials.get("accessKeyID"), Some("me"));
        assert_eq!(credentials.get("secretAccessKey"), Some("hidden"));
        assert!(credentials.is_true("s3ForcePathStyle"));
        assert_eq!(credentials.get(SERVICE_ACCOUNT), Some("{}"));
        assert!(!format!("{credentials:?}").contains("hidden"));

        write("credentials.json", "{");
        let error = Credentials::read(directory.path()).unwrap_err().to_string();
        assert!(error.contains("credentials.json"), "{error}");
    }

    #[test]
    fn missing_credential_is_named() {
        let credentials = mock::secret(&[("accessKeyID", "me")]);
        for (url, key) in [("s3://b", "secretAccessKey"), ("azure://c", "storageAccount")] {
            let error = Store::open(url.parse().unwrap(), &credentials).unwrap_err().to_string();
            assert!(error.contains(key), "{error}");
        }

        let error =
            Store::open("/does/not/exist".parse().unwrap(), &Credentials::default()).unwrap_err();
        assert!(error.to_string().contains("/does/not/exist"), "{error}");
    }

    #[tokio::test]
    async fn objects_are_created_once_and_listed() {
        let directory = tempfile::tempdir().unwrap();
        let mut location: Location = directory.path().to_str().unwrap().parse().unwrap();
        location.prefix = "etcd/main".to_owned();
        let store = Store::open(location.clone(), &Credentials::default()).unwrap();
        assert_eq!(store.list_after(TIMELINES, "").await.unwrap(), []);

        let name = "warden/7/log/0000000000000001-0000000000000009-1766224020500.gz";
        store.create(name, Bytes::from_static(b"first")).await.unwrap();
        store.create(name, Bytes::from_static(b"other")).await.unwrap();
        assert_eq!(store.read(name).await.unwrap(), "first");

        store.create("v2/Full-00000000-00000001-1", Bytes::new()).await.unwrap();
        // The objects of a cluster whose prefix begins in the same way.
        let other = Location { prefix: "etcd/main-2".to_owned(), ..location };
        let other = Store::open(other, &Credentials::default()).unwrap();
        other.create(name, Bytes::new()).await.unwrap();

        let listed = store.list_after(TIMELINES, "").await.unwrap();
        assert_eq!(listed, [Listed { object: Object::parse(name).unwrap(), size: 5 }]);
        for (after, found) in
            [("warden/7/log/", 1), ("warden/7/log/0000000000000000", 1), ("warden/7/log/1", 0)]
        {
            let listed = store.list_after("warden/7/log", after).await.unwrap();
            assert_eq!(listed.len(), found, "{after}");
        }

        store.delete(vec![name.to_owned(), name.to_owned()]).await.unwrap();
        assert_eq!(store.list_after(TIMELINES, "").await.unwrap(), []);
        assert_eq!(other.list_after(TIMELINES, "").await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn upload_exists_only_when_it_is_complete() {
        let directory = tempfile::tempdir().unwrap();
        let location = directory.path().to_str().unwrap().parse().unwrap();
        let store = Store::open(location, &Credentials::default()).unwrap();
        let mut upload = store.upload("v2/a").unwrap();
        upload.write(&vec![1; CHUNK + 9]).await.unwrap();

        assert!(store.read("v2/a").await.is_err());
        upload.abort().await;
        assert!(store.read("v2/a").await.is_err());

        let mut upload = store.upload("v2/a").unwrap();
        for _ in 0..5 {
            upload.write(&vec![1; CHUNK / 2 + 9]).await.unwrap();
        }

        upload.finish_if_new().await.unwrap();
        let (size, pieces) = store.stream("v2/a").await.unwrap();
        let pieces: Vec<Bytes> = pieces.try_collect().await.unwrap();
        let expected = 5 * (CHUNK / 2 + 9);
        assert_eq!(size, expected as u64);
        assert_eq!(pieces.concat().len(), expected);
    }
}
