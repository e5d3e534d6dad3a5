//! `backup get`: lists the keys of a moment.

use std::ffi::OsString;
use std::io::{IsTerminal as _, stdout};
use std::os::unix::ffi::OsStringExt as _;

use serde_json::json;

use super::print::{
    count_keys, keyed, kind, print_document, print_line, print_table, version_json,
};
use super::read::{Follow, MomentName, Read};
use super::{KeyArgs, OUTPUT, OpenedSource};
use crate::backup::keys::filter::Filter;
use crate::backup::keys::state::{Reader, State, Values, Version};
use crate::base::text::{printable, size};
use crate::cli::CommandError;
use crate::cli::backup::damage::{SalvageArgs, add_to_json, conclude, describe_suspect, verify};
use crate::cli::backup::source::{BackupSource, describe_source, prepare};
use crate::cli::backup::{MomentArgs, failed, warn};
use crate::cli::format::Output;
use crate::cli::output::print_as_is;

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
pub(crate) struct Args {
    #[command(flatten)]
    common: KeyArgs,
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
    #[command(flatten)]
    damage: SalvageArgs,
}

pub(crate) async fn get(args: Args) -> Result<(), CommandError> {
    let filter = Filter { key: args.key.clone().map(OsString::into_vec), ..args.common.filter() };
    let running_cluster = None;
    let opened = args.common.open(running_cluster, args.damage).await?;
    let OpenedSource { source, values: value_file, scratch } = &opened;
    let target = args.moment.moment()?.target;

    let needs_values = args.values || args.raw;
    let reader = Reader {
        values: value_file,
        reads: &|key| filter.needs(key),
        keeps: &|key, version| needs_values && filter.may_select(key, version),
    };

    let mut read = match source {
        BackupSource::File(file) => {
            if needs_values {
                verify(file)?;
            }
            let later_moment = None;
            Read::from_file(file, target, later_moment, reader, Follow::No)?
        }
        BackupSource::Store(store) => {
            let moment = prepare(store, args.moment.moment()?).await?;
            let later_moment = None;
            Read::from_store(
                &args.common,
                store,
                scratch,
                &moment,
                later_moment,
                reader,
                Follow::No,
            )
            .await?
        }
    };

    let live_keys = None;
    // If nothing is selected because the keys were deleted, `advise_earlier_revision` advises the
    // `--revision` at which the file still has them.
    let filter = read
        .resolve(&filter, live_keys)
        .map_err(|error| opened.advise_earlier_revision(error, target, &filter, "--revision "))?;

    // `Read` has room for two moments. The only one here is the first of them.
    let state = &read.moments.from;
    let moment_name = &read.earlier;
    let found: Vec<_> =
        state.keys.iter().filter(|(key, version)| filter.selects(key, version)).collect();
    let last_writes = found.iter().map(|(key, version)| (key.as_slice(), version.mod_revision));
    print_keys(&args, &found, state, moment_name, value_file)?;

    if let Some(suspect) = describe_suspect(source.file(), last_writes) {
        return Err(CommandError::Failed(suspect));
    }
    conclude(source.file())
}

fn print_keys(
    args: &Args,
    found: &[(&Vec<u8>, &Version)],
    state: &State,
    moment_name: &MomentName,
    value_file: &Values,
) -> Result<(), CommandError> {
    if args.raw
        && let Some((key, version)) = found.first()
    {
        if state.may_be_outdated(version) {
            warn(&format!("{} may be outdated", printable(key)));
        }
        let value = value_file.get(version).map_err(failed)?;
        return if stdout().is_terminal() {
            print_line(&printable(&value))
        } else {
            print_as_is(&value)
        };
    }

    if args.common.output != Output::Text {
        let items = found.iter().map(|(key, version)| {
            let mut item = keyed(key, version_json(version, args.values.then_some(value_file))?);
            if !state.loss.is_empty() {
                json_patch::merge(
                    &mut item,
                    &json!({"mayBeOutdated": state.may_be_outdated(version)}),
                );
            }
            Ok(item)
        });
        let head = add_to_json(json!({"at": moment_name.to_json()}), &state.loss);
        return print_document(args.common.output, &head, items);
    }

    let rows = found.iter().map(|(key, version)| {
        let note = if state.may_be_outdated(version) { "may be outdated" } else { "" };
        let size = size(version.size as u64);
        [
            version.mod_revision.to_string(),
            size,
            kind(Some(version)),
            note.to_owned(),
            printable(key),
        ]
    });
    print_table(["REVISION", "SIZE", "KIND", "NOTE", "KEY"], rows, |at| match found.get(at) {
        Some((_, version)) if args.values => {
            Ok(format!("  {}\n", printable(&value_file.get(version).map_err(failed)?)))
        }
        _ => Ok(String::new()),
    })?;
    print_line(&format!("{} at {moment_name}.", count_keys(found.len())))
}
