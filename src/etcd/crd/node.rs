//! Finds fields in a schema by their paths, such as
//! `spec.etcd.bootstrapWithExistingCluster.members[].name`. `[]` is a list's entry, `{}` a map's
//! value, and the empty path the object itself.

use serde_json::Value;

/// The error for a path that doesn't exist in the schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the schema has no field {0:?}")]
pub struct SchemaPathError(String);

/// Returns the schema at a path.
pub(super) fn at<'s>(schema: &'s mut Value, path: &str) -> Result<&'s mut Value, SchemaPathError> {
    let path_error = || SchemaPathError(path.to_owned());
    path_segments(path).try_fold(schema, |schema, segment| {
        match segment {
            PathSegment::Property(name) => {
                schema.get_mut("properties").and_then(|properties| properties.get_mut(name))
            }
            PathSegment::Items => schema.get_mut("items"),
            PathSegment::Values => schema.get_mut("additionalProperties"),
        }
        .ok_or_else(path_error)
    })
}

/// Sets a keyword at a path.
pub(super) fn set(
    schema: &mut Value,
    path: &str,
    keyword: &str,
    value: Value,
) -> Result<(), SchemaPathError> {
    let node = at(schema, path)?.as_object_mut().ok_or_else(|| SchemaPathError(path.to_owned()))?;
    node.insert(keyword.to_owned(), value);
    Ok(())
}

/// Sets the description at a path.
pub(super) fn describe(
    schema: &mut Value,
    path: &str,
    description: &str,
) -> Result<(), SchemaPathError> {
    set(schema, path, "description", description.into())
}

enum PathSegment<'p> {
    Property(&'p str),
    Items,
    Values,
}

fn path_segments(path: &str) -> impl Iterator<Item = PathSegment<'_>> {
    path.split('.').filter(|part| !part.is_empty()).flat_map(|part| {
        let name = part.trim_end_matches("[]").trim_end_matches("{}");
        let inner = match part.get(name.len()..) {
            Some("[]") => Some(PathSegment::Items),
            Some("{}") => Some(PathSegment::Values),
            _ => None,
        };
        std::iter::once(PathSegment::Property(name)).chain(inner)
    })
}
