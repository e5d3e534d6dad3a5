//! Prints keys as a table, or for programs.

use std::io::{BufWriter, Write as _, stdout};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use crate::backup::keys::state::{Values, Version};
use crate::base::text::{counted, escaped, printable};
use crate::base::util::table::aligned;
use crate::cli::CommandError;
use crate::cli::backup::failed;
use crate::cli::format::{Output, yaml, yaml_item};
use crate::cli::output::{ignore_closed_output, print_as_is, written};

pub(super) fn version_json(
    version: &Version,
    values: Option<&Values>,
) -> Result<Value, CommandError> {
    let mut json = json!({
        "createRevision": version.create_revision, "modRevision": version.mod_revision,
        "lease": format!("{:x}", version.lease), "size": version.size,
    });
    let object = version.object.as_ref().map(|object| {
        json!({
            "kind": object.kind,
            "namespace": object.namespace,
            "name": object.name,
            "uid": object.uid,
            "terminating": object.is_terminating,
            "encryptionKey": object.encryption.as_ref().map(|encryption| &encryption.key),
            "controlPlane": object.plane.as_ref().map(ToString::to_string),
        })
    });

    let value = values.map(|values| values.get(version)).transpose().map_err(failed)?;
    let value = value.map(|value| BASE64_STANDARD.encode(value));
    // A merge omits the fields that are null.
    json_patch::merge(&mut json, &json!({"object": object, "valueBase64": value}));
    Ok(json)
}

/// Adds `key` and `keyBase64` to the fields of an item.
pub(super) fn keyed(key: &[u8], mut fields: Value) -> Value {
    json_patch::merge(
        &mut fields,
        &json!({"key": printable(key), "keyBase64": BASE64_STANDARD.encode(key)}),
    );
    fields
}

pub(super) fn kind(version: Option<&Version>) -> String {
    version
        .and_then(|version| version.object.as_ref())
        .map_or_default(|object| escaped(&object.kind))
}

/// Prints an object with the fields of `head`, and with the items as `keys`. Only one item is in
/// memory at a time.
pub(super) fn print_document(
    output: Output,
    head: &Value,
    items: impl Iterator<Item = Result<Value, CommandError>>,
) -> Result<(), CommandError> {
    if output == Output::Yaml {
        let mut items = items.map(|item| yaml_item(&item?)).peekable();
        let keys = if items.peek().is_some() { "keys:\n" } else { "keys: []\n" };
        return print_all([Ok(yaml(head)? + keys)].into_iter().chain(items));
    }

    let head = head.to_string();
    let items = items
        .enumerate()
        .map(|(at, item)| Ok(format!("{}\n{}", if at == 0 { "" } else { "," }, item?)));
    // Reopen the object, to append `keys` as its last field.
    let opening = format!("{},\"keys\":[", head.strip_suffix('}').unwrap_or_default());
    print_all([Ok(opening)].into_iter().chain(items).chain([Ok("\n]}\n".to_owned())]))
}

/// Prints texts until standard output is closed. A closed output is no failure, so that an undo
/// continues.
fn print_all(
    mut texts: impl Iterator<Item = Result<String, CommandError>>,
) -> Result<(), CommandError> {
    let mut out = BufWriter::new(stdout().lock());
    let printed = texts.try_for_each(|text| written(out.write_all(text?.as_bytes())));
    ignore_closed_output(printed.and_then(|()| written(out.flush())))
}

/// Prints a table without its empty columns. `below` gets the index of a row, and returns the text
/// that follows the row.
pub(crate) fn print_table<const N: usize>(
    headings: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    below: impl Fn(usize) -> Result<String, CommandError>,
) -> Result<(), CommandError> {
    let rows: Vec<[String; N]> = rows.collect();
    let is_used: [bool; N] = std::array::from_fn(|at| {
        rows.iter().any(|row| row.get(at).is_some_and(|cell| !cell.is_empty()))
    });

    let all = [headings.map(str::to_owned)].into_iter().chain(rows);
    let all: Vec<Vec<String>> = all.map(|row| keep_used_cells(row, is_used)).collect();
    let has_only_headings = all.len() == 1;
    if has_only_headings {
        return Ok(());
    }

    let lines = aligned(&all, &[]).into_iter().enumerate();
    print_all(lines.map(|(at, line)| {
        let text_below = match at {
            0 => String::new(), // The headings.
            _ => below(at - 1)?,
        };
        Ok(format!("{line}\n{text_below}"))
    }))?;
    print_as_is(b"\n")
}

fn keep_used_cells<const N: usize>(row: [String; N], is_used: [bool; N]) -> Vec<String> {
    row.into_iter().zip(is_used).filter_map(|(cell, is_used)| is_used.then_some(cell)).collect()
}

pub(crate) fn print_line(line: &str) -> Result<(), CommandError> {
    print_as_is(format!("{line}\n").as_bytes())
}

pub(super) fn count_keys(count: usize) -> String {
    counted(count, "key")
}
