//! `backup get`, `backup diff` and `backup undo`: what they share.

pub(super) mod diff;
pub(super) mod get;
pub(super) mod undo;

use std::ffi::OsString;
use std::io::{BufWriter, Write as _, stdout};
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::recover::{ToolsArgs, describe_time};
use super::scratch::Scratch;
use super::{ETCD, StoreArgs, StoreName, failed, time, warn};
use crate::backup::error::RecoveryError;
use crate::backup::interval::{Visited, Visitor};
use crate::backup::moment::Moment;
use crate::backup::recover::Prepared;
use crate::backup::store::Store;
use crate::backup::timeline::Target;
use crate::cli::Failure;
use crate::cli::output::{ignore_closed_output, print_as_is, written};
use crate::cli::progress::{end_progress, show_progress};
use crate::cli::status::Output;
use crate::keys::filter::Filter;
use crate::keys::state::{self, Keys, Values, Version};
use crate::table::aligned;
use crate::text::{escaped, printable, quoted};

const WHICH: &str = "Which keys";
const MOMENTS: &str = "Moments";
const OUTPUT: &str = "Output";

/// The flags of all three.
#[derive(Debug, clap::Args)]
struct Common {
    #[command(flatten)]
    store: StoreArgs,
    /// Only keys with this beginning
    #[arg(long, value_name = "KEY", help_heading = WHICH)]
    prefix: Option<OsString>,
    /// Only Kubernetes objects of these kinds or resources, separated by commas
    #[arg(long, value_name = "KINDS", value_delimiter = ',', help_heading = WHICH)]
    kind: Vec<String>,
    /// Only these Kubernetes namespaces and their objects, separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = WHICH)]
    in_namespace: Vec<String>,
    #[command(flatten)]
    tools: ToolsArgs,
    /// Directory with three times the space of the database
    #[arg(long, value_name = "DIRECTORY", default_value = ".", help_heading = ETCD)]
    scratch_dir: PathBuf,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text", help_heading = OUTPUT)]
    output: Output,
}

/// Parses a moment of `--from` and `--to`.
fn target(text: &str) -> Result<Target, String> {
    let number = |word: &str| {
        text.trim().strip_prefix(word)?.strip_prefix([':', ' ', '='])?.trim().parse::<u64>().ok()
    };
    let revision = number("revision").and_then(|number| i64::try_from(number).ok()).map(Target::Revision);
    let latest = ["latest", "now"].contains(&text.trim()).then_some(Target::Latest);
    match latest.or(revision).or_else(|| number("before").map(Target::Before)) {
        Some(target) => Ok(target),
        None => time(text)
            .map(Target::Time)
            .map_err(|times| format!("{times}. Or write before:INDEX, revision:NUMBER or latest")),
    }
}

/// The keys of one or two moments, and the file with their values.
struct Read {
    earlier: Visited<Keys>,
    later: Option<Visited<Keys>>,
    values: Values,
    _scratch: Scratch,
}

impl Common {
    async fn open(&self) -> Result<Store, Failure> {
        match (&self.store.store, self.store.cluster.namespace()) {
            (StoreName::At(_), Some(namespace)) => Err(Failure::Usage(format!(
                "--namespace is that of an Etcd, and this store is a URL or a path: to select Kubernetes objects, write --in-namespace {namespace}"
            ))),
            _ => self.store.open().await,
        }
    }

    fn filter(&self) -> Filter {
        let words = |words: &[String]| words.iter().map(|word| word.trim().to_owned()).collect();
        let prefix = self.prefix.clone().unwrap_or_default().into_vec();
        Filter { key: None, prefix, kinds: words(&self.kind), namespaces: words(&self.in_namespace) }
    }

    /// Recovers the moments, and keeps the values that `keeps` selects.
    async fn read(
        &self,
        store: &Store,
        (from, to): (&Prepared, Option<&Prepared>),
        keeps: &dyn Fn(&[u8], &Version) -> bool,
    ) -> Result<Read, Failure> {
        let (tools, scratch) = (self.tools.find().await?, Scratch::create(&self.scratch_dir)?);
        let mut values = Values::create(&scratch.path.join("values")).map_err(failed)?;
        let visitor = Visitor { store, tools: &tools, scratch: &scratch.path, progress: &show_progress };
        let mut read = |database: &Path| state::read(database, &mut values, keeps);
        let found = match to {
            Some(to) => visitor.two(from, to, &mut read).await.map(|[earlier, later]| (earlier, Some(later))),
            None => visitor.one(from, &mut read).await.map(|earlier| (earlier, None)),
        };
        end_progress();
        let (earlier, later) = found.map_err(failed)?;
        for damage in [&earlier].into_iter().chain(&later).flat_map(|visited| &visited.skipped) {
            warn(&format!("{damage}; an older snapshot was used instead"));
        }
        Ok(Read { earlier, later, values, _scratch: scratch })
    }
}

async fn prepare(store: &Store, moment: Moment) -> Result<Prepared, Failure> {
    let is_recent = matches!(moment.target, Target::Time(time) if Timestamp::now().duration_since(time).as_mins().abs() < 6);
    Prepared::read(store, moment, false).await.map_err(|error| match error {
        RecoveryError::Refused(_) if is_recent => {
            Failure::Failed(format!("{error}. If that time isn't uploaded yet, try again in a minute"))
        }
        _ => failed(error),
    })
}

impl Read {
    /// Fails if a filter, or one of its words, selects nothing. A misspelt one would look like a cluster without changes.
    fn check_selection(&self, filter: &Filter) -> Result<(), Failure> {
        let is_empty = |filter: &Filter| {
            let mut all = [&self.earlier].into_iter().chain(&self.later).flat_map(|visited| &visited.content);
            !all.any(|(key, version)| filter.takes(key, version))
        };
        let kinds = filter
            .kinds
            .iter()
            .map(|word| ("kind", word, Filter { kinds: vec![word.clone()], ..Filter::default() }));
        let namespaces = filter
            .namespaces
            .iter()
            .map(|word| ("namespace", word, Filter { namespaces: vec![word.clone()], ..Filter::default() }));
        let has_filter =
            !(filter.prefix.is_empty() && filter.kinds.is_empty() && filter.namespaces.is_empty());
        let (what, remedy) = match kinds.chain(namespaces).find(|(.., filter)| is_empty(filter)) {
            Some((what, word, _)) => (
                format!("object of the {what} {}", quoted(word)),
                "backup get without a filter lists all keys",
            ),
            None if filter.key.is_some() && is_empty(filter) => {
                ("such key".to_owned(), "--prefix selects keys by their beginning")
            }
            None if has_filter && is_empty(filter) => {
                ("such key".to_owned(), "backup get without a filter lists all keys")
            }
            None => return Ok(()),
        };
        Err(Failure::Failed(format!(
            "no {what} at {}: check the spelling, or choose an earlier moment. {remedy}",
            describe(&self.earlier)
        )))
    }

    fn value(&self, version: &Version) -> Result<Vec<u8>, Failure> {
        self.values.get(version).map_err(failed)
    }

    fn version_json(&self, version: &Version, with_value: bool) -> Result<Value, Failure> {
        let mut json = json!({
            "createRevision": version.create_revision, "modRevision": version.mod_revision,
            "lease": format!("{:x}", version.lease), "size": version.size,
        });
        let object = version.object.as_ref().map(|object| {
            json!({
                "kind": object.kind, "namespace": object.namespace, "name": object.name, "uid": object.uid,
                "terminating": object.is_terminating, "encryptionKey": object.encryption,
            })
        });
        let value = with_value
            .then(|| self.value(version))
            .transpose()?
            .map(|value| BASE64_STANDARD.encode(value).into());
        json_patch::merge(&mut json, &json!({"object": object, "valueBase64": value.unwrap_or(Value::Null)}));
        Ok(json)
    }
}

fn describe(visited: &Visited<Keys>) -> String {
    format!("revision {} ({} UTC)", visited.revision, describe_time(visited.time))
}

fn moment_json(visited: &Visited<Keys>) -> Value {
    json!({"revision": visited.revision, "time": format!("{:.0}", visited.time.from)})
}

/// Adds a key to the fields of its item.
fn keyed(key: &[u8], mut fields: Value) -> Value {
    json_patch::merge(&mut fields, &json!({"key": printable(key), "keyBase64": BASE64_STANDARD.encode(key)}));
    fields
}

fn kind(version: Option<&Version>) -> String {
    version
        .and_then(|version| version.object.as_ref())
        .map(|object| escaped(&object.kind))
        .unwrap_or_default()
}

/// Prints an object with these fields and with `keys`, which has one line for each item. Only one is in memory at a time.
fn print_json(head: &Value, items: impl Iterator<Item = Result<Value, Failure>>) -> Result<(), Failure> {
    let head = head.to_string();
    let items =
        items.enumerate().map(|(at, item)| Ok(format!("{}\n{}", if at == 0 { "" } else { "," }, item?)));
    let head = format!("{},\"keys\":[", head.strip_suffix('}').unwrap_or_default());
    print_all([Ok(head)].into_iter().chain(items).chain([Ok("\n]}\n".to_owned())]))
}

/// Prints texts until standard output is closed, which does not stop an undo.
fn print_all(mut texts: impl Iterator<Item = Result<String, Failure>>) -> Result<(), Failure> {
    let mut out = BufWriter::new(stdout().lock());
    let printed = texts.try_for_each(|text| written(out.write_all(text?.as_bytes())));
    ignore_closed_output(printed.and_then(|()| written(out.flush())))
}

/// Prints a table without its empty columns. `below` returns the text that follows a row, by its number.
fn print_table<const N: usize>(
    headings: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    below: impl Fn(usize) -> Result<String, Failure>,
) -> Result<(), Failure> {
    let rows: Vec<[String; N]> = rows.collect();
    let is_used: [bool; N] =
        std::array::from_fn(|at| rows.iter().any(|row| row.get(at).is_some_and(|cell| !cell.is_empty())));
    let used = |row: [String; N]| {
        row.into_iter().zip(is_used).filter_map(|(cell, is_used)| is_used.then_some(cell)).collect()
    };
    let all: Vec<Vec<String>> = [headings.map(str::to_owned)].into_iter().chain(rows).map(used).collect();
    if all.len() == 1 {
        return Ok(());
    }
    let lines = aligned(&all, &[]).into_iter().enumerate();
    print_all(lines.map(|(at, line)| {
        Ok(format!("{line}\n{}", at.checked_sub(1).map(&below).transpose()?.unwrap_or_default()))
    }))?;
    print_as_is(b"\n")
}

fn print_line(line: &str) -> Result<(), Failure> {
    print_as_is(format!("{line}\n").as_bytes())
}

fn count_keys(count: usize) -> String {
    format!("{count} key{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moment_is_a_time_an_index_or_a_revision() {
        for text in ["before:81", "before 81", " before=81"] {
            assert_eq!(target(text), Ok(Target::Before(81)));
        }
        assert_eq!(target("revision:7"), Ok(Target::Revision(7)));
        assert_eq!(target("2026-11-29 16:00:00"), Ok(Target::Time("2026-11-29T16:00:00Z".parse().unwrap())));
        assert!(target("81").unwrap_err().contains("before:INDEX"));
    }
}
