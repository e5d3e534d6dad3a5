//! `backup diff`: lists what was deleted, changed and created between two moments.

use serde_json::json;

use super::{
    Common, MOMENTS, OUTPUT, describe, keyed, kind, moment_json, prepare, print_json, print_line,
    print_table, target,
};
use crate::backup::moment::Moment;
use crate::backup::timeline::Target;
use crate::cli::Failure;
use crate::cli::backup::{ClusterArgs, warn};
use crate::cli::status::Output;
use crate::keys::state::Version;
use crate::text::printable;

/// The flags of `backup diff`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden backup diff main -n shop --from 10m
  etcd-warden backup diff s3://backups/main --from before:812345 --to 14:06 --in-namespace shop")]
pub(in crate::cli::backup) struct Args {
    #[command(flatten)]
    common: Common,
    /// The earlier moment: a time such as 14:05 (UTC) or 2h (ago), before:INDEX, or revision:NUMBER
    #[arg(long, value_name = "MOMENT", value_parser = target, help_heading = MOMENTS)]
    from: Target,
    /// The later moment
    #[arg(long, value_name = "MOMENT", value_parser = target, default_value = "latest", help_heading = MOMENTS)]
    to: Target,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Prints the values too
    #[arg(long, help_heading = OUTPUT)]
    values: bool,
}

pub(in crate::cli::backup) async fn diff(args: Args) -> Result<(), Failure> {
    let (filter, store, cluster) = (args.common.filter(), args.common.open().await?, args.cluster.id());
    let from = prepare(&store, Moment { target: args.from, cluster }).await?;
    let to = prepare(&store, Moment { target: args.to, cluster }).await?;
    let read = args
        .common
        .read(&store, (&from, Some(&to)), &|key, _| args.values && key.starts_with(&filter.prefix))
        .await?;
    read.check_selection(&filter)?;
    let (earlier, later) = (&read.earlier, read.later.as_ref().unwrap_or(&read.earlier));
    if args.to == Target::Latest {
        warn(&format!(
            "the backup ends at {}. Later writes may not be uploaded yet; backup undo --dry-run sees them",
            describe(later)
        ));
    }
    let changes = filter.compare(&earlier.content, &later.content);
    if args.common.output == Output::Json {
        let side = |version: Option<&Version>| {
            version.map(|version| read.version_json(version, args.values)).transpose()
        };
        let items = changes.iter().map(|it| {
            Ok(keyed(
                it.key,
                json!({"change": it.word(), "before": side(it.before)?, "after": side(it.after)?}),
            ))
        });
        return print_json(&json!({"from": moment_json(earlier), "to": moment_json(later)}), items);
    }
    let rows =
        changes.iter().map(|it| [it.word().to_owned(), kind(it.before.or(it.after)), printable(it.key)]);
    print_table(["CHANGE", "KIND", "KEY"], rows, |at| {
        let sides = changes
            .get(at)
            .filter(|_| args.values)
            .into_iter()
            .flat_map(|it| [('-', it.before), ('+', it.after)]);
        let lines = sides.filter_map(|(sign, version)| Some((sign, version?)));
        lines.map(|(sign, version)| Ok(format!("  {sign} {}\n", printable(&read.value(version)?)))).collect()
    })?;
    let [deleted, modified, created] =
        ["deleted", "changed", "created"].map(|word| changes.iter().filter(|it| it.word() == word).count());
    print_line(&format!(
        "{deleted} deleted, {modified} changed and {created} created, from {} to {}.",
        describe(earlier),
        describe(later)
    ))
}
