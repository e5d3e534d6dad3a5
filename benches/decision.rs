//! The decision in process, each beside a bare borrowed parse of the same bytes.
//!
//! `cargo bench --bench decision` prints for each body: `decide` (bytes in, answer out), `parse`
//! (the same bytes into a tree that borrows from them, and nothing else) and `skip` (the same bytes
//! checked to be JSON: the floor).
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::indexing_slicing,
    reason = "a benchmark"
)]

use etcd_warden::Stage;
use etcd_warden::admission::{Audited, Policy, review};
use etcd_warden::rules::Settings;
use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::borrow::Cow;
use std::hint::black_box;

mod bodies;
mod timing;

/// A JSON value that borrows its strings.
enum Tree<'a> {
    Null,
    Bool(#[allow(dead_code)] bool),
    Number(#[allow(dead_code)] f64),
    Text(#[allow(dead_code)] Cow<'a, str>),
    List(#[allow(dead_code)] Vec<Self>),
    Object(#[allow(dead_code)] Vec<(Self, Self)>),
}

impl<'de> Deserialize<'de> for Tree<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Builder;

        impl<'de> Visitor<'de> for Builder {
            type Value = Tree<'de>;
            fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str("JSON")
            }
            fn visit_unit<E>(self) -> Result<Self::Value, E> {
                Ok(Tree::Null)
            }
            fn visit_bool<E>(self, value: bool) -> Result<Self::Value, E> {
                Ok(Tree::Bool(value))
            }
            #[allow(clippy::cast_precision_loss)]
            fn visit_i64<E>(self, value: i64) -> Result<Self::Value, E> {
                Ok(Tree::Number(value as f64))
            }
            #[allow(clippy::cast_precision_loss)]
            fn visit_u64<E>(self, value: u64) -> Result<Self::Value, E> {
                Ok(Tree::Number(value as f64))
            }
            fn visit_f64<E>(self, value: f64) -> Result<Self::Value, E> {
                Ok(Tree::Number(value))
            }
            fn visit_borrowed_str<E>(self, value: &'de str) -> Result<Self::Value, E> {
                Ok(Tree::Text(Cow::Borrowed(value)))
            }
            fn visit_str<E>(self, value: &str) -> Result<Self::Value, E> {
                Ok(Tree::Text(Cow::Owned(value.to_owned())))
            }
            fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
                let mut items = Vec::new();
                while let Some(item) = list.next_element()? {
                    items.push(item);
                }
                Ok(Tree::List(items))
            }
            fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
                let mut entries = Vec::new();
                while let Some(entry) = object.next_entry()? {
                    entries.push(entry);
                }
                Ok(Tree::Object(entries))
            }
        }
        deserializer.deserialize_any(Builder)
    }
}

fn main() {
    let settings = Settings::default();
    let policy = Policy::new(settings, Audited::Rejections);
    for (name, body) in bodies::all() {
        let body = body.as_bytes();
        let [decide, parse, skip] = timing::median_times([
            &|| drop(black_box(review(Stage::Validate, black_box(body), &policy).unwrap())),
            &|| drop(black_box(serde_json::from_slice::<Tree<'_>>(black_box(body)).unwrap())),
            &|| assert!(serde_json::from_slice::<IgnoredAny>(black_box(body)).is_ok()),
        ]);

        let ratio = decide.div_duration_f64(parse);
        println!(
            "{name}: decide {decide:.1?}, parse {parse:.1?}, skip {skip:.1?}; decide ÷ parse \
             {ratio:.2}"
        );
    }
}
