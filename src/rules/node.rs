//! A value within one of Kubernetes' own types, and the checks that the rules about these types share.

use std::fmt::Display;
use std::ops::RangeInclusive;

use serde_json::Value;

use super::report::Report;
use crate::etcd::raw::items_of;
use crate::etcd::{Path, is_label_value, is_qualified_name};

/// A value and its path, which becomes text only for a violation. Each check passes over a value of the wrong type.
#[derive(Clone, Copy)]
pub(super) struct Node<'p, 'v> {
    pub(super) path: Path<'p>,
    pub(super) value: &'v Value,
}

impl<'v> Node<'_, 'v> {
    pub(super) const fn new(path: &'static str, value: &'v Value) -> Self {
        Self { path: Path::Field(&Path::Root, path), value }
    }

    pub(super) fn field(&self, name: &'static str) -> Node<'_, 'v> {
        Node { path: Path::Field(&self.path, name), value: &self.value[name] }
    }

    /// Returns a field, or `null` if it is an empty string. Kubernetes takes that for absent.
    pub(super) fn given(&self, name: &'static str) -> Node<'_, 'v> {
        let field = self.field(name);
        if field.value == "" { Node { value: &Value::Null, ..field } } else { field }
    }

    pub(super) fn items(&self) -> impl Iterator<Item = Node<'_, 'v>> {
        items_of(self.value)
            .iter()
            .enumerate()
            .map(|(at, value)| Node { path: Path::Index(&self.path, at), value })
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (&'v str, Node<'_, 'v>)> {
        let entries = self.value.as_object().into_iter().flatten();
        entries.map(|(key, value)| (key.as_str(), Node { path: Path::Entry(&self.path, key), value }))
    }

    /// Returns the names of the fields that have a value.
    pub(super) fn set_fields(&self) -> impl Iterator<Item = &'v str> {
        self.entries().filter(|(_, field)| field.is_set()).map(|(name, _)| name)
    }

    pub(super) fn text(&self) -> &'v str {
        self.value.as_str().unwrap_or_default()
    }

    pub(super) fn is_set(&self) -> bool {
        !self.value.is_null()
    }

    /// Reports an object that lacks a field, or has it empty.
    pub(super) fn require(&self, name: &'static str, detail: &str, report: &mut Report) {
        let field = self.given(name);
        if self.value.is_object() && (!field.is_set() || field.value.as_array().is_some_and(Vec::is_empty)) {
            report.required(field.path, detail);
        }
    }

    /// Reports a string that isn't valid.
    pub(super) fn check_text(
        &self,
        is_valid: impl Fn(&str) -> bool,
        detail: impl Display,
        report: &mut Report,
    ) {
        if self.value.as_str().is_some_and(|text| !is_valid(text)) {
            report.invalid(self.path, self.text(), detail);
        }
    }

    pub(super) fn check_key(&self, report: &mut Report) {
        self.check_text(is_qualified_name, NO_KEY, report);
    }

    pub(super) fn check_value(&self, report: &mut Report) {
        self.check_text(
            is_label_value,
            "is no value of a label; write at most 63 of A-Z a-z 0-9 - _ .",
            report,
        );
    }

    pub(super) fn check_labels(&self, report: &mut Report) {
        for (key, value) in self.entries() {
            if !is_qualified_name(key) {
                report.invalid(value.path, key, NO_KEY);
            }
            value.check_value(report);
        }
    }

    pub(super) fn check_word(&self, words: &[&str], report: &mut Report) {
        if self.value.as_str().is_some_and(|text| !words.contains(&text)) {
            report.not_supported(self.path, self.text(), format_args!("write one of {}", words.join(", ")));
        }
    }

    pub(super) fn check_number(&self, valid: RangeInclusive<i64>, detail: &str, report: &mut Report) {
        if let Some(number) = self.value.as_i64().filter(|number| !valid.contains(number)) {
            report.invalid_number(self.path, number, detail);
        }
    }

    pub(super) fn forbid_if(&self, is_forbidden: bool, detail: &str, report: &mut Report) {
        if is_forbidden {
            report.forbidden(self.path, detail);
        }
    }
}

const NO_KEY: &str = "is no key of a label; write one such as \"kubernetes.io/hostname\"";
