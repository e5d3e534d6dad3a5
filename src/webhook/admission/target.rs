//! The operation and the resource of a request, and the explanation for a request that the server
//! doesn't validate.

use super::review::{Request, shown};
use crate::base::text::phrase::{InputFinding, Phrase, phrase, plain, quote};
use crate::base::text::quoted;
use crate::etcd::json::audit::content::IDENTIFIER;
use crate::etcd::{self, Field, GROUP, VERSION};

/// Operation and resource of a request, each from a closed set of values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RequestTarget {
    /// `CREATE`, `UPDATE`, `DELETE`, or `other`.
    pub(super) operation: &'static str,
    /// `etcds`, `etcds/status`, `etcds/scale`, or `other`.
    pub(super) resource: &'static str,
}

impl RequestTarget {
    /// Returns the operation and the resource of a request.
    pub(super) fn from_request(request: &Request<'_>) -> Self {
        Self { operation: operation(request), resource: resource(request) }
    }
}

fn operation(request: &Request<'_>) -> &'static str {
    match request.operation.text() {
        Some("CREATE") => "CREATE",
        Some("UPDATE") => "UPDATE",
        Some("DELETE") => "DELETE",
        _ => "other",
    }
}

fn is_about_etcds(request: &Request<'_>) -> bool {
    let Some(resource) = request.resource.get() else { return false };
    resource.group.text() == Some(GROUP)
        && resource.version.text() == Some(VERSION)
        && resource.resource.text() == Some(etcd::RESOURCE)
}

fn resource(request: &Request<'_>) -> &'static str {
    if !is_about_etcds(request) {
        return "other";
    }
    match request.subresource.text().unwrap_or_default() {
        // A value of the wrong type has no text either, but doesn't count as absent.
        "" if !request.subresource.is_wrong() => "etcds",
        "status" => "etcds/status",
        "scale" => "etcds/scale",
        _ => "other",
    }
}

/// Explains a request whose operation or resource the server doesn't validate. If an API server has
/// sent it, the fix is to correct the webhook configuration. If a person has written the review,
/// the fix says what to write instead.
pub(super) fn explain_unknown_target(request: &Request<'_>, target: RequestTarget) -> InputFinding {
    if let Some(problem) = describe_missing_resource(request) {
        return InputFinding::new(problem, suggest_resource());
    }
    // `CONNECT` is no typo: Kubernetes has that operation, but this server doesn't validate it.
    let is_mistyped = target.operation == "other" && request.operation.text() != Some("CONNECT");
    if is_mistyped {
        return explain_operation(request);
    }

    // An API server always sends `requestResource`, which a person hardly ever writes.
    let is_from_api_server = request.original_resource.is_set();
    let fix = match target.resource {
        _ if is_from_api_server => "correct the rules of the webhook configuration".into(),
        "other" if is_about_etcds(request) => {
            "write \"subResource\": \"status\" or \"scale\", or remove it".into()
        }
        "other" => suggest_resource(),
        // The resource is known, so the operation doesn't fit it. `UPDATE` fits all three.
        _ => "write \"operation\": \"UPDATE\"".into(),
    };
    InputFinding::new(plain(describe_target(request, target)), fix)
}

fn suggest_resource() -> Phrase {
    let resource = etcd::RESOURCE;
    plain(format!(
        r#"for an Etcd, write "resource": {{"group": "{GROUP}", "version": "{VERSION}", "resource": "{resource}"}}, and the same group and version in request.kind and in each apiVersion"#
    ))
}

/// Says why a request has no `resource.resource`. Returns `None` if it has one.
fn describe_missing_resource(request: &Request<'_>) -> Option<Phrase> {
    let field = match &request.resource {
        Field::Set(resource) if resource.resource.is_set() => return None,
        Field::Wrong(wrong) => {
            return Some(phrase!("request.resource is {}, not an object", wrong.found));
        }
        Field::Set(_) => "request.resource.resource",
        Field::Absent => "request.resource",
    };
    // For an Etcd, `complete` has filled in an absent field. So either the request is about another
    // kind, or the field has the wrong type.
    let Some(kind) = request.named_kind().filter(|kind| *kind != etcd::KIND) else {
        return Some(phrase!("{} is no string", field));
    };
    Some(phrase!(
        "{} is missing, and the kind is {}, not \"{}\"",
        field,
        quote(&IDENTIFIER.show(kind)),
        etcd::KIND
    ))
}

fn explain_operation(request: &Request<'_>) -> InputFinding {
    let found = shown(&request.operation);
    let in_upper_case = request.operation.text().unwrap_or_default().to_ascii_uppercase();
    let meant = match in_upper_case.as_str() {
        known @ ("CREATE" | "UPDATE" | "DELETE") => known,
        _ if request.old_object.is_absent() => "CREATE",
        _ if request.object.is_absent() => "DELETE",
        _ => "UPDATE",
    };

    InputFinding::new(
        plain(format!("request.operation is {found}, and must be CREATE, UPDATE or DELETE")),
        plain(format!("write \"operation\": \"{meant}\"")),
    )
}

fn describe_target(request: &Request<'_>, target: RequestTarget) -> String {
    let resource = request.resource.get();
    let name = resource.and_then(|resource| resource.resource.text()).unwrap_or_default();
    let group = resource.and_then(|resource| resource.group.text()).unwrap_or_default();
    let version = resource.and_then(|resource| resource.version.text()).unwrap_or_default();
    let subresource = request.subresource.text().unwrap_or_default();
    let operation = request.operation.text().unwrap_or_default();
    let requested = match subresource {
        "" => format!("{group}/{version} {name}"),
        subresource => format!("{group}/{version} {name}/{subresource}"),
    };

    let message = if target.resource == "other" {
        format!("the webhook was asked about {}", quoted(&requested))
    } else {
        format!(
            "the webhook was asked about operation {} of {}",
            quoted(operation),
            quoted(&requested)
        )
    };
    format!(
        "{message}, and validates CREATE, UPDATE and DELETE of {GROUP}/{VERSION} etcds and UPDATE \
         of etcds/status and etcds/scale"
    )
}
