//! Selects the objects of a document that are validated.

use std::borrow::Cow;

use super::wrapped;
use crate::base::text::placeholder;
use crate::base::text::typos::is_similar;
use crate::etcd::json::audit::content::ANY;
use crate::etcd::{GROUP, KIND, VERSION};
use crate::lint::manifest::Part;

/// Kind of the reviews that are validated as the server does.
const REVIEW_KIND: &str = "AdmissionReview";
/// The name under which objects without a kind are counted.
pub(super) const WITHOUT_KIND: &str = "document without a kind";

/// What is done with an object.
pub(super) enum Subject<'d> {
    /// An Etcd, which is validated as a manifest.
    Etcd(Manifest<'d>),
    /// An AdmissionReview, which is validated as in the server.
    Review(Part<'d>),
    /// An object that looks like an Etcd, but to which no rule applies.
    Foreign {
        /// The object.
        part: Part<'d>,
        /// Why no rule applies.
        why: Foreign<'d>,
    },
    /// An Etcd within another object, where the Etcd may not be complete.
    Wrapped {
        /// The Etcd, or the string that contains the Etcd.
        part: Part<'d>,
        /// The kind of the other object.
        within: &'d str,
    },
    /// An object that may be an Etcd, but has a placeholder such as `${KIND}` in `kind` or
    /// `apiVersion`.
    Unknown {
        /// The object.
        part: Part<'d>,
        /// The field that isn't known.
        field: Part<'d>,
        /// The placeholder in the field.
        placeholder: &'d str,
    },
    /// An object that is skipped. Contains the kind.
    Other(String),
}

/// An Etcd that is validated.
#[derive(Clone, Copy)]
pub(super) struct Manifest<'d> {
    pub(super) part: Part<'d>,
    /// The object that contains the Etcd, and whose controller creates the Etcd.
    pub(super) wrapper: Option<Part<'d>>,
}

/// Why an object that looks like an Etcd isn't validated.
pub(super) enum Foreign<'d> {
    /// The object has another group or version. Contains the `apiVersion`, empty if there is none.
    Version(&'d str),
    /// The object has etcd-druid's group, and a kind similar to `Etcd`. Contains the kind, empty if
    /// there is none.
    Kind(&'d str),
    /// The object is an Etcd, but in a list whose items aren't validated.
    Listed,
    /// The object is no Etcd, but has `bootstrapWithExistingCluster`. Contains that block.
    Join(Part<'d>),
}

/// Returns the objects of a document, and the items of lists one by one.
pub(super) fn subjects(root: Part<'_>) -> Vec<Subject<'_>> {
    let mut found = Vec::new();
    if let Some(rendered) = rendered_objects(root) {
        rendered.for_each(|object| collect_subjects(object, None, &mut found));
    } else if !root.is_null() {
        collect_subjects(root, None, &mut found);
    }
    found
}

/// Lists the Etcd and its objects, if a document is the output of `render`.
pub(super) fn rendered_objects(root: Part<'_>) -> Option<impl Iterator<Item = Part<'_>>> {
    let etcd = root.field("etcd").filter(|etcd| etcd.text_of("kind") == Some(KIND))?;
    let objects = root.field("objects").filter(Part::is_list)?;
    root.field("kind").is_none().then(|| std::iter::once(etcd).chain(objects.items()))
}

/// Kind and `apiVersion` of list items that have none themselves.
type Inherited<'d> = Option<(&'d str, &'d str)>;

fn collect_subjects<'d>(part: Part<'d>, inherited: Inherited<'d>, found: &mut Vec<Subject<'d>>) {
    let (kind, api_version) = match (part.text_of("kind"), inherited) {
        (None, Some((kind, api_version))) => (Some(kind), api_version),
        (kind, _) => (kind, part.text_of("apiVersion").unwrap_or_default()),
    };
    let items = part.field("items").filter(Part::is_list);

    if let Some(unknown) = unknown_type(part) {
        return found.push(unknown);
    }

    match (kind, items) {
        (Some(kind), Some(items)) if kind.ends_with("List") => {
            let of_items = kind.strip_suffix("List").filter(|kind| !kind.is_empty());
            let inherited = of_items.map(|kind| (kind, api_version));
            items.items().for_each(|item| collect_subjects(item, inherited, found));
        }
        (Some(KIND), _) => found.push(classify_etcd(part, api_version)),
        (Some(REVIEW_KIND), _) if is_response(part) => {
            found.push(Subject::Other(format!("answered {REVIEW_KIND}")));
        }
        (Some(REVIEW_KIND), _) => found.push(Subject::Review(part)),
        // Probably an Etcd whose kind is missing or mistyped.
        (kind, _)
            if is_druid_group(api_version)
                && (kind.is_none_or(is_nearly_etcd) || find_join(part).is_some()) =>
        {
            found.push(Subject::Foreign { part, why: Foreign::Kind(kind.unwrap_or_default()) });
        }
        (kind, _) => found.extend(classify_other(part, kind)),
    }
}

/// Recognizes an object that may be an Etcd once a placeholder in `kind` or `apiVersion` is
/// replaced.
fn unknown_type(part: Part<'_>) -> Option<Subject<'_>> {
    let kind = part.text_of("kind")?;
    let api_version = part.text_of("apiVersion")?;

    // By default, SOPS encrypts the values of `kind` and `apiVersion`, but no keys. So the keys may
    // be the only hint: an Etcd has `replicas`, but unlike a Deployment no `template`.
    let has = |name| part.field("spec").is_some_and(|spec| spec.field(name).is_some());
    let looks_like_etcd =
        kind == KIND || is_druid_group(api_version) || (has("replicas") && !has("template"));
    let may_become_etcd = placeholder::may_equal(kind, KIND)
        && placeholder::may_equal(api_version, &format!("{GROUP}/{VERSION}"));
    if !looks_like_etcd || !may_become_etcd {
        return None;
    }

    ["kind", "apiVersion"].into_iter().find_map(|name| {
        let field = part.field(name)?;
        Some(Subject::Unknown { part, field, placeholder: placeholder::find(field.text()?)? })
    })
}

/// Whether a review is a response: a webhook has already answered, and the request is gone.
fn is_response(review: Part<'_>) -> bool {
    review.field("request").is_none() && review.field("response").is_some()
}

fn classify_etcd<'d>(part: Part<'d>, api_version: &'d str) -> Subject<'d> {
    match api_version.split_once('/') {
        Some((GROUP, VERSION)) => Subject::Etcd(Manifest { part, wrapper: None }),
        _ => Subject::Foreign { part, why: Foreign::Version(api_version) },
    }
}

fn is_druid_group(api_version: &str) -> bool {
    to_half_width(api_version).split_once('/').is_some_and(|(group, _)| group == GROUP)
}

/// Replaces the full-width forms of ASCII characters, which East Asian input methods produce, and
/// removes white space.
pub(super) fn to_half_width(text: &str) -> String {
    const OFFSET: u32 = 'Ａ' as u32 - 'A' as u32;

    let visible = text.chars().filter(|character| !character.is_whitespace());
    visible
        .filter_map(|character| match character {
            '！'..='～' => char::from_u32(u32::from(character) - OFFSET),
            _ => Some(character),
        })
        .collect()
}

fn is_nearly_etcd(kind: &str) -> bool {
    is_similar(&to_half_width(kind).to_lowercase(), &KIND.to_lowercase())
}

/// Skips an object, unless the object contains Etcds that would be overlooked. The first search
/// that finds something counts: items of a list, whole manifests in a known wrapper, Etcds at any
/// depth, and `bootstrapWithExistingCluster` outside an Etcd.
fn classify_other<'d>(part: Part<'d>, kind: Option<&'d str>) -> Vec<Subject<'d>> {
    let mut hidden: Vec<Subject<'d>> = find_list_items(part, kind)
        .into_iter()
        .flat_map(|list| list.items())
        .filter(|item| item.text_of("kind") == Some(KIND))
        .filter(|item| item.text_of("apiVersion").is_some_and(is_druid_group))
        .map(|part| Subject::Foreign { part, why: Foreign::Listed })
        .collect();

    let kind = kind.unwrap_or(WITHOUT_KIND);
    if hidden.is_empty() {
        hidden = find_wrapped_manifests(part);
    }
    if hidden.is_empty() {
        hidden.extend(
            wrapped::search(part).into_iter().map(|part| Subject::Wrapped { part, within: kind }),
        );
    }
    if hidden.is_empty() {
        hidden.extend(
            find_join(part).map(|join| Subject::Foreign { part, why: Foreign::Join(join) }),
        );
    }
    if hidden.is_empty() { vec![Subject::Other(kind.to_owned())] } else { hidden }
}

/// Finds `bootstrapWithExistingCluster` in an object.
fn find_join(object: Part<'_>) -> Option<Part<'_>> {
    /// Reaches `spec.template.spec.etcd`, but not the field's definition in a CRD's schema.
    const DEPTH_MAX: usize = 4;

    search_join(object, DEPTH_MAX)
}

fn search_join(part: Part<'_>, depth: usize) -> Option<Part<'_>> {
    if let Some(join) = part.field("bootstrapWithExistingCluster") {
        return (!join.is_null()).then_some(join);
    }
    let depth = depth.checked_sub(1)?;
    // Skip the values for a Helm chart, as in a `HelmRelease`: a template may put them in an Etcd.
    let fields =
        part.fields().filter(|(name, _)| !name.starts_with("values")).map(|(_, field)| field);
    fields.chain(part.items()).find_map(|child| search_join(child, depth))
}

/// Returns the Etcds among the whole manifests in an object.
fn find_wrapped_manifests(object: Part<'_>) -> Vec<Subject<'_>> {
    let mut found: Vec<Subject<'_>> =
        wrapped::manifests(object).into_iter().flat_map(subjects).collect();
    found.retain(|subject| !matches!(subject, Subject::Other(_)));
    for subject in &mut found {
        if let Subject::Etcd(manifest) = subject
            && !wrapped::is_template(object)
        {
            manifest.wrapper = Some(object);
        }
    }

    found
}

/// Returns the items of an object that was probably meant as a list of objects.
fn find_list_items<'d>(part: Part<'d>, kind: Option<&str>) -> Option<Part<'d>> {
    if part.is_list() {
        return Some(part);
    }
    let is_meant = kind.is_none_or(|kind| kind.eq_ignore_ascii_case("List"));
    part.field("items").filter(|items| is_meant && items.is_list())
}

/// Describes an object, such as `Etcd prod/main`. `namespace` is the default namespace.
pub(super) fn describe_etcd(part: Part<'_>, namespace: Option<&str>) -> String {
    let metadata = part.field("metadata");
    let text = |field| metadata?.text_of(field).map(|text| ANY.show(text));
    let name = text("name").map(Cow::into_owned);
    let name = name.or_else(|| text("generateName").map(|name| format!("{name}…")));
    match (text("namespace").as_deref().or(namespace), name) {
        (Some(namespace), Some(name)) => format!("{KIND} {namespace}/{name}"),
        (None, Some(name)) => format!("{KIND} {name}"),
        (_, None) => format!("{KIND} without a name"),
    }
}
