//! `recommendations`: lists what should be done about one Etcd or many.

use kube::ResourceExt as _;
use serde::Serialize;

use super::format::Output;
use super::output::print_as_is;
use super::which::Selection;
use super::{CommandError, run_until_done};
use crate::admin::overview::sentence;
use crate::base::text::escaped;
use crate::controller::Etcd;
use crate::etcd::Recommendation;

/// The flags of `recommendations`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden recommendations main -n shop
  etcd-warden recommendations --all-namespaces --output json")]
pub(super) struct Args {
    #[command(flatten)]
    which: Selection,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text", help_heading = "Output")]
    output: Output,
}

/// A recommendation with its Etcd. The field names are the format of `--output json`.
#[derive(Serialize)]
struct Item {
    namespace: String,
    name: String,
    #[serde(flatten)]
    recommendation: Recommendation,
}

fn describe(Item { namespace, name, recommendation }: &Item) -> String {
    let kind = escaped(&recommendation.kind);
    let sentence = escaped(&sentence(recommendation));
    let command = escaped(&recommendation.command);
    format!("{namespace}/{name}: {sentence} [{kind}]\n    {command}\n")
}

pub(super) fn run(args: Args) -> Result<(), CommandError> {
    run_until_done(async move {
        let remote = args.which.connect().await?;
        let objects = args.which.read(&remote).await?;

        let mut items = Vec::new();
        let mut unreadable = Vec::new();
        for object in &objects {
            let etcd = match Etcd::read(object) {
                Ok(etcd) => etcd,
                Err(error) => {
                    let namespace = object.namespace().unwrap_or_default();
                    unreadable.push(format!("{namespace}/{}: {error}", object.name_any()));
                    continue;
                }
            };

            items.extend(etcd.status.recommendations.into_iter().map(|recommendation| Item {
                namespace: etcd.namespace.clone(),
                name: etcd.name.clone(),
                recommendation,
            }));
        }

        let text = match args.output.document(&items)? {
            Some(document) => document,
            None if objects.is_empty() => args.which.describe_none(&remote) + "\n",
            None if items.is_empty() && unreadable.is_empty() => {
                "There are no recommendations.\n".to_owned()
            }
            None => items.iter().map(describe).collect(),
        };
        print_as_is(text.as_bytes())?;
        if unreadable.is_empty() {
            Ok(())
        } else {
            Err(CommandError::Failed(escaped(&unreadable.join("; "))))
        }
    })
}
