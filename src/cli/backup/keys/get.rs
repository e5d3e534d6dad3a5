//! `backup get`: lists the keys of a moment.

use std::ffi::OsString;
use std::io::{IsTerminal as _, stdout};
use std::os::unix::ffi::OsStringExt as _;

use serde_json::json;

use super::print::{count_keys, keyed, kind, print_document, print_line, print_table, version_json};
use super::read::Read;
use super::{Common, OUTPUT, Opened};
use crate::cli::Failure;
use crate::cli::backup::source::{Source, describe_source, prepare};
use crate::cli::backup::{MomentArgs, failed};
use crate::cli::format::Output;
use crate::cli::output::print_as_is;
use crate::keys::filter::Filter;
use crate::keys::state::Reader;
use crate::text::{printable, size};

/// The flags of `backup get`.
#[derive(Debug, clap::Args)]
#[command(
    mut_args(describe_source),
    after_help = "\
Examples:
  etcd-warden backup get snapshot.db --kind deploy
  etcd-warden backup get main -n shop --at 14:05 --prefix /orders/
  etcd-warden backup get s3://backups/main --in-namespace shop --kind secret
  etcd-warden backup get s3://backups/main /orders/17 --before 812345 --raw > order.bin"
)]
pub(in crate::cli::backup) struct Args {
    #[command(flatten)]
    common: Common,
    /// One key [default: all that the flags select]
    #[arg(value_name = "KEY", conflicts_with = "prefix")]
    key: Option<OsString>,
    #[command(flatten)]
    moment: MomentArgs,
    /// Prints the values too
    #[arg(long, help_heading = OUTPUT)]
    values: bool,
    /// Prints only the value of KEY, byte for byte
    #[arg(long, requires = "key", conflicts_with_all = ["values", "output"], help_heading = OUTPUT)]
    raw: bool,
}

pub(in crate::cli::backup) async fn get(args: Args) -> Result<(), Failure> {
    let filter = Filter { key: args.key.map(OsString::into_vec), ..args.common.filter() };
    let Opened { source, values, scratch } = &args.common.open(None).await?;
    let needs_values = args.values || args.raw;
    let reader = Reader {
        values,
        reads: &|key| filter.needs(key),
        keeps: &|key, version| needs_values && filter.may_take(key, version),
    };
    let mut read = match source {
        Source::File(file) => {
            if needs_values {
                file.verify().map_err(failed)?;
            }
            Read::from_file(file, (args.moment.moment()?.target, None), reader, false)?
        }
        Source::Store(store) => {
            let moment = prepare(store, args.moment.moment()?).await?;
            Read::from_store((&args.common, store, scratch), (&moment, None), reader, false).await?
        }
    };
    let filter = read.resolve(&filter, None)?;
    let found: Vec<_> =
        read.earlier.state.keys.iter().filter(|(key, version)| filter.takes(key, version)).collect();
    if let Some((_, version)) = found.first().filter(|_| args.raw) {
        let value = values.get(version).map_err(failed)?;
        return if stdout().is_terminal() { print_line(&printable(&value)) } else { print_as_is(&value) };
    }
    if args.common.output != Output::Text {
        let items = found
            .iter()
            .map(|(key, version)| Ok(keyed(key, version_json(version, args.values.then_some(values))?)));
        return print_document(args.common.output, &json!({"at": read.earlier.to_json()}), items);
    }
    let rows = found.iter().map(|(key, version)| {
        [version.mod_revision.to_string(), size(version.size as u64), kind(Some(version)), printable(key)]
    });
    print_table(["REVISION", "SIZE", "KIND", "KEY"], rows, |at| {
        match found.get(at).filter(|_| args.values) {
            Some((_, version)) => Ok(format!("  {}\n", printable(&values.get(version).map_err(failed)?))),
            None => Ok(String::new()),
        }
    })?;
    print_line(&format!("{} at {}.", count_keys(found.len()), read.earlier))
}
