//! `backup get`: lists the keys of a moment.

use std::ffi::OsString;
use std::io::{IsTerminal as _, stdout};
use std::os::unix::ffi::OsStringExt as _;

use serde_json::json;

use super::{
    Common, OUTPUT, count_keys, describe, keyed, kind, moment_json, prepare, print_json, print_line,
    print_table,
};
use crate::cli::Failure;
use crate::cli::backup::MomentArgs;
use crate::cli::output::print_as_is;
use crate::cli::status::Output;
use crate::keys::filter::Filter;
use crate::text::{printable, size};

/// The flags of `backup get`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup get main -n shop --at 14:05 --prefix /orders/
  etcd-warden backup get s3://backups/main --in-namespace shop --kind secret
  etcd-warden backup get s3://backups/main /orders/17 --before 812345 --raw > order.bin")]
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
    let store = args.common.open().await?;
    let moment = prepare(&store, args.moment.moment()).await?;
    let needs_values = args.values || args.raw;
    let read = args
        .common
        .read(&store, (&moment, None), &|key, version| needs_values && filter.takes(key, version))
        .await?;
    read.check_selection(&filter)?;
    let found: Vec<_> =
        read.earlier.content.iter().filter(|(key, version)| filter.takes(key, version)).collect();
    if let Some((_, version)) = found.first().filter(|_| args.raw) {
        let value = read.value(version)?;
        return if stdout().is_terminal() { print_line(&printable(&value)) } else { print_as_is(&value) };
    }
    if args.common.output == Output::Json {
        let items =
            found.iter().map(|(key, version)| Ok(keyed(key, read.version_json(version, args.values)?)));
        return print_json(&json!({"at": moment_json(&read.earlier)}), items);
    }
    let rows = found.iter().map(|(key, version)| {
        [version.mod_revision.to_string(), size(version.size as u64), kind(Some(version)), printable(key)]
    });
    print_table(["REVISION", "SIZE", "KIND", "KEY"], rows, |at| {
        match found.get(at).filter(|_| args.values) {
            Some((_, version)) => Ok(format!("  {}\n", printable(&read.value(version)?))),
            None => Ok(String::new()),
        }
    })?;
    print_line(&format!("{} at {}.", count_keys(found.len()), describe(&read.earlier)))
}
