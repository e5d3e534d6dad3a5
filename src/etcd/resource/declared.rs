//! Lists the fields of the spec, from their declarations.

use std::sync::LazyLock;

use super::object::Spec;
use crate::etcd::json::declaration::{Declared, Effect};
use crate::etcd::json::schema::declare;

/// Lists all fields of the spec, each before those within it.
pub(crate) fn declared() -> &'static [Declared] {
    static ALL: LazyLock<Vec<Declared>> =
        LazyLock::new(|| declare::<Spec<'_>>("spec", &[Effect::OfFields], None));
    &ALL
}

/// Lists the blocks whose presence switches something on, and `spec.security`, which looks like one.
pub(crate) fn switches() -> &'static [&'static str] {
    static ALL: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let acting = declared().iter().filter(|field| {
            field.is_block
                && !matches!(field.effects, [Effect::OfFields | Effect::OfParent | Effect::Ignored(_)])
        });
        acting.map(|field| field.path.as_str()).chain(["spec.security"]).collect()
    });
    &ALL
}
