//! Writes what a record's request contained: the manifest, and the stored values that the request
//! would have replaced.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;

use crate::admin::audit::query::Entry;
use crate::base::text::shortened;
use crate::lint::manifest;
use crate::webhook::audit::Before;

use super::html::Html;

/// Maximum length of a manifest when shown, in bytes. A page with a thousand manifests still opens
/// at once.
pub(super) const MANIFEST_MAX: usize = 16 * 1024;

/// Maximum length of the YAML in which wrong lines are marked, in bytes. Indentation can make YAML
/// a hundred times as long as the JSON.
const YAML_MAX: usize = 1024 * 1024;

/// Number of violations whose lines are marked: as many as the server records.
const MARKS_MAX: usize = 1000;

/// Maximum length of a previous value when shown, in characters.
const BEFORE_MAX: usize = 400;

/// Writes what was stored before an update, only for the fields that the update would have changed.
pub(super) fn write_before(html: &mut Html, before: &[Before]) {
    if before.is_empty() {
        return;
    }

    html.markup("<h3>Stored before</h3>");
    html.list("before", before, |html, Before { path, value }| {
        html.markup("<code class=\"field\">").short_text(path.as_str()).markup("</code> ");
        match value {
            Some(value) => html
                .markup("<code>")
                .text(&shortened(&value.to_string(), BEFORE_MAX))
                .markup("</code>"),
            None => html.markup("nothing"),
        };
    });
}

/// Writes the manifest as YAML, and marks the lines of the violations.
pub(super) fn write_manifest(html: &mut Html, entry: &Entry, manifest: &Value) {
    let Yaml { text: yaml, total_bytes } = Yaml::from_manifest(manifest);
    let shown = beginning(&yaml, MANIFEST_MAX);
    // Finding a field's line needs the whole YAML.
    let is_whole = yaml.len() == total_bytes;
    let wrong = if is_whole { wrong_lines(&yaml, shown, entry) } else { BTreeSet::new() };
    html.markup("<h3>Manifest</h3><pre>");

    for (number, line) in shown.lines().enumerate() {
        if wrong.contains(&number) {
            let text = line.trim_start();
            let indentation = line.get(..line.len() - text.len()).unwrap_or_default();
            html.text(indentation);
            html.markup("<mark>").text(text).markup("</mark>\n");
        } else {
            html.text(line).markup("\n");
        }
    }

    html.markup("</pre>");
    let more = total_bytes - shown.len();
    if more > 0 {
        html.markup("<p class=\"note\">").counted(more as u64, " byte", " bytes");
        html.markup(" more: <code>etcd-warden audit show ")
            .short_text(&entry.uid)
            .markup("</code></p>");
    }
}

/// Returns the numbers of the shown lines, from 0, where something is wrong or missing.
fn wrong_lines(yaml: &str, shown: &str, entry: &Entry) -> BTreeSet<usize> {
    let file = manifest::read(yaml);
    let Some(root) = file.documents.first().map(|document| document.root(yaml)) else {
        return BTreeSet::new();
    };
    let starts =
        entry.violations.iter().take(MARKS_MAX).map(|found| root.at_field(&found.field).span.start);
    starts.filter_map(|start| Some(shown.get(..start)?.matches('\n').count())).collect()
}

/// The first [`YAML_MAX`] bytes of a manifest's YAML, and the length of the whole YAML.
#[derive(Default)]
struct Yaml {
    text: String,
    total_bytes: usize,
}

impl Yaml {
    fn from_manifest(manifest: &Value) -> Self {
        let mut yaml = Self::default();
        if serde_saphyr::to_fmt_writer(&mut yaml, manifest).is_err() {
            // Discard the partial output, and use JSON, which is YAML too.
            yaml = Self::default();
            yaml.push(&manifest.to_string());
        }
        yaml
    }

    fn push(&mut self, piece: &str) {
        let room = YAML_MAX.saturating_sub(self.total_bytes);
        self.text.push_str(piece.get(..piece.floor_char_boundary(room)).unwrap_or_default());
        self.total_bytes += piece.len();
    }
}

impl fmt::Write for Yaml {
    fn write_str(&mut self, piece: &str) -> fmt::Result {
        self.push(piece);
        Ok(())
    }
}

/// Returns the first whole lines of a text, at most `most` bytes. If the first line is longer,
/// returns the beginning of that line.
pub(super) fn beginning(text: &str, most: usize) -> &str {
    if text.len() <= most {
        return text;
    }
    let cut = text.get(..text.floor_char_boundary(most)).unwrap_or_default();
    cut.rfind('\n').and_then(|at| text.get(..=at)).unwrap_or(cut)
}
