//! Finds the stored objects that manifests replace.

use super::own::AmbiguityError;
use super::select::{self, Manifest, Subject};
use super::{Counts, Lint, Linted, own};
use crate::base::text::placeholder::{self, may_equal};
use crate::etcd::BOOTSTRAPPED;
use crate::lint::diagnostics::Source;
use crate::lint::manifest::{self as reader, Part};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::OnceLock;

/// Namespace and name of an object. The namespace is empty if it isn't known.
///
/// A *wrapper* is an object that contains an Etcd's manifest, such as a `ManifestWork`. The name of
/// a wrapped Etcd includes the wrapper, since each wrapper may be for another cluster.
pub(crate) type EtcdKey = (String, String);

/// The stored objects that manifests replace. [`Lint::stored`] reads them.
#[derive(Debug, Default)]
pub struct Stored {
    pub(super) objects: HashMap<EtcdKey, Value>,
    /// The Etcds that may have moved here from another file, each with the files in question.
    pub(super) unclear: HashMap<EtcdKey, Vec<String>>,
    /// Whether the objects are former manifests, whose status says nothing about the cluster.
    pub(super) lacks_status: bool,
    /// A cache of the sorted namespaces of the objects with each name.
    namespaces: OnceLock<HashMap<String, Vec<String>>>,
    /// A cache of the keys that have a placeholder such as `${NAME}`.
    keys_with_placeholder: OnceLock<Vec<EtcdKey>>,
}

impl Stored {
    /// Whether nothing is stored.
    pub(crate) fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    /// Adds the former versions of Etcds that have moved here. An object that is here already wins.
    pub(crate) fn with_moved(mut self, moved: &Self) -> Self {
        for (key, object) in &moved.objects {
            self.objects.entry(key.clone()).or_insert_with(|| object.clone());
        }

        self.unclear.extend(moved.unclear.clone());
        // The caches are out of date.
        self.namespaces.take();
        self.keys_with_placeholder.take();
        self
    }

    /// Returns the keys of the objects.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &EtcdKey> {
        self.objects.keys()
    }

    /// Whether any of the objects was read from a cluster, and so isn't only a former manifest.
    pub(crate) fn is_from_cluster(&self) -> bool {
        self.objects.values().any(|object| {
            object.pointer("/metadata/uid").is_some()
                || object.pointer("/status/conditions").is_some()
        })
    }

    /// Marks the objects as former manifests.
    pub(crate) fn without_status(self) -> Self {
        Self { lacks_status: true, ..self }
    }

    /// Returns the object that a manifest replaces, or `None` if there is none. Either the manifest
    /// or the object may have no namespace.
    pub(super) fn find_replaced(
        &self,
        manifest: Manifest<'_>,
        namespace: Option<&str>,
    ) -> Result<Option<&Value>, AmbiguityError<'_>> {
        match self.find_by_key(&key(manifest, namespace))? {
            // A cluster stores an Etcd without the wrapper.
            None if manifest.wrapper.is_some() => {
                self.find_by_key(&own_key(manifest.part, namespace))
            }
            found => Ok(found),
        }
    }

    fn find_by_key(&self, key: &EtcdKey) -> Result<Option<&Value>, AmbiguityError<'_>> {
        if let Some(files) = self.unclear.get(key) {
            return Err(AmbiguityError::Files(files));
        }

        let (_, name) = key;
        match self.namespaces_that_fit(key) {
            [] => Ok(None),
            [only] => Ok(self.objects.get(&(only.clone(), name.clone()))),
            several => {
                Err(AmbiguityError::Namespaces(several.iter().map(String::as_str).collect()))
            }
        }
    }

    /// Returns the objects that a manifest may replace once the placeholders in names and
    /// namespaces are replaced, each with such a placeholder.
    pub(super) fn candidates<'s>(&'s self, key: &'s EtcdKey) -> Vec<(&'s str, &'s Value)> {
        let mut keys: Vec<&EtcdKey> = if has_placeholder(key) {
            self.keys().collect()
        } else {
            self.keys_with_placeholder
                .get_or_init(|| self.keys().filter(|key| has_placeholder(key)).cloned().collect())
                .iter()
                .collect()
        };

        keys.sort_unstable();
        keys.into_iter()
            .filter_map(|other| Some((hiding_placeholder(key, other)?, self.objects.get(other)?)))
            .collect()
    }

    /// Returns the namespaces of the objects that a key may mean: the key's own if the name is
    /// stored there, otherwise the empty one if the name is stored without a namespace. Failing
    /// both, a key without a namespace may mean any object with its name.
    pub(super) fn namespaces_that_fit(&self, (own, name): &EtcdKey) -> &[String] {
        let by_name = self.namespaces.get_or_init(|| self.index_namespaces());

        let all = by_name.get(name).map_or(&[][..], Vec::as_slice);
        match all.binary_search(own).or_else(|_| all.binary_search(&String::new())) {
            Ok(at) => all.get(at..=at).unwrap_or_default(),
            Err(_) if own.is_empty() => all,
            Err(_) => &[],
        }
    }

    fn index_namespaces(&self) -> HashMap<String, Vec<String>> {
        let mut by_name: HashMap<String, Vec<String>> = HashMap::new();
        for (namespace, name) in self.objects.keys() {
            by_name.entry(name.clone()).or_default().push(namespace.clone());
        }
        for namespaces in by_name.values_mut() {
            namespaces.sort_unstable();
        }

        by_name
    }
}

impl Lint {
    /// Reads the Etcds in a text as the objects that manifests replace. If two Etcds have the same
    /// name, the later one counts. Also returns findings about the text, because an update of an
    /// Etcd that can't be read would look like a creation.
    pub fn stored(&self, source: Source) -> (Stored, Linted) {
        let is_skipped = super::is_large_without_etcd(source.text());
        let file = reader::read(if is_skipped { "" } else { source.text() });
        let mut objects = HashMap::new();
        let mut findings = Vec::new();

        let roots = file.documents.iter().map(|document| document.root(source.text()));
        for subject in roots.flat_map(select::subjects) {
            objects.extend(
                keyed_etcd(&subject, self.namespace.as_deref())
                    .map(|(key, part)| (key, part.value())),
            );
            match subject {
                Subject::Foreign { why: select::Foreign::Join(_), .. }
                | Subject::Etcd(_)
                | Subject::Review(_)
                | Subject::Other(_) => {}
                Subject::Foreign { part, why } => findings.push(own::foreign_etcd(part, &why)),
                Subject::Wrapped { part, within } => findings.push(own::wrapped_etcd(part, within)),
                Subject::Unknown { field, placeholder, .. } => {
                    findings.push(own::variable(
                        field.location().span,
                        &own::not_replaced(placeholder),
                    ));
                }
            }
        }

        (
            Stored { objects, ..Stored::default() },
            self.report(source, findings, Counts::default(), &file),
        )
    }
}

fn has_placeholder((namespace, name): &EtcdKey) -> bool {
    placeholder::find(namespace).is_some() || placeholder::find(name).is_some()
}

/// Returns the key and the object of a subject that is an Etcd, or may be one.
pub(super) fn keyed_etcd<'d>(
    subject: &Subject<'d>,
    namespace: Option<&str>,
) -> Option<(EtcdKey, Part<'d>)> {
    match *subject {
        Subject::Etcd(manifest) => Some((key(manifest, namespace), manifest.part)),
        Subject::Unknown { part, .. } => Some((own_key(part, namespace), part)),
        _ => None,
    }
}

/// Returns a manifest with the status of a complete join. Returns `None` if the Etcd joins no
/// cluster.
pub(super) fn as_joined(manifest: &Value) -> Option<Value> {
    manifest
        .pointer("/spec/etcd/bootstrapWithExistingCluster")
        .filter(|block| block.is_object())?;
    let mut joined = manifest.clone();
    let status = json!({"conditions": [{"type": BOOTSTRAPPED, "status": "True"}]});
    joined.as_object_mut()?.insert("status".to_owned(), status);
    Some(joined)
}

/// Returns the key of a manifest, with its wrapper. `namespace` is the default namespace.
pub(super) fn key(manifest: Manifest<'_>, namespace: Option<&str>) -> EtcdKey {
    let (namespace, name) = own_key(manifest.part, namespace);
    let Some(wrapper) = manifest.wrapper else { return (namespace, name) };
    let kind = wrapper.text_of("kind").unwrap_or_default();
    (namespace, format!("{name} in {kind} {}", format_key(&own_key(wrapper, None))))
}

/// Returns the placeholder that hides whether two keys mean the same object. Returns `None` if the
/// objects certainly differ.
pub(super) fn hiding_placeholder<'k>(
    (namespace, name): &'k EtcdKey,
    (other_namespace, other_name): &'k EtcdKey,
) -> Option<&'k str> {
    let may_share_namespace =
        namespace.is_empty() || other_namespace.is_empty() || may_equal(namespace, other_namespace);
    if !may_share_namespace || !may_equal(name, other_name) {
        return None;
    }

    let mut differing = [(name, other_name), (namespace, other_namespace)]
        .into_iter()
        .filter(|(one, other)| one != other);
    differing.find_map(|(one, other)| placeholder::find(one).or_else(|| placeholder::find(other)))
}

/// Formats a key as `namespace/name`, or as the name alone.
pub(super) fn format_key((namespace, name): &EtcdKey) -> String {
    if namespace.is_empty() { name.clone() } else { format!("{namespace}/{name}") }
}

/// Returns the key in an object's own metadata, without any wrapper.
pub(super) fn own_key(object: Part<'_>, namespace: Option<&str>) -> EtcdKey {
    let metadata = object.field("metadata");
    let text = |name: &str| metadata?.text_of(name).filter(|text| !text.is_empty());
    let namespace = text("namespace").or(namespace).unwrap_or_default();
    // In `metadata: ${METADATA}`, the placeholder serves as the name.
    let name = text("name").or_else(|| metadata?.text());
    (namespace.to_owned(), name.unwrap_or_default().to_owned())
}
