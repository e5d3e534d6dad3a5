//! Reads a store's error response. Only its status, code and message are kept: the rest can repeat
//! the request, with our keys and tokens.

use std::fmt;

use hyper::StatusCode;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE};
use object_store::client::HttpRequest;
use serde::Deserialize;
use serde_json::Value;
use url::form_urlencoded;

use crate::base::text::{escaped, shortened};
use crate::base::util::credentials::REMOVED;

/// Maximum length of a code, in bytes.
const CODE_MAX: usize = 64;
/// Maximum length of a message, in characters.
const MESSAGE_MAX: usize = 200;
/// A word of a message is removed if it overlaps this many consecutive bytes of a credential. So a
/// credential is also found if the store has cut or escaped it.
const SHARED_BYTES: usize = 12;
/// Minimum length of a value that is searched for as a credential. A shorter value, such as the `*`
/// of `If-None-Match`, would match harmless words.
const CREDENTIAL_BYTES_MIN: usize = 4;

/// The headers and parameters that hold no credential. Every other one may.
const HARMLESS: &[&str] = &[
    "action",
    "api-version",
    "client_assertion_type",
    "comp",
    "content-length",
    "content-type",
    "date",
    "grant_type",
    "host",
    "prefix",
    "resource",
    "restype",
    "rolearn",
    "rolesessionname",
    "scope",
    "version",
    "x-amz-checksum-algorithm",
    "x-amz-date",
    "x-amz-server-side-encryption-customer-algorithm",
    "x-ms-blob-type",
    "x-ms-version",
];

/// The error with which a store, or the server that issues its tokens, has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(super) status: StatusCode,
    /// The store's name for the error, such as `NoSuchBucket`.
    pub(super) code: Option<String>,
    message: Option<String>,
}

impl fmt::Display for Answer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.status.as_u16())?;
        if let Some(code) = self.code.as_deref().or_else(|| self.status.canonical_reason()) {
            write!(formatter, " {code}")?;
        }
        if let Some(message) = &self.message {
            write!(formatter, " \"{message}\"")?;
        }
        Ok(())
    }
}

impl std::error::Error for Answer {}

/// An error in XML or JSON.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ErrorBody {
    code: Option<String>,
    message: Option<String>,
    /// Amazon's token service nests its error.
    error: Option<Box<Self>>,
}

impl ErrorBody {
    fn parse(body: &str) -> Self {
        match serde_json::from_str::<Value>(body) {
            Ok(json) => Self::from_json(&json),
            Err(_) => Self::from_xml(body),
        }
    }

    fn from_xml(body: &str) -> Self {
        let mut xml: Self = quick_xml::de::from_str(body).unwrap_or_default();
        xml.error.take().map_or(xml, |nested| *nested)
    }

    fn from_json(json: &Value) -> Self {
        // Of each pair of pointers, the first is OAuth's format, and the second is Google's.
        let first = |pointers: [&str; 2]| {
            pointers.iter().find_map(|pointer| json.pointer(pointer)?.as_str()).map(str::to_owned)
        };
        Self {
            code: first(["/error", "/error/status"]),
            message: first(["/error_description", "/error/message"]),
            error: None,
        }
    }
}

impl Answer {
    /// Reads a response. Keeps nothing that repeats one of the `credentials`.
    pub(super) fn parse(status: StatusCode, body: &str, credentials: &[String]) -> Self {
        let ErrorBody { code, message, .. } = ErrorBody::parse(body);
        let code = code.filter(|code| {
            (1..=CODE_MAX).contains(&code.len())
                && code.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._".contains(&byte))
                && without_credentials(code, credentials) == *code
        });

        // Only the first line is kept: Azure adds lines with the request's id and time.
        let line = message.as_deref().and_then(|message| message.trim().lines().next());
        let message = line.map(|line| without_credentials(line, credentials));
        let message = message.map(|message| shortened(&escaped(&message), MESSAGE_MAX));
        Self { status, code, message }
    }

    /// Whether the store is overloaded or failing, so that the same request can succeed later.
    pub(super) fn is_transient(&self) -> bool {
        matches!(self.status.as_u16(), 408 | 429 | 500..) && !self.is_not_implemented()
    }

    pub(super) fn is_not_implemented(&self) -> bool {
        self.status == StatusCode::NOT_IMPLEMENTED || self.code.as_deref() == Some("NotImplemented")
    }

    /// Whether a retention policy or a hold protects the object.
    pub(super) fn is_locked(&self) -> bool {
        matches!(
            self.code.as_deref(),
            Some(
                "RetentionPolicyNotMet"
                    | "ObjectUnderActiveHold"
                    | "BlobImmutableDueToPolicy"
                    | "BlobImmutableDueToLegalHold"
                    | "ObjectLocked"
                    | "FileImmutable"
            )
        )
    }

    /// Returns what to do about the error, if its code or status shows that.
    pub(super) fn hint(&self) -> Option<&'static str> {
        if self.is_locked() {
            return Some("the object is locked, and expires once its lock ends");
        }

        Some(match (self.code.as_deref(), self.status.as_u16()) {
            (Some("SignatureDoesNotMatch"), _) => {
                "check secretAccessKey, and that no proxy changes the request's headers"
            }
            (Some("InvalidAccessKeyId"), _) => "check accessKeyID",
            (Some("AuthenticationFailed"), _) => "check storageAccount and storageKey",
            (Some("ExpiredToken" | "InvalidToken" | "InvalidIdentityToken"), _) => {
                "renew the token"
            }
            (Some("RequestTimeTooSkewed"), _) => "correct this machine's clock",
            (Some("PermanentRedirect" | "AuthorizationHeaderMalformed"), _) | (None, 301) => {
                "check region and endpoint"
            }
            (Some("NoSuchBucket" | "ContainerNotFound"), _) => {
                "create the bucket, or correct its name"
            }
            (Some("InvalidObjectState" | "BlobArchived" | "BlobBeingRehydrated"), _) => {
                "the object is archived: restore it in the store, and exempt backups from archiving"
            }
            (Some("AccessDenied" | "AuthorizationPermissionMismatch"), _) => {
                "the credentials need to list, read, create and delete objects"
            }
            (_, 401) => "check the credentials",
            _ => return None,
        })
    }
}

/// Returns every value in a request that may be a credential.
pub(super) fn credentials_in(request: &HttpRequest) -> Vec<String> {
    let headers = request.headers();
    let is_form =
        headers.get(CONTENT_TYPE).is_some_and(|kind| kind == "application/x-www-form-urlencoded");
    let form = if is_form { request.body().as_bytes() } else { None };
    let query = form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes());
    let parameters = query.chain(form.into_iter().flat_map(|form| form_urlencoded::parse(form)));

    let mut found = Vec::new();
    for (name, value) in parameters {
        if !HARMLESS.contains(&name.to_ascii_lowercase().as_str()) {
            found.push(value.into_owned());
        }
    }

    for (name, value) in headers {
        let value = String::from_utf8_lossy(value.as_bytes());
        if name == AUTHORIZATION {
            // S3's header reads `SCHEME Credential=KEY_ID/DATE/REGION/…, SignedHeaders=…,
            // Signature=…`. Only the key's id and the signature count as credentials: the other
            // parts explain many errors, and must stay in the message.
            let fields = value.split([' ', ',']).skip(1);
            let fields = fields.filter(|field| !field.starts_with("SignedHeaders="));
            found.extend(fields.map(|field| match field.split_once('=') {
                Some(("Credential", scope)) => scope.split('/').take(1).collect(),
                Some(("Signature", signature)) => signature.to_owned(),
                _ => field.to_owned(),
            }));
        } else if !HARMLESS.contains(&name.as_str()) {
            found.push(value.into_owned());
        }
    }

    found
}

/// Replaces each word that has a part of a credential.
fn without_credentials(text: &str, credentials: &[String]) -> String {
    let mut is_credential_byte = vec![false; text.len()];
    for credential in credentials.iter().filter(|value| value.len() >= CREDENTIAL_BYTES_MIN) {
        for piece in credential.as_bytes().windows(SHARED_BYTES.min(credential.len())) {
            for at in memchr::memmem::find_iter(text.as_bytes(), piece) {
                is_credential_byte
                    .iter_mut()
                    .skip(at)
                    .take(piece.len())
                    .for_each(|byte| *byte = true);
            }
        }
    }

    let mut words = Vec::new();
    let mut at = 0;
    for word in text.split(' ') {
        let is_clean =
            is_credential_byte.get(at..at + word.len()).is_some_and(|flags| !flags.contains(&true));
        words.push(if is_clean { word } else { REMOVED });
        at += word.len() + 1;
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_format_gives_its_code_and_message() {
        for (body, expected) in [
            (
                "<?xml version=\"1.0\"?><Error><Code>NoSuchKey</Code><Message>a &amp; b</Message>\
                 <RequestId>7</RequestId></Error>",
                "400 NoSuchKey \"a & b\"",
            ),
            (
                "\u{feff}<?xml version=\"1.0\"?><Error><Code>BlobArchived</Code><Message>No.\n\
                 RequestId:7\nTime:now</Message></Error>",
                "400 BlobArchived \"No.\"",
            ),
            (
                "<ErrorResponse><Error><Type>Sender</Type><Code>ExpiredToken</Code>\
                 <Message>Old</Message></Error></ErrorResponse>",
                "400 ExpiredToken \"Old\"",
            ),
            (r#"{"error":"invalid_grant","error_description":"No"}"#, "400 invalid_grant \"No\""),
            (
                r#"{"error":{"code":400,"status":"BAD","message":"a\u001b"}}"#,
                r#"400 BAD "a\u{1b}""#,
            ),
            ("<html><body>authorization: Bearer made-up</body></html>", "400 Bad Request"),
            ("<Error><Code>not a code</Code></Error>", "400 Bad Request"),
            ("authorization: Bearer made-up", "400 Bad Request"),
            ("", "400 Bad Request"),
        ] {
            assert_eq!(Answer::parse(StatusCode::BAD_REQUEST, body, &[]).to_string(), expected);
        }
    }

    #[test]
    fn message_repeats_no_credential_of_the_request() {
        let request = hyper::Request::post("http://127.0.0.1/?WebIdentityToken=eyJ.in-the-query")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header("x-amz-security-token", "FwoGZXIvYXdzEBYa/session+token")
            .header(
                AUTHORIZATION,
                "AWS4-HMAC-SHA256 Credential=AKIAMADEUP/20260101/eu-central-1/s3/aws4_request, \
                 SignedHeaders=host, Signature=0123456789abcdef0123",
            )
            .body("client_secret=in%2Bthe-form&grant_type=client_credentials".to_owned().into())
            .unwrap();

        let body = "<Error><Code>AKIAMADEUP</Code><Message>eu-central-1 rejects the Signature \
                    0123456789abcd… of 'AKIAMADEUP', eyJ.in-the-query in+the-form \
                    FwoGZXIvYXdzEBYa%2Fsession%2Btoken</Message></Error>";
        assert_eq!(
            Answer::parse(StatusCode::FORBIDDEN, body, &credentials_in(&request)).to_string(),
            "403 Forbidden \"eu-central-1 rejects the Signature (removed) of (removed) (removed) \
             (removed) (removed)\""
        );
    }
}
