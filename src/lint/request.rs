//! Turns manifests into the AdmissionReview of a request, with the objects that `lint` would
//! validate.

use serde_json::{Value, json};

use super::apply::as_sent;
use super::own;
use super::select::{self, Subject};
use super::stored::{EtcdKey, format_key, own_key};
use crate::base::text::{escaped, shortened};
use crate::etcd::raw::at;
use crate::etcd::{GROUP, KIND, VERSION, crd};
use crate::lint::diagnostics::{Finding, Source};
use crate::lint::manifest;
use crate::webhook::admission::{EtcdRequest, VALUES_MAX};

/// Maximum length of a list of Etcds in a message, in characters.
const LIST_LENGTH_MAX: usize = 300;

/// What is done with a manifest. The `Source` of an update contains the stored objects.
#[derive(Clone, Copy)]
pub(crate) enum ReviewedAction<'s> {
    Create,
    Update(&'s Source),
    UpdateStatus(&'s Source),
    Delete,
}

/// A request about one Etcd of a text.
pub(crate) struct ReviewRequest<'r> {
    pub(crate) action: ReviewedAction<'r>,
    /// The Etcd's namespace and name. Each may be empty, if only one Etcd can be meant.
    pub(crate) key: EtcdKey,
    pub(crate) uid: &'r str,
    pub(crate) user: &'r str,
}

/// Why a text gives no review.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoEtcdError {
    #[error("{file}:{line}: {message}")]
    Unreadable { file: String, line: usize, message: String },
    #[error("{0} is an AdmissionReview already: post it as it is, or give a manifest")]
    Review(String),
    #[error("{0} has no Etcd: give a manifest with apiVersion {GROUP}/{VERSION} and kind {KIND}")]
    Empty(String),
    #[error("{file} has no Etcd {wanted}, only {found}: correct the name or the namespace")]
    Other { file: String, wanted: String, found: String },
    #[error(
        "{file} has several Etcds ({found}), and a review is about one: choose it with --name and \
         --namespace"
    )]
    Several { file: String, found: String },
}

/// An AdmissionReview.
pub(crate) struct Review {
    pub(crate) body: Value,
    /// Names a change in the manifest that the request doesn't make.
    pub(crate) note: Option<&'static str>,
}

struct KeyedEtcd {
    key: EtcdKey,
    object: Value,
}

impl ReviewRequest<'_> {
    /// Returns the review for the manifest in a text.
    pub(crate) fn to_review(&self, source: &Source) -> Result<Review, NoEtcdError> {
        let KeyedEtcd { mut key, object: manifest } = find_etcd(source, &self.key)?;
        // As in a real review, `oldObject` is null for a creation, and `object` for a deletion.
        let mut old = Value::Null;
        if let ReviewedAction::Update(stored) | ReviewedAction::UpdateStatus(stored) = self.action {
            KeyedEtcd { key, object: old } = find_etcd(stored, &key)?;
        }
        if let ReviewedAction::Delete = self.action {
            old = manifest.clone();
        }

        crd::fill_in(&mut old);
        let note = self.describe_ignored(&manifest, &old);
        let (operation, mut new) = match self.action {
            ReviewedAction::Create => ("CREATE", as_sent(manifest, None)),
            ReviewedAction::Update(_) => ("UPDATE", as_sent(manifest, Some(&old))),
            ReviewedAction::UpdateStatus(_) => ("UPDATE", with_status_of(&manifest, old.clone())),
            ReviewedAction::Delete => ("DELETE", Value::Null),
        };

        let (namespace, name) = &key;
        let namespace = if namespace.is_empty() { "default" } else { namespace };
        set_namespace(&mut new, namespace);
        set_namespace(&mut old, namespace);

        let request = EtcdRequest {
            uid: self.uid,
            operation,
            subresource: matches!(self.action, ReviewedAction::UpdateStatus(_)).then_some("status"),
            namespace,
            name,
            user: self.user,
            object: new,
            old_object: old,
        };
        Ok(Review { body: request.into_review(), note })
    }

    fn describe_ignored(&self, manifest: &Value, old: &Value) -> Option<&'static str> {
        let mut manifest = manifest.clone();
        crd::fill_in(&mut manifest);
        let changes = |part| manifest.get(part).is_some_and(|new| new != at(old, part));
        match self.action {
            ReviewedAction::Update(_) if changes("status") => {
                Some("an update ignores the manifest's status: to review that, add --status")
            }
            ReviewedAction::UpdateStatus(_) if changes("spec") => {
                Some("--status ignores the manifest's spec: to review that, leave the flag out")
            }
            _ => None,
        }
    }
}

fn with_status_of(manifest: &Value, mut stored: Value) -> Value {
    if let Value::Object(fields) = &mut stored {
        fields.insert("status".to_owned(), at(manifest, "status").clone());
    }
    stored
}

fn set_namespace(object: &mut Value, namespace: &str) {
    if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
        metadata.entry("namespace").or_insert_with(|| json!(namespace));
    }
}

/// Returns the only Etcd of a text that matches a key. An empty namespace or name matches any.
fn find_etcd(source: &Source, (namespace, name): &EtcdKey) -> Result<KeyedEtcd, NoEtcdError> {
    let (wanted, others): (Vec<KeyedEtcd>, Vec<KeyedEtcd>) =
        read_etcds(source, namespace)?.into_iter().partition(|etcd| {
            let (own_namespace, own_name) = &etcd.key;
            (namespace.is_empty() || namespace == own_namespace)
                && (name.is_empty() || name == own_name)
        });
    let file = escaped(&source.name);

    if wanted.len() > 1 {
        return Err(NoEtcdError::Several { file, found: format_keys(&wanted) });
    }

    wanted.into_iter().next().ok_or_else(|| {
        let wanted = if name.is_empty() {
            format!("in {namespace}")
        } else {
            format_key(&(namespace.clone(), name.clone()))
        };
        NoEtcdError::Other { file, wanted: escaped(&wanted), found: format_keys(&others) }
    })
}

fn format_keys(etcds: &[KeyedEtcd]) -> String {
    let names: Vec<String> = etcds.iter().map(|etcd| format_key(&etcd.key)).collect();
    escaped(&shortened(&names.join(", "), LIST_LENGTH_MAX))
}

/// Returns the Etcds of a text, which must have at least one. `namespace` is the default namespace.
fn read_etcds(source: &Source, namespace: &str) -> Result<Vec<KeyedEtcd>, NoEtcdError> {
    let file = manifest::read(source.text());
    if let Some(error) = file.errors.first() {
        return Err(unreadable(source, own::syntax(error)));
    }

    let mut etcds = Vec::new();
    let mut why_none = NoEtcdError::Empty(escaped(&source.name));
    let subjects = file.documents.iter().flat_map(|document| {
        select::subjects(document.root(source.text()))
            .into_iter()
            .map(move |subject| (document, subject))
    });
    for (document, subject) in subjects {
        match subject {
            // Reject a repeated key, since the review could only contain its later value. Mostly
            // the `---` between two manifests is missing.
            Subject::Etcd(etcd)
                if let Some(twice) =
                    own::duplicate_keys(document, etcd.part, source).into_iter().next() =>
            {
                return Err(unreadable(source, twice));
            }
            Subject::Etcd(etcd) if etcd.part.size() > VALUES_MAX => {
                return Err(unreadable(source, own::too_large(etcd.part, VALUES_MAX)));
            }
            Subject::Etcd(etcd) => {
                etcds.push(KeyedEtcd {
                    key: own_key(etcd.part, Some(namespace)),
                    object: etcd.part.value(),
                });
            }
            Subject::Foreign { part, why } => {
                why_none = unreadable(source, own::foreign_etcd(part, &why));
            }
            Subject::Wrapped { part, within } => {
                why_none = unreadable(source, own::wrapped_etcd(part, within));
            }
            Subject::Review(_) => why_none = NoEtcdError::Review(escaped(&source.name)),
            Subject::Unknown { .. } | Subject::Other(_) => {}
        }
    }

    if etcds.is_empty() { Err(why_none) } else { Ok(etcds) }
}

pub(super) fn unreadable(source: &Source, finding: Finding) -> NoEtcdError {
    let line = finding.place.map_or(1, |place| source.position(place.span.start).line);
    let help = finding.help.map_or_default(|help| format!("; {help}"));
    NoEtcdError::Unreadable {
        file: escaped(&source.name),
        line,
        message: escaped(&(finding.message + &help)),
    }
}
