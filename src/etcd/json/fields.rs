//! Macros that declare the structs of the resource, with the JSON name of every field.
//!
//! A declaration generates the struct, its parsing from JSON, the search for values of the wrong
//! type, its JSON, and the table that maps Rust field names to JSON names.
//!
//! What a macro expands to is compiled once for each struct or field. So put logic into a
//! function, if possible without type parameters, and let the macro call it.

use super::field::{Field, Wrong};
use super::path::Path;
use super::raw::Raw;
use super::scalar::{Int, IntOrText, StringMap, Text};
use serde_json::{Value, json};

/// Receives every value of the wrong JSON type, with its path.
pub(crate) type Visit<'v> = dyn FnMut(&Path<'_>, &Wrong) + 'v;

/// Generic access to a parsed value: its parts of the wrong JSON type, its JSON, and its fields.
pub(crate) trait Walk {
    /// Calls `visit` for each value of the wrong type in this value, in the order of declaration.
    fn walk(&self, _path: &Path<'_>, _visit: &mut Visit<'_>) {}

    /// Returns the value as JSON. Values of the wrong type are absent.
    fn json(&self) -> Value;

    /// Returns a field of a struct, by its JSON name.
    fn field(&self, _name: &str) -> Option<&dyn Walk> {
        None
    }
}

/// A value without fields or entries.
trait Scalar: serde::Serialize {}

impl Scalar for Text<'_> {}
impl Scalar for IntOrText<'_> {}
impl Scalar for bool {}
impl<const BITS: u32> Scalar for Int<BITS> {}

impl<T: Scalar> Walk for T {
    fn json(&self) -> Value {
        json!(self)
    }
}

impl Walk for Raw {
    fn json(&self) -> Value {
        self.value()
    }
}

impl<T: Walk> Walk for Field<T> {
    fn walk(&self, path: &Path<'_>, visit: &mut Visit<'_>) {
        match self {
            Self::Absent => {}
            Self::Wrong(wrong) => visit(path, wrong),
            Self::Set(value) => value.walk(path, visit),
        }
    }

    fn json(&self) -> Value {
        self.get().map_or_default(T::json)
    }

    fn field(&self, name: &str) -> Option<&dyn Walk> {
        self.get()?.field(name)
    }
}

impl<T: Walk> Walk for Vec<Field<T>> {
    fn walk(&self, path: &Path<'_>, visit: &mut Visit<'_>) {
        for (index, item) in self.iter().enumerate() {
            item.walk(&Path::Index(path, index), visit);
        }
    }

    fn json(&self) -> Value {
        self.iter().map(Walk::json).collect()
    }
}

impl Walk for StringMap<'_> {
    fn walk(&self, path: &Path<'_>, visit: &mut Visit<'_>) {
        for (key, value) in &self.0 {
            value.walk(&Path::Entry(path, key), visit);
        }
    }

    fn json(&self) -> Value {
        self.0.iter().map(|(key, value)| (key.as_ref(), value.json())).collect()
    }
}

/// Returns the fields that are set as a JSON object.
pub(crate) fn to_object(fields: &[(&str, &dyn Walk)]) -> Value {
    let fields = fields.iter().map(|(name, field)| (*name, field.json()));
    fields.filter(|(_, value)| !value.is_null()).collect()
}

/// Declares a struct that is read from JSON. `impl 'a;` names the lifetime of the JSON text. The
/// literal after the struct's name is the expected type in messages about a value of the wrong
/// type.
macro_rules! read {
    (
        impl $de:lifetime;
        $(#[$meta:meta])*
        $vis:vis struct $name:ident $(<$lt:lifetime>)? = $expected:literal {
            $( $(#[$field_meta:meta])* $key:literal => $field:ident: $type:ty, )*
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, Default, PartialEq, validator::Validate)]
        // `kubectl explain` shows a field's documentation unchanged, and doesn't render Markdown.
        #[allow(clippy::doc_markdown, rustdoc::bare_urls, rustdoc::invalid_html_tags)]
        $vis struct $name $(<$lt>)? {
            $( $(#[$field_meta])* $vis $field: $crate::etcd::json::field::Field<$type>, )*
        }

        impl $(<$lt>)? $name $(<$lt>)? {
            /// Rust name and JSON name of every field.
            #[allow(dead_code)] // unused for an AdmissionReview itself
            $vis const FIELDS: &'static [(&'static str, &'static str)] = &[ $( (stringify!($field), $key), )* ];
        }

        impl<$de> $crate::etcd::json::field::Decode<$de> for $name $(<$lt>)? {
            const EXPECTED: &'static str = $expected;

            fn object<A: serde::de::MapAccess<$de>>(
                mut object: A,
            ) -> Result<$crate::etcd::json::field::Field<Self>, A::Error> {
                let mut read = Self::default();
                while let Some($crate::etcd::json::scalar::JsonKey(key)) = object.next_key()? {
                    match &*key {
                        $( $key => read.$field = object.next_value()?, )*
                        _ => {
                            object.next_value::<serde::de::IgnoredAny>()?;
                        }
                    }
                }
                Ok($crate::etcd::json::field::Field::Set(read))
            }
        }

        impl $(<$lt>)? $crate::etcd::json::fields::Walk for $name $(<$lt>)? {
            fn walk(&self, path: &$crate::etcd::json::path::Path<'_>, visit: &mut $crate::etcd::json::fields::Visit<'_>) {
                $( self.$field.walk(&$crate::etcd::json::path::Path::Field(path, $key), visit); )*
            }

            fn json(&self) -> serde_json::Value {
                $crate::etcd::json::fields::to_object(&[ $( ($key, &self.$field), )* ])
            }

            fn field(&self, name: &str) -> Option<&dyn $crate::etcd::json::fields::Walk> {
                match name {
                    $( $key => Some(&self.$field), )*
                    _ => None,
                }
            }
        }
    };
}
pub(crate) use read;

/// Declares a struct of the resource. One declaration generates:
///
/// - the borrowed struct, which rules read, and which tolerates values of the wrong type;
/// - the owned struct, which the controller reads and writes, and the conversion from the borrowed
///   struct;
/// - the description in the CRD, which `kubectl explain` shows.
///
/// A field is declared as `"jsonName" => rust_name: Type`, where the type may be followed by
///
/// - `?`, if the owned struct must tell an absent value from an empty value (`Option`);
/// - `as Other`, its type in the CRD and in the owned struct. Without it, `Text` becomes `String`,
///   `StringMap` a `BTreeMap`, and `Int32` and `Int64` become `i32` and `i64`;
/// - `= value`, its default in the CRD and in the owned struct.
///
/// Each field of the spec also has `#[effect(…)]`, with the possible effects of a change: see
/// [`super::declaration::Effect`]. The audit log records a field's strings only if `#[audit(…)]`
/// names their [content](crate::etcd::json::audit::content).
///
/// A list is written as `[Type]`. Two optional sections follow the struct:
///
/// - `read { … }` has the fields that only the borrowed struct gets. Where the owned side needs
///   one, a hand-written wrapper such as `PeerTls` adds it;
/// - `unread { … }` has the fields that only the owned struct gets, since no rule reads them.
macro_rules! resource {
    (
        impl $de:lifetime;
        $(#[$meta:meta])*
        $vis:vis struct $name:ident $(<$lt:lifetime>)?, $owned:ident = $expected:literal {
            $(
                $(#[doc = $doc:literal])+
                $(#[effect $effects:tt])?
                $(#[audit($content:ident)])?
                $(#[validate $check:tt])?
                // A macro can only repeat an optional `?` if its group has a variable. `$none` is
                // that variable, and never matches anything.
                $key:literal => $field:ident: $type:tt $(<$of:lifetime>)? $(? $($none:lifetime)?)?
                    $(as $other:tt)? $(= $default:expr)?,
            )*
        }
        $(read { $($read:tt)* })?
        $(unread { $($unread:tt)* })?
    ) => {
        $crate::etcd::json::fields::read! {
            impl $de;
            $(#[$meta])*
            $vis struct $name $(<$lt>)? = $expected {
                $(
                    $(#[doc = $doc])+
                    $(#[validate $check])?
                    $key => $field: $crate::etcd::json::fields::borrowed!($type $(<$of>)?),
                )*
                $($($read)*)?
            }
        }

        $crate::etcd::json::fields::owned! {
            $(#[$meta])*
            $vis struct $owned {
                $(
                    $(#[doc = $doc])+
                    $(#[effect $effects])?
                    $(#[audit($content)])?
                    $(#[validate $check])?
                    $key => $field: $type $(<$of>)? $(? $($none)?)? $(as $other)? $(= $default)?,
                )*
                $($($unread)*)?
            }
        }

        impl $(<$lt>)? $crate::etcd::json::own::Own<$owned> for $name $(<$lt>)? {
            fn own(&self, other: Option<&Self>) -> Option<$owned> {
                let mut owned = $owned::default();
                $(
                    let value: Option<$crate::etcd::json::fields::owned_type!($type $(<$of>)? $(as $other)?)> =
                        self.$field.own(other.map(|other| &other.$field));
                    if let Some(value) = value {
                        owned.$field = value.into();
                    }
                )*
                Some(owned)
            }
        }
    };
}
pub(crate) use resource;

/// Declares an owned struct of the resource and its description in the CRD, with the fields of
/// [`resource!`].
macro_rules! owned {
    (
        $(#[$meta:meta])*
        $vis:vis struct $name:ident {
            $(
                $(#[doc = $doc:literal])+
                $(#[effect($($effect:ident $(($why:literal))?),+)])?
                $(#[audit($content:ident)])?
                $(#[validate $check:tt])?
                // `$none` only marks the `?`, as in `resource!`.
                $key:literal => $field:ident: $type:tt $(<$of:lifetime>)? $(? $($none:lifetime)?)?
                    $(as $other:tt)? $(= $default:expr)?,
            )*
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        #[serde(default)]
        #[allow(clippy::struct_field_names, reason = "the names are those of the API")]
        #[allow(clippy::doc_markdown, rustdoc::bare_urls, rustdoc::invalid_html_tags)] // as above
        $vis struct $name {
            $(
                $(#[doc = $doc])+
                #[serde(rename = $key)]
                $vis $field: $crate::etcd::json::fields::optional!(
                    [$($($none)? optional)?]
                    $crate::etcd::json::fields::owned_type!($type $(<$of>)? $(as $other)?)
                ),
            )*
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $( $field: $crate::etcd::json::fields::default!($($default)?), )* }
            }
        }

        impl $crate::etcd::json::schema::Schema for $name {
            fn schema() -> serde_json::Value {
                $crate::etcd::json::schema::object(vec![
                    $(
                        $crate::etcd::json::schema::property(
                            $key,
                            <$crate::etcd::json::fields::described!($type $(<$of>)? $(as $other)?)>::schema(),
                            &[$($doc,)+ $(&$crate::etcd::json::declaration::describe(&[$($crate::etcd::json::declaration::Effect::$effect $(($why))?),+]))?],
                            &[$(serde_json::json!($default))?],
                        ),
                    )*
                ])
            }

            fn layout(_: $crate::etcd::json::audit::Content) -> $crate::etcd::json::audit::Layout {
                $crate::etcd::json::audit::Layout::Object(vec![
                    $((
                        $key,
                        <$crate::etcd::json::fields::described!($type $(<$of>)? $(as $other)?) as $crate::etcd::json::schema::Schema>::layout(
                            $crate::etcd::json::fields::content!($($content)?),
                        ),
                    ),)*
                ])
            }

            fn fields() -> Vec<$crate::etcd::json::declaration::Declared> {
                vec![
                    $(
                        $crate::etcd::json::schema::declare::<$crate::etcd::json::fields::described!($type $(<$of>)? $(as $other)?)>(
                            [stringify!($field), $key],
                            &[$($($crate::etcd::json::declaration::Effect::$effect $(($why))?),+)?],
                            $crate::etcd::json::fields::check!($($check)?),
                        ),
                    )*
                ]
                .concat()
            }

            fn find_changes([old, new]: [&Self; 2], path: &$crate::etcd::json::path::Path<'_>, found: &mut Vec<$crate::etcd::json::declaration::Changed>) {
                $(
                    $crate::etcd::json::schema::compare::<$crate::etcd::json::fields::owned_type!($type $(<$of>)? $(as $other)?)>(
                        [(&old.$field).into(), (&new.$field).into()],
                        &$crate::etcd::json::path::Path::Field(path, $key),
                        &[$($($crate::etcd::json::declaration::Effect::$effect $(($why))?),+)?],
                        found,
                    );
                )*
            }
        }
    };
}
pub(crate) use owned;

/// Expands to the type of a field in the borrowed struct.
macro_rules! borrowed {
    ([$item:ident $(<$of:lifetime>)?]) => { Vec<$crate::etcd::json::field::Field<$item $(<$of>)?>> };
    ($type:ident $(<$of:lifetime>)?) => { $type $(<$of>)? };
}
pub(crate) use borrowed;

/// Expands to the type that describes a field in the CRD.
macro_rules! described {
    ($type:tt $(<$of:lifetime>)? as $other:tt) => { $crate::etcd::json::fields::described!($other) };
    ([$($item:tt)+]) => { Vec<$crate::etcd::json::fields::described!($($item)+)> };
    (Text<$of:lifetime>) => { String };
    (IntOrText<$of:lifetime>) => { IntOrText<'static> };
    (StringMap<$of:lifetime>) => { std::collections::BTreeMap<String, String> };
    (Int32) => { i32 };
    (Int64) => { i64 };
    ($type:ident<$of:lifetime>) => {
        compile_error!(concat!("name this field's owned type: add `as Owned", stringify!($type), "`"))
    };
    ($type:ty) => { $type };
}
pub(crate) use described;

/// Expands to the type of a field's value in the owned struct. It equals the type of `described!`,
/// except for `Time` and `Named`, which exist only for the CRD.
///
/// It names each type directly. With an associated type such as `<Text<'static> as Trait>::Owned`
/// in a struct, incremental builds crash rustc with "unstable fingerprints".
/// `tests/run incremental` checks that they work.
macro_rules! owned_type {
    ($type:tt $(<$of:lifetime>)? as $other:tt) => { $crate::etcd::json::fields::owned_type!($other) };
    ([$($item:tt)+]) => { Vec<$crate::etcd::json::fields::owned_type!($($item)+)> };
    (Time) => { String };
    (Named<$type:ty>) => { serde_json::Value };
    ($($type:tt)+) => { $crate::etcd::json::fields::described!($($type)+) };
}
pub(crate) use owned_type;

/// Expands to a type, or to an `Option` of it.
macro_rules! optional {
    ([] $type:ty) => { $type };
    ([optional] $type:ty) => { Option<$type> };
}
pub(crate) use optional;

/// Expands to the value of an absent field in the owned struct.
macro_rules! default {
    () => {
        Default::default()
    };
    ($value:expr) => {
        $crate::etcd::json::schema::default_value(serde_json::json!($value))
    };
}
pub(crate) use default;

/// Expands to the check that `#[validate(…)]` names. `None` for `nested`, or without the attribute.
macro_rules! check {
    ((custom(function = checks::$name:ident))) => {
        Some($crate::etcd::json::declaration::ValueCheck::$name)
    };
    ($((nested))?) => {
        None
    };
}
pub(crate) use check;

/// Expands to the content that `#[audit(…)]` names, if any.
macro_rules! content {
    ($name:ident) => {
        $crate::etcd::json::audit::content::$name
    };
    () => {
        $crate::etcd::json::audit::Content::Unknown
    };
}
pub(crate) use content;
