//! Lists the fields of the spec, from their declarations.

use std::sync::LazyLock;

use super::object::OwnedSpec;
use crate::etcd::json::declaration::{Declared, Effect};
use crate::etcd::json::schema::declare;

/// Lists all fields of the spec, each before its nested fields.
pub(crate) fn declared() -> &'static [Declared] {
    static ALL: LazyLock<Vec<Declared>> =
        LazyLock::new(|| declare::<OwnedSpec>(["spec"; 2], &[Effect::PerField], None));
    &ALL
}

/// Returns the JSON name of a field. [`validator::ValidationErrors`] contains the Rust name.
pub(crate) fn json_name(field: &str) -> &str {
    let declared = declared().iter().find(|declared| declared.rust_name == field);
    declared.and_then(|declared| declared.names.last()).map_or(field, |name| name)
}

/// Lists the blocks whose presence switches something on, and `spec.security`, which looks like
/// such a block.
pub(crate) fn switches() -> &'static [&'static str] {
    static ALL: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let acting = declared().iter().filter(|field| {
            field.is_block
                && !matches!(
                    field.effects,
                    [Effect::PerField | Effect::SameAsParent | Effect::Ignored(_)]
                )
        });
        acting.map(|field| field.path.as_str()).chain(["spec.security"]).collect()
    });
    &ALL
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checked_fields_and_their_parents_get_their_json_names() {
        let checked = || declared().iter().filter(|field| field.check.is_some());
        for field in
            declared().iter().filter(|field| checked().any(|it| it.names.starts_with(&field.names)))
        {
            assert_eq!(Some(&json_name(field.rust_name)), field.names.last(), "{}", field.path);
        }
    }
}
