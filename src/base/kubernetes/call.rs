//! Sends a request to the API server with a time limit. The error names verb, resource and object.

use std::borrow::Cow;
use std::error::Error;
use std::fmt;
use std::time::Duration;

use kube::client::{AuthError, RustlsTlsError};
use kube::core::{Status, response::StatusCause};
use kube::runtime::watcher;
use tokio::time::timeout;

use crate::base::text::{causes, tail};

/// How long a request may take: longer than a healthy API server needs. The API server itself gives
/// up after 60 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// What a request does, in the terms of an RBAC rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    /// The verb, such as `patch`.
    pub verb: &'static str,
    /// Plural and group of the resource, such as `leases.coordination.k8s.io`.
    pub resource: &'static str,
    /// `None` for a cluster-scoped resource, or for all namespaces.
    pub namespace: Option<String>,
    /// `None` for all objects.
    pub name: Option<String>,
}

/// Why a request failed.
#[derive(Debug)]
pub(crate) struct CallError {
    target: Target,
    cause: CallErrorKind,
}

#[derive(Debug)]
enum CallErrorKind {
    Timeout(Duration),
    UnexpectedAnswer(Cow<'static, str>),
    Client(Box<kube::Error>),
}

impl Target {
    /// Returns the target of a request for an object in a namespace.
    pub(crate) fn in_namespace(
        verb: &'static str,
        resource: &'static str,
        namespace: &str,
        name: &str,
    ) -> Self {
        Self { verb, resource, namespace: Some(namespace.to_owned()), name: Some(name.to_owned()) }
    }

    /// Returns the target of a request for a cluster-scoped object.
    pub(crate) fn of_cluster(verb: &'static str, resource: &'static str, name: &str) -> Self {
        Self { verb, resource, namespace: None, name: Some(name.to_owned()) }
    }

    /// Returns the target of a request for all objects of a resource.
    pub(crate) fn all(verb: &'static str, resource: &'static str) -> Self {
        Self { verb, resource, namespace: None, name: None }
    }

    /// Returns the target of a list of a namespace's objects, or of those of all namespaces.
    pub(crate) fn list(resource: &'static str, namespace: Option<&str>) -> Self {
        Self { namespace: namespace.map(str::to_owned), ..Self::all("list", resource) }
    }

    /// Waits for the response to a request, for a limited time.
    pub(crate) async fn call<T>(
        self,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, CallError> {
        self.call_within(REQUEST_TIMEOUT, request).await
    }

    /// Waits for the response to a request, for this long.
    pub(crate) async fn call_within<T>(
        self,
        limit: Duration,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, CallError> {
        match timeout(limit, request).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(error)) => Err(self.failed(error)),
            Err(_) => Err(CallError { target: self, cause: CallErrorKind::Timeout(limit) }),
        }
    }

    /// Returns the error for a response that makes no sense.
    pub(crate) fn unexpected_answer(self, message: impl Into<Cow<'static, str>>) -> CallError {
        CallError { target: self, cause: CallErrorKind::UnexpectedAnswer(message.into()) }
    }

    /// Returns the error for a request that failed elsewhere, such as in a watch.
    pub(crate) fn failed(self, error: kube::Error) -> CallError {
        CallError { target: self, cause: CallErrorKind::Client(Box::new(error)) }
    }
}

impl CallError {
    /// Returns the API server's own words, if it has answered.
    pub(crate) fn answer(&self) -> Option<&str> {
        self.status().map(|status| status.message.as_str())
    }

    /// Whether the object or the resource doesn't exist.
    pub(crate) fn is_not_found(&self) -> bool {
        self.code() == Some(404)
    }

    /// Whether a permission is missing.
    pub(crate) fn is_forbidden(&self) -> bool {
        self.status().is_some_and(lacks_permission)
    }

    /// Whether the API server will never accept the request: the resource is unknown, the change is
    /// invalid, or a permission is missing.
    pub(crate) fn is_final(&self) -> bool {
        matches!(self.code(), Some(404 | 405 | 422)) || self.is_forbidden()
    }

    /// Whether an in-place resize of a pod is rejected because its node can never carry it out.
    /// Before Kubernetes 1.36, the API server accepts such a resize, and the kubelet reports it.
    pub(crate) fn is_infeasible(&self) -> bool {
        self.causes()
            .any(|cause| ["NodeCapacity", "UnsupportedPlatform"].contains(&cause.reason.as_str()))
    }

    /// Returns the fields that the API server's validation has rejected, such as `spec.ports[2]`.
    pub(crate) fn invalid_fields(&self) -> impl Iterator<Item = &str> {
        self.causes().map(|cause| cause.field.as_str()).filter(|field| !field.is_empty())
    }

    fn causes(&self) -> impl Iterator<Item = &StatusCause> {
        let details = self.status().and_then(|status| status.details.as_ref());
        details.into_iter().flat_map(|details| &details.causes)
    }

    /// Returns the message for a user of the command line. For a missing permission, it advises to
    /// ask for the permission, while `Display` advises to grant it to the pod's service account.
    pub(crate) fn to_person(&self) -> String {
        match self.status() {
            Some(status) if lacks_permission(status) => {
                let target = &self.target;
                let message = &status.message;
                format!(
                    "can't {target}: no permission: ask for the verb {:?} on it ({message})",
                    target.verb
                )
            }
            _ => self.to_string(),
        }
    }

    /// Whether another client was faster: the stored version has changed, or the object already
    /// exists.
    pub(crate) fn is_conflict(&self) -> bool {
        self.code() == Some(409)
    }

    fn code(&self) -> Option<u16> {
        self.status().map(|status| status.code)
    }

    /// Returns the API server's error, or `None` if the API server did not answer.
    fn status(&self) -> Option<&Status> {
        match &self.cause {
            CallErrorKind::Client(error) => match &**error {
                kube::Error::Api(status) => Some(status),
                _ => None,
            },
            CallErrorKind::Timeout(_) | CallErrorKind::UnexpectedAnswer(_) => None,
        }
    }
}

/// Whether RBAC has rejected a request, with the message `User "NAME" cannot …`. The code 403 alone
/// doesn't show that: quotas, for example, cause it too.
fn lacks_permission(status: &Status) -> bool {
    status.code == 403 && status.message.contains("\" cannot ")
}

impl fmt::Display for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { verb, resource, namespace, name } = self;
        write!(formatter, "{verb} {resource}")?;
        if let Some(name) = name {
            write!(formatter, " {name:?}")?;
        }
        if let Some(namespace) = namespace {
            write!(formatter, " in namespace {namespace:?}")?;
        }

        Ok(())
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { target, cause } = self;
        write!(formatter, "can't {target}: ")?;
        match cause {
            CallErrorKind::Timeout(limit) => {
                write!(formatter, "the API server did not answer within {} s", limit.as_secs())
            }
            CallErrorKind::UnexpectedAnswer(message) => formatter.write_str(message),
            CallErrorKind::Client(error) => match &**error {
                kube::Error::Api(status) if lacks_permission(status) => write!(
                    formatter,
                    "no permission: grant the verb {:?} on it to this pod's ServiceAccount ({})",
                    target.verb, status.message
                ),
                kube::Error::Api(status) => {
                    write!(formatter, "the API server answers {} ({})", status.message, status.code)
                }
                error => {
                    let causes = describe(error);
                    write!(formatter, "{causes}{}", super::proxy::advise(&causes))
                }
            },
        }
    }
}

impl Error for CallError {}

/// Returns a client's error with its causes. Leaves out what kube quotes of a credential plugin's
/// output, which has the credentials.
pub(super) fn describe(error: &kube::Error) -> String {
    const PLUGIN: &str = "the kubeconfig's credential plugin";

    match error {
        kube::Error::Auth(AuthError::AuthExecRun { out, .. }) => {
            let said = tail(&String::from_utf8_lossy(&out.stderr));
            let separator = if said.is_empty() { "" } else { ": " };
            format!("{PLUGIN} failed ({}){separator}{said}", out.status)
        }
        kube::Error::Auth(AuthError::AuthExecStart(cause)) => {
            format!("{PLUGIN} can't be started: {cause}: install it, or correct exec.command")
        }
        kube::Error::Auth(AuthError::AuthExecParse(_)) => {
            format!("{PLUGIN} printed no ExecCredential: run it yourself to see its output")
        }
        kube::Error::RustlsTls(RustlsTlsError::InvalidIdentityPem(_)) => {
            "the kubeconfig's client certificate or key is invalid PEM".to_owned()
        }
        error => causes(error),
    }
}

/// Returns the error of a failed watch, with the request that failed.
pub(crate) fn watch_failed(
    error: watcher::Error,
    resource: &'static str,
    namespace: Option<&str>,
) -> CallError {
    let target = |verb| Target { verb, ..Target::list(resource, namespace) };
    match error {
        watcher::Error::InitialListFailed(error) => target("list").failed(error),
        watcher::Error::WatchStartFailed(error) | watcher::Error::WatchFailed(error) => {
            target("watch").failed(error)
        }
        watcher::Error::WatchError(status) => target("watch").failed(kube::Error::Api(status)),
        watcher::Error::NoResourceVersion => {
            target("list").unexpected_answer("the API server's answer has no resource version")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn api_error(code: u16, message: &str) -> kube::Error {
        kube::Error::Api(Status { code, message: message.into(), ..Status::default() }.boxed())
    }

    #[test]
    fn a_missing_permission_names_verb_resource_and_object() {
        let target = Target::of_cluster("patch", "validatingwebhookconfigurations", "etcd-warden");
        let error = target.failed(api_error(403, "User \"x\" cannot patch it")).to_string();
        assert_eq!(
            error,
            "can't patch validatingwebhookconfigurations \"etcd-warden\": no permission: grant the \
             verb \"patch\" on it to this pod's ServiceAccount (User \"x\" cannot patch it)"
        );
    }

    #[test]
    fn a_rule_that_forbids_a_request_is_no_missing_permission() {
        let target = Target::in_namespace("patch", "persistentvolumeclaims", "shop", "main-0");
        let error = target
            .failed(api_error(403, "it is forbidden: its class must support resize"))
            .to_string();
        assert!(error.ends_with(
            "the API server answers it is forbidden: its class must support resize (403)"
        ));
    }

    #[test]
    fn call_error_distinguishes_not_found_and_conflict() {
        let error =
            |code| Target::in_namespace("get", "secrets", "ns", "ca").failed(api_error(code, "no"));
        assert!(error(404).is_not_found());
        assert!(!error(404).is_conflict());
        assert!(error(409).is_conflict());
        assert!(!error(409).is_not_found());
        assert!(
            error(500).to_string().contains("in namespace \"ns\": the API server answers no (500)")
        );
    }

    #[tokio::test(start_paused = true)]
    async fn call_without_answer_times_out() {
        let target = Target::all("list", "etcds.druid.gardener.cloud");
        let error = target.call(std::future::pending::<kube::Result<()>>()).await.unwrap_err();
        assert_eq!(
            error.to_string(),
            "can't list etcds.druid.gardener.cloud: the API server did not answer within 10 s"
        );
    }
}
