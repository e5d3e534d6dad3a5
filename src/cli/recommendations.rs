//! `recommendations`: lists what should be done about one Etcd or many.

use std::fmt::Write as _;

use kube::Api;
use kube::api::ListParams;
use kube::core::DynamicObject;
use serde::Serialize;

use super::output::print_as_is;
use super::status::Output;
use super::which::{ClusterAccess, failed};
use super::{Failure, run_until_done};
use crate::controller::{Etcd, etcds};
use crate::etcd::{DEFINITION, Recommendation};
use crate::kubernetes::Target;
use crate::overview::{recommendations, sentence};
use crate::text::escaped;

/// The flags of `recommendations`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden recommendations main -n shop
  etcd-warden recommendations --all-namespaces --output json")]
pub(super) struct Args {
    /// Name of the Etcd [default: all in the namespace]
    name: Option<String>,
    #[command(flatten)]
    cluster: ClusterAccess,
    /// Lists those of the Etcds in all namespaces
    #[arg(short = 'A', long, conflicts_with = "name", help_heading = "Which Etcd")]
    all_namespaces: bool,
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

pub(super) fn run(args: Args) -> Result<(), Failure> {
    run_until_done(async move {
        let objects = read(&args).await?;
        let mut items = Vec::new();
        for object in &objects {
            let etcd = Etcd::read(object).map_err(|error| {
                Failure::Failed(escaped(&format!(
                    "{}: {error}",
                    object.metadata.name.as_deref().unwrap_or_default()
                )))
            })?;
            let item = |recommendation| Item {
                namespace: etcd.namespace.clone(),
                name: etcd.name.clone(),
                recommendation,
            };
            items.extend(recommendations(&etcd, &[]).into_iter().map(item));
        }
        let text = match args.output {
            Output::Json => format!("{:#}\n", serde_json::json!(items)),
            Output::Text if objects.is_empty() => {
                "There is no Etcd here: --all-namespaces looks everywhere.\n".to_owned()
            }
            Output::Text if items.is_empty() => "There are no recommendations.\n".to_owned(),
            Output::Text => {
                items.iter().fold(String::new(), |mut text, Item { namespace, name, recommendation: it }| {
                    let [kind, sentence, command] =
                        [&it.kind, &sentence(it), &it.command].map(|text| escaped(text));
                    let _ = writeln!(text, "{namespace}/{name}: {sentence} [{kind}]\n    {command}");
                    text
                })
            }
        };
        print_as_is(text.as_bytes())
    })
}

async fn read(args: &Args) -> Result<Vec<DynamicObject>, Failure> {
    let named = args.cluster.connect(args.name.as_deref().unwrap_or_default()).await?;
    if args.name.is_some() {
        return Ok(vec![named.read().await?]);
    }
    let (api, namespace) = if args.all_namespaces {
        (Api::all_with(named.cluster.client.clone(), &etcds()), None)
    } else {
        (named.api(), Some(named.namespace.clone()))
    };
    let target = Target { namespace, ..Target::all("list", DEFINITION) };
    Ok(target.call(api.list(&ListParams::default())).await.map_err(failed)?.items)
}
