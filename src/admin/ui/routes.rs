//! Authorizes and routes the requests of the web page that `etcd-warden ui` serves on loopback.
//! Every path begins with a secret token. No route writes anything.

use std::sync::Arc;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use serde_json::{Value, json};

use super::recoverable::{Commands, Window};
use super::{PageError, Sources};
use crate::admin::overview::{Ages, Summary};
use crate::admin::remote::RemoteEtcd;

const SCRIPT_TYPE: &str = "text/javascript; charset=utf-8";
const STYLE_TYPE: &str = "text/css; charset=utf-8";
/// The path, content type and content of each file.
const STATIC_FILES: [(&str, &str, &str); 9] = [
    ("", "text/html; charset=utf-8", include_str!("page/index.html")),
    ("report.css", STYLE_TYPE, crate::admin::audit::report::STYLE),
    ("ui.css", STYLE_TYPE, include_str!("page/ui.css")),
    ("main.js", SCRIPT_TYPE, include_str!("page/main.js")),
    ("dom.js", SCRIPT_TYPE, include_str!("page/dom.js")),
    ("views.js", SCRIPT_TYPE, include_str!("page/views.js")),
    ("list.js", SCRIPT_TYPE, crate::admin::audit::report::LIST_SCRIPT),
    ("rejected.js", SCRIPT_TYPE, include_str!("page/rejected.js")),
    ("backups.js", SCRIPT_TYPE, include_str!("page/backups.js")),
];

const SECURITY_HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src \
         data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
         require-trusted-types-for 'script'; trusted-types entry",
    ),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

pub(super) fn router(sources: Sources) -> Router {
    Router::new().fallback(handle).with_state(Arc::new(sources))
}

async fn handle(State(sources): State<Arc<Sources>>, request: Request) -> Response {
    let (head, _) = request.into_parts();
    let host =
        head.headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let mut response = match admit(&head.method, host, head.uri.path(), &sources.token) {
        Err(rejection) => rejection.into_response(),
        Ok(path) => respond(&sources, path).await,
    };

    for (name, value) in SECURITY_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn respond(sources: &Sources, path: &str) -> Response {
    if let Some((_, content_type, content)) = STATIC_FILES.iter().find(|(name, ..)| *name == path) {
        return ([(header::CONTENT_TYPE, *content_type)], *content).into_response();
    }

    match Box::pin(sources.answer(path)).await {
        Ok(Some(json)) => {
            ([(header::CONTENT_TYPE, "application/json")], json.to_string()).into_response()
        }
        Ok(None) => (StatusCode::NOT_FOUND, "there is no such page").into_response(),
        Err(error) => (StatusCode::BAD_GATEWAY, error.to_string()).into_response(),
    }
}

/// Checks host, token and method of a request. Returns the path after the token.
fn admit<'p>(
    method: &Method,
    host: &str,
    path: &'p str,
    token: &str,
) -> Result<&'p str, (StatusCode, &'static str)> {
    // Accept only loopback names, since another site can let its own name resolve to this address
    // (DNS rebinding). Ignore the port, which differs behind a tunnel.
    let name = host
        .rsplit_once(':')
        .filter(|(_, port)| port.parse::<u16>().is_ok())
        .map_or(host, |(name, _)| name);
    if !["127.0.0.1", "localhost", "[::1]"].contains(&name) {
        return Err((
            StatusCode::MISDIRECTED_REQUEST,
            "open this page at 127.0.0.1 or localhost\n",
        ));
    }

    let parts = path.strip_prefix('/').and_then(|path| path.split_once('/'));
    match parts
        .filter(|(given, _)| verify_slices_are_equal(given.as_bytes(), token.as_bytes()).is_ok())
    {
        None => Err((
            StatusCode::FORBIDDEN,
            "open the whole URL that etcd-warden ui has printed, with its last slash; each start \
             has a new one\n",
        )),
        Some(_) if method != Method::GET => {
            Err((StatusCode::METHOD_NOT_ALLOWED, "this page only reads\n"))
        }
        Some((_, rest)) => Ok(rest),
    }
}

impl Sources {
    /// Returns the JSON for a path of the API. Returns `None` for an unknown path, and if the
    /// command was started without the cluster, store or audit log that the path needs.
    async fn answer(&self, path: &str) -> Result<Option<Value>, PageError> {
        let segments: Vec<&str> = path.split('/').collect();
        Ok(Some(match (segments.as_slice(), &self.cluster, &self.store, &self.rejected) {
            (["api", "sources"], ..) => {
                json!({
                    "etcds": self.cluster.is_some(),
                    "store": self.store.is_some(),
                    "rejected": self.rejected.is_some()
                })
            }
            (["api", "rejected"], .., Some(rejected)) => rejected.to_json(),
            (["api", "rejected", "after", count], .., Some(rejected))
                if let Ok(count) = count.parse() =>
            {
                rejected.entries_after(count)
            }
            (["api", "etcds"], Some((_, fleet)), ..) => fleet.to_json().await?,
            (["api", "store", until, length], _, Some((store, arguments)), _) => {
                let Some(window) = Window::parse(until, length) else { return Ok(None) };
                self.backups
                    .describe(store, window, Commands { store: arguments, is_etcd: false })
                    .await?
            }
            (["api", "etcds", namespace, name, rest @ ..], Some((connected, _)), ..)
                if is_object_name(namespace) && is_object_name(name) =>
            {
                let remote = RemoteEtcd {
                    cluster: connected.cluster.clone(),
                    namespace: (*namespace).to_owned(),
                    name: (*name).to_owned(),
                };
                match rest {
                    [] => describe_etcd(&remote.summary().await?),
                    ["store", until, length] if let Some(window) = Window::parse(until, length) => {
                        self.describe_backups(&remote, window).await?
                    }
                    _ => return Ok(None),
                }
            }
            _ => return Ok(None),
        }))
    }

    async fn describe_backups(
        &self,
        remote: &RemoteEtcd,
        window: Window,
    ) -> Result<Value, PageError> {
        let etcd = remote.etcd().await?;
        if etcd.spec.backup.store.is_none() {
            return Ok(json!({"none": "This Etcd has no backups. Set spec.backup.store."}));
        }
        let Some(store) = remote.store(&etcd).await? else {
            return Ok(json!({
                "none": "Its backups are in a directory of the nodes. Run etcd-warden ui \
                         --store there."
            }));
        };

        let arguments = [
            &[remote.name.clone(), "-n".to_owned(), remote.namespace.clone()],
            self.cluster_flags.as_slice(),
        ]
        .concat();
        self.backups.describe(&store, window, Commands { store: &arguments, is_etcd: true }).await
    }
}

/// Whether a text can go into a path of the API server without escaping.
fn is_object_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte))
}

/// Returns a summary, with the lines that `status` prints for it.
fn describe_etcd(summary: &Summary) -> Value {
    let lines: Vec<String> = summary.lines(Ages::Without).into_iter().map(|it| it.text).collect();
    let mut all = json!(summary);
    if let Some(fields) = all.as_object_mut() {
        fields.insert("isOutage".to_owned(), summary.outage.is_some().into());
        fields.insert("trouble".to_owned(), summary.trouble().into());
        fields.insert("lines".to_owned(), lines.into());
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_local_reader_with_the_token_is_admitted() {
        let status = |method: &Method, host, path| {
            admit(method, host, path, "t0ken").map_err(|(status, _)| status.as_u16())
        };
        for host in ["127.0.0.1:8080", "localhost", "[::1]:1"] {
            assert_eq!(status(&Method::GET, host, "/t0ken/api/etcds"), Ok("api/etcds"));
        }
        for host in ["", "evil.example:80", "localhost.evil.example", "127.0.0.1:80@evil.example"] {
            assert_eq!(status(&Method::GET, host, "/t0ken/"), Err(421));
        }
        for path in ["/", "//", "/t0ke/", "/t0ken", "/main.js", "/api/t0ken/"] {
            assert_eq!(status(&Method::GET, "localhost", path), Err(403));
        }

        assert_eq!(status(&Method::POST, "localhost", "/t0ken/"), Err(405));
    }
}
