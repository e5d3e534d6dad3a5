//! An S3 store in memory. It needs no socket, so a test can advance the clock.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http_body_util::BodyExt as _;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService,
};
use object_store::path::Path as ObjectPath;

use super::{Credentials, Location, Store};

pub(in crate::backup) const CUSTOMER_KEY: &str = "a made-up key of 32 characters !";

/// A status and a body.
pub(in crate::backup) type Reply = (u16, String);
/// Lets a test answer a request itself. With `None`, the mock answers as a working store.
type Rule = dyn FnMut(&HttpRequest) -> Option<Reply> + Send;

#[derive(Clone)]
pub(in crate::backup) struct Mock {
    objects: Arc<Mutex<BTreeMap<String, Bytes>>>,
    rule: Arc<Mutex<Box<Rule>>>,
    pub latency: Duration,
}

impl std::fmt::Debug for Mock {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Mock")
    }
}

pub(in crate::backup) fn error(status: u16, code: &str) -> Reply {
    (status, format!("<Error><Code>{code}</Code><Message>No.</Message></Error>"))
}

pub(super) fn secret(files: &[(&str, &str)]) -> Credentials {
    let files = files.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Credentials::of_files("the Secret", files).unwrap()
}

/// Returns a Secret with made-up keys for S3 and Azure, and with further files.
pub(super) fn credentials_with(files: &[(&str, &str)]) -> Credentials {
    let s3 = [("accessKeyID", "me"), ("secretAccessKey", "made-up")];
    let azure = [("storageAccount", "me"), ("storageKey", "bWFkZS11cA==")];
    secret(&[&s3, &azure, files].concat())
}

/// Returns the object key in a request's path. `None` for a request about the whole bucket.
pub(in crate::backup) fn key(request: &HttpRequest) -> Option<String> {
    let path = ObjectPath::from_url_path(request.uri().path()).unwrap();
    path.as_ref().split_once('/').map(|(_, key)| key.to_owned())
}

impl Mock {
    /// Returns a store with an object for each key. An object's content is its key.
    pub(in crate::backup) fn with_keys(keys: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let objects = keys.into_iter().map(Into::into).map(|key: String| (key.clone(), key.into()));
        Self {
            objects: Arc::new(Mutex::new(objects.collect())),
            rule: Arc::new(Mutex::new(Box::new(|_| None))),
            latency: Duration::from_millis(10),
        }
    }

    pub(in crate::backup) fn set_rule(
        &self,
        rule: impl FnMut(&HttpRequest) -> Option<Reply> + Send + 'static,
    ) {
        *self.rule.lock().unwrap() = Box::new(rule);
    }

    pub(in crate::backup) fn keys(&self) -> Vec<String> {
        self.objects.lock().unwrap().keys().cloned().collect()
    }

    pub(in crate::backup) fn open(&self, url: &str) -> Store {
        let credentials = credentials_with(&[("sseCustomerKey", CUSTOMER_KEY)]);
        let endpoint = Some("http://127.0.0.1:1".to_owned());
        let location = Location { endpoint, ..url.parse().unwrap() };
        Store::open_with(location, &credentials, self.clone()).unwrap()
    }

    fn reply(&self, request: &HttpRequest, content: Bytes) -> (u16, Bytes) {
        let text = |(status, body): Reply| (status, body.into());
        if let Some(reply) = self.rule.lock().unwrap()(request) {
            return text(reply);
        }

        let mut objects = self.objects.lock().unwrap();
        match (request.method().as_str(), key(request).as_deref()) {
            ("GET", None) => text((200, list(&objects, request))),
            ("GET" | "HEAD", Some(key)) => match objects.get(key) {
                Some(content) => (200, content.clone()),
                None => text(error(404, "NoSuchKey")),
            },
            // Every write counts as conditional, so no object is overwritten.
            ("PUT", Some(key)) if objects.contains_key(key) => {
                text(error(412, "PreconditionFailed"))
            }
            ("PUT", Some(key)) => {
                objects.insert(key.to_owned(), content);
                (200, Bytes::new())
            }
            ("DELETE", Some(key)) => {
                objects.remove(key);
                (204, Bytes::new())
            }
            // Such as a bulk deletion.
            _ => text(error(400, "NotImplemented")),
        }
    }
}

fn list(objects: &BTreeMap<String, Bytes>, request: &HttpRequest) -> String {
    let query = url::form_urlencoded::parse(request.uri().query().unwrap().as_bytes());
    let query: BTreeMap<_, _> = query.collect();
    let mut page = String::new();
    for (key, content) in objects.iter().filter(|(key, _)| key.starts_with(&*query["prefix"])) {
        write!(
            page,
            "<Contents><Key>{key}</Key><Size>{}</Size>\
             <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>",
            content.len()
        )
        .unwrap();
    }
    format!("<ListBucketResult>{page}</ListBucketResult>")
}

impl HttpConnector for Mock {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Mock {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        tokio::time::sleep(self.latency).await;
        let content = request.body().clone().collect().await?.to_bytes();
        let (status, body) = self.reply(&request, content);
        let response = hyper::Response::builder()
            .status(status)
            .header("etag", "\"0\"")
            .header("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT")
            .header("content-length", body.len());
        Ok(response.body(body.into()).unwrap())
    }
}
