//! Parses an AdmissionReview v1, borrowing from the body.
//!
//! We define our own types because the usual crates copy each object several times, silently accept
//! v1beta1, and lose the uid of an unusual body. The contract is defined in `k8s.io/apiserver`,
//! `pkg/admission/plugin/webhook/request`.

use std::borrow::Cow;
use std::fmt;

use super::shape::shape;
use crate::base::text::phrase::{InputFinding, phrase, plain};
use crate::base::text::replace_ranges;
use crate::etcd::annotations::ANNOTATION_BYTES_MAX;
use crate::etcd::fields::{Walk, read};
use crate::etcd::{Decode, Etcd, Field, Text};

/// `apiVersion` of accepted reviews and of responses.
pub(super) const API_VERSION: &str = "admission.k8s.io/v1";
/// `kind` of accepted reviews and of responses.
pub(super) const KIND: &str = "AdmissionReview";
/// The longest body: two objects of 3 MB, which is the API server's limit, and an envelope.
pub(crate) const BODY_BYTES: usize = 7 * 1024 * 1024;
/// Maximum nesting depth of arrays and objects in a body. A recursive JSON parser accepts no more,
/// and an Etcd needs far less.
pub(super) const DEPTH_MAX: usize = 128;
/// Maximum number of values in a body. Each takes up to 340 bytes during validation, so 7 MiB of
/// zeros would take 1.2 GB. An Etcd with its labels, managed fields and status has a few thousand.
pub(crate) const VALUES_MAX: usize = 100_000;
/// In a body up to this length, the annotations can't exceed the API server's limit for their total
/// size, even with those that `/mutate` adds.
const SMALL_BODY_BYTES: usize = ANNOTATION_BYTES_MAX / 2;
/// Maximum length of a uid that the response repeats, in bytes. The API server's own have 36.
const UID_MAX: usize = 256;

/// Why a body isn't an AdmissionReview v1. The server responds with HTTP 400 and this text.
#[derive(Debug, thiserror::Error)]
pub enum NoReview {
    /// The body is empty.
    Empty,
    /// The body has more than 7 MiB.
    Long,
    /// The body isn't UTF-8.
    NotUtf8(usize),
    /// Nested deeper than 128 levels.
    Deep,
    /// More than a hundred thousand values.
    Crowded,
    /// The body isn't JSON.
    NotJson(#[from] serde_json::Error),
    /// The body is JSON, but not an object.
    NotObject(&'static str),
    /// Another API version or kind.
    OtherKind {
        /// The `kind` that was found, in quotes.
        kind: String,
        /// The `apiVersion` that was found, in quotes.
        version: String,
    },
    /// No `request`.
    NoRequest,
    /// No `request.uid`, or an empty one.
    NoUid,
    /// A `request.uid` that is too long to repeat.
    LongUid(usize),
}

impl NoReview {
    pub(crate) fn explain(&self) -> InputFinding {
        const POST: &str = "post an AdmissionReview (admission.k8s.io/v1)";
        match self {
            Self::Empty => InputFinding::new("the body is empty", phrase!("{} as JSON", POST)),
            Self::Long => InputFinding::new(
                phrase!("the body is longer than {} bytes", BODY_BYTES),
                "send at most two objects that an API server would store",
            ),
            Self::NotUtf8(at) => InputFinding::new(
                phrase!("the body is not UTF-8 from byte {} on, and so no JSON", *at),
                POST,
            ),
            Self::Deep => InputFinding::new(
                phrase!("the body nests arrays and objects deeper than {}", DEPTH_MAX),
                "remove the value that is nested so deeply",
            ),
            Self::Crowded => InputFinding::new(
                phrase!("the body has more than {} values", VALUES_MAX),
                "shorten its longest list",
            ),
            Self::NotJson(error) => {
                InputFinding::new(phrase!("the body is not JSON ({})", plain(error)), POST)
            }
            Self::NotObject(found) => InputFinding::new(
                phrase!("the body is {}", *found),
                phrase!("{}, which is an object", POST),
            ),
            Self::OtherKind { kind, version } => InputFinding::new(
                phrase!(
                    "the body's apiVersion is {} and its kind is {}",
                    plain(version),
                    plain(kind)
                ),
                phrase!(
                    "post apiVersion \"{}\" and kind \"{}\", with a request that has a uid, an \
                     operation and an object",
                    API_VERSION,
                    KIND
                ),
            ),
            Self::NoRequest => InputFinding::new(
                "the AdmissionReview has no request",
                "add the request to validate",
            ),
            Self::NoUid => InputFinding::new(
                "the AdmissionReview has no request.uid",
                "add one, such as \"uid\": \"1\", so that the answer can be matched with it",
            ),
            Self::LongUid(bytes) => InputFinding::new(
                phrase!("the AdmissionReview's request.uid has {} bytes", *bytes),
                phrase!("write one of at most {}", UID_MAX),
            ),
        }
    }
}

impl fmt::Display for NoReview {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let InputFinding { problem, fix } = self.explain();
        write!(formatter, "{problem}: {fix}")
    }
}

read! {
    impl 'a;
    /// The AdmissionReview.
    pub(super) struct Review<'a> = "an AdmissionReview" {
        "apiVersion" => api_version: Text<'a>,
        "kind" => kind: Text<'a>,
        "request" => request: Request<'a>,
    }
}

read! {
    impl 'a;
    /// `request`. The objects are parsed as Etcds whatever their kind, which is checked later.
    pub(super) struct Request<'a> = "an object" {
        "uid" => uid: Text<'a>,
        "kind" => kind: GroupVersionKind<'a>,
        "resource" => resource: GroupVersionResource<'a>,
        "requestKind" => original_kind: GroupVersionKind<'a>,
        "requestResource" => original_resource: GroupVersionResource<'a>,
        "subResource" => subresource: Text<'a>,
        "name" => name: Text<'a>,
        "namespace" => namespace: Text<'a>,
        "operation" => operation: Text<'a>,
        "userInfo" => user_info: UserInfo<'a>,
        "object" => object: Boxed<'a>,
        "oldObject" => old_object: Boxed<'a>,
        "dryRun" => dry_run: bool,
        "options" => options: Options<'a>,
    }
}

read! {
    impl 'a;
    /// The options of a request.
    pub(super) struct Options<'a> = "an object" {
        "fieldManager" => field_manager: Text<'a>,
        "propagationPolicy" => propagation_policy: Text<'a>,
        "orphanDependents" => orphan_dependents: bool,
    }
}

/// An object of a request. A parsed Etcd has kilobytes, which each move would copy without the box.
pub(super) type Boxed<'a> = Box<Etcd<'a>>;

impl<'de> Decode<'de> for Boxed<'de> {
    const EXPECTED: &'static str = Etcd::EXPECTED;

    fn object<A: serde::de::MapAccess<'de>>(object: A) -> Result<Field<Self>, A::Error> {
        Ok(match Etcd::object(object)? {
            Field::Absent => Field::Absent,
            Field::Wrong(wrong) => Field::Wrong(wrong),
            Field::Set(value) => Field::Set(Self::new(value)),
        })
    }
}

impl Walk for Boxed<'_> {
    fn json(&self) -> serde_json::Value {
        (**self).json()
    }
}

read! {
    impl 'a;
    /// Group, version and kind.
    pub(super) struct GroupVersionKind<'a> = "an object" {
        "group" => group: Text<'a>,
        "version" => version: Text<'a>,
        "kind" => kind: Text<'a>,
    }
}

read! {
    impl 'a;
    /// Group, version and resource.
    pub(super) struct GroupVersionResource<'a> = "an object" {
        "group" => group: Text<'a>,
        "version" => version: Text<'a>,
        "resource" => resource: Text<'a>,
    }
}

read! {
    impl 'a;
    /// The user who sent the request.
    pub(super) struct UserInfo<'a> = "an object" {
        "username" => username: Text<'a>,
        "uid" => uid: Text<'a>,
        "groups" => groups: Vec<Field<Text<'a>>>,
        "extra" => extra: UserExtra<'a>,
    }
}

read! {
    impl 'a;
    /// The pod that a ServiceAccount's token is bound to. The other keys of `userInfo.extra` aren't
    /// read, since they may hold credentials.
    pub(super) struct UserExtra<'a> = "an object" {
        "authentication.kubernetes.io/pod-name" => pod_name: Vec<Field<Text<'a>>>,
        "authentication.kubernetes.io/pod-uid" => pod_uid: Vec<Field<Text<'a>>>,
    }
}

/// The body of a webhook call, within the limits of nesting depth and number of values.
pub(super) struct Body<'a> {
    /// The text that the client sent.
    pub(super) text: &'a str,
    /// The text to parse, without the two bulkiest values, which only cost time. Each
    /// `metadata.managedFields` that is known to be valid JSON is an empty list here, and the
    /// last-applied annotation is usually an empty string.
    pub(super) abridged: Cow<'a, str>,
}

impl<'a> Body<'a> {
    pub(super) fn read(bytes: &'a [u8]) -> Result<Self, NoReview> {
        if bytes.len() > BODY_BYTES {
            return Err(NoReview::Long);
        }
        if bytes.iter().all(u8::is_ascii_whitespace) {
            return Err(NoReview::Empty);
        }

        let text =
            std::str::from_utf8(bytes).map_err(|error| NoReview::NotUtf8(error.valid_up_to()))?;
        let shape = shape(bytes);
        if shape.depth > DEPTH_MAX {
            return Err(NoReview::Deep);
        }
        if shape.values > VALUES_MAX {
            return Err(NoReview::Crowded);
        }

        // The last-applied annotation keeps its value in two cases. In a large body, it counts
        // towards the size limit of all annotations. And a hand-written review, which has no
        // managed fields, is searched for changes, including those of this annotation.
        let is_from_api_server = !shape.managed_fields.is_empty();
        let mut unread = shape.managed_fields;
        if is_from_api_server && bytes.len() <= SMALL_BODY_BYTES {
            unread.extend(shape.last_applied);
            unread.sort_unstable_by_key(|range| range.start);
        }
        Ok(Self { text, abridged: replace_ranges(text, &unread, "") })
    }
}

impl<'a> Request<'a> {
    /// Returns the kind that the request names, or else the kind of one of the objects.
    pub(super) fn named_kind(&self) -> Option<&str> {
        let of_request = match &self.kind {
            Field::Set(kind) => kind.kind.text(),
            // A person may write a string, as in a manifest: "kind": "Etcd".
            Field::Wrong(wrong) => Some(wrong.shown.trim_matches('"')),
            Field::Absent => None,
        };
        of_request
            .or_else(|| self.object.get()?.kind.text())
            .or_else(|| self.old_object.get()?.kind.text())
    }

    /// Lists the new and the old object, as far as they exist.
    pub(super) fn objects_mut(&mut self) -> impl Iterator<Item = &mut Boxed<'a>> {
        self.object.get_mut().into_iter().chain(self.old_object.get_mut())
    }

    /// Parses the request in a body.
    pub(super) fn read(body: &'a Body<'_>) -> Result<Self, NoReview> {
        let parsed: Field<Review<'a>> = match serde_json::from_str(&body.abridged) {
            Ok(parsed) => parsed,
            // Parses the original text, so that the error's line and column refer to that.
            Err(_) => serde_json::from_str(body.text)?,
        };
        let review = match parsed {
            Field::Set(review) => review,
            Field::Absent => return Err(NoReview::NotObject("null")),
            Field::Wrong(wrong) => return Err(NoReview::NotObject(wrong.found)),
        };

        if review.api_version.text() != Some(API_VERSION) || review.kind.text() != Some(KIND) {
            let kind = shown(&review.kind);
            let version = shown(&review.api_version);
            return Err(NoReview::OtherKind { kind, version });
        }
        let Field::Set(request) = review.request else { return Err(NoReview::NoRequest) };

        match request.uid.text() {
            None | Some("") => Err(NoReview::NoUid),
            Some(uid) if uid.len() > UID_MAX => Err(NoReview::LongUid(uid.len())),
            Some(_) => Ok(request),
        }
    }
}

/// Whether a body that is no review looks like a manifest, in JSON or in YAML. This only searches
/// for words: `curl -d` removes line breaks, after which YAML can't be parsed.
pub(crate) fn is_manifest(body: &[u8]) -> bool {
    let has = |word: &str| memchr::memmem::find(body, word.as_bytes()).is_some();
    let is_part_of_review =
        [KIND, "\"request\"", "\"object\"", "\"oldObject\""].into_iter().any(has);
    has("spec") && has("metadata") && !is_part_of_review
}

/// Returns a field's value in quotes for a message, or `missing` if it is no string.
pub(super) fn shown(field: &Field<Text<'_>>) -> String {
    match field.text() {
        Some(text) => crate::base::text::quoted(text),
        None => "missing".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::annotations::LAST_APPLIED;

    /// Reads a review with these managed fields. They are within four objects, and no rule reads
    /// them.
    fn read(managed: &str) -> Result<(), NoReview> {
        let request =
            format!(r#"{{"uid":"u","object":{{"metadata":{{"managedFields":{managed}}}}}}}"#);
        let body =
            format!(r#"{{"apiVersion":"{API_VERSION}","kind":"{KIND}","request":{request}}}"#);
        Request::read(&Body::read(body.as_bytes())?).map(drop)
    }

    #[test]
    fn skipped_fields_count_for_limits_and_syntax() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert!(read(&nested(DEPTH_MAX - 4)).is_ok());
        assert!(matches!(read(&nested(DEPTH_MAX - 3)), Err(NoReview::Deep)));
        assert!(matches!(read(&format!("[{}0]", "0,".repeat(VALUES_MAX))), Err(NoReview::Crowded)));
        assert!(matches!(read("[{},]"), Err(NoReview::NotJson(_))));
        assert!(matches!(read(&format!("[{}]", " ".repeat(BODY_BYTES))), Err(NoReview::Long)));
        assert!(matches!(
            read(&format!("[{}{{}}]", "{},".repeat(VALUES_MAX / 2))),
            Err(NoReview::Crowded)
        ));
    }

    #[test]
    fn only_the_managed_fields_of_metadata_are_left_out() {
        let review = |in_metadata: &str| {
            let fields = r#"{"managedFields":[{"a":"b"}]}"#;
            let object =
                format!(r#"{{"metadata":{{"managedFields":{in_metadata}}},"spec":{fields}}}"#);
            let old_object =
                format!(r#"{{"x\"metadata":{fields},"spec":{{"metadata":{fields}}}}}"#);
            format!(r#"{{"request":{{"object":{object},"oldObject":{old_object}}}}}"#)
        };
        let text = review(r#"[{"manager":"kubectl"}]"#);

        assert_eq!(Body::read(text.as_bytes()).unwrap().abridged, review("[]"));
    }

    #[test]
    fn last_applied_is_left_out_only_where_nothing_reads_it() {
        let review = |applied: &str, managed: &str| {
            let map = format!(r#"{{"{LAST_APPLIED}":"kept"}}"#);
            let metadata = format!(
                r#"{{"annotations":{{"a":"b","{LAST_APPLIED}":"{applied}"}},"labels":{map},"managedFields":{managed}}}"#
            );
            let object = format!(r#"{{"metadata":{metadata},"spec":{{"annotations":{map}}}}}"#);
            format!(r#"{{"request":{{"object":{object},"oldObject":{object}}}}}"#)
        };
        let abridge = |text: String| Body::read(text.as_bytes()).unwrap().abridged.into_owned();
        let usual = r#"{\"spec\":{}}\n"#;
        let long = "a".repeat(ANNOTATION_BYTES_MAX);

        assert_eq!(abridge(review(usual, "[{}]")), review("", "[]"));
        assert_eq!(abridge(review(usual, "null")), review(usual, "null"));
        assert_eq!(abridge(review(&long, "[{}]")), review(&long, "[]"));
    }

    #[test]
    fn syntax_error_after_managed_fields_keeps_its_column() {
        let text = r#"{"request":{"object":{"metadata":{"managedFields":[{"a":"b"}]}},}}"#;
        let expected = serde_json::from_str::<serde_json::Value>(text).unwrap_err().column();

        let error = Request::read(&Body::read(text.as_bytes()).unwrap()).map(drop).unwrap_err();

        assert!(matches!(error, NoReview::NotJson(error) if error.column() == expected));
    }
}
