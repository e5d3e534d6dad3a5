//! `crd`: prints the CRD.

use super::output::print_as_is;
use super::{CommandError, failed};
use crate::etcd::crd::{self, Cel, Strength};
use clap::ValueEnum;

/// The flags of `crd`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  etcd-warden crd --validation structural | kubectl apply --server-side -f -
  etcd-warden crd --validation full | kubectl diff -f -
  etcd-warden crd --json-schema > etcd_v1alpha1.json")]
pub(super) struct Args {
    /// Which rules the CRD contains
    #[arg(long, value_name = "HOW", default_value = "full")]
    validation: Validation,
    /// Leaves out the CEL rules. API servers before 1.31 need this
    #[arg(long)]
    without_cel: bool,
    /// Prints a JSON Schema of an Etcd instead, for editors and kubeconform
    #[arg(long, conflicts_with_all = ["validation", "without_cel"])]
    json_schema: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Validation {
    /// All rules that a schema and CEL can express. For clusters without the admission server
    Full,
    /// Types, defaults and rules about changes. For clusters with the admission server
    Structural,
}

/// Prints the CRD as YAML, or the JSON Schema, on standard output.
pub(super) fn run(args: &Args) -> Result<(), CommandError> {
    if args.json_schema {
        let schema = crd::json_schema().map_err(failed)?;
        return print_as_is(format!("{schema:#}\n").as_bytes());
    }
    print_as_is(yaml(args)?.as_bytes())
}

fn yaml(args: &Args) -> Result<String, CommandError> {
    let strength = match args.validation {
        Validation::Full => Strength::Full,
        Validation::Structural => Strength::Structural,
    };
    let cel = if args.without_cel { Cel::Omitted } else { Cel::Included };
    let crd = crd::definition(strength, cel).map_err(failed)?;
    serde_saphyr::to_string(&crd).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parsing the YAML must return the same definition: expressions and patterns are full of
    /// special characters.
    #[test]
    fn printed_yaml_parses_to_the_same_definition() {
        for (validation, strength) in
            [(Validation::Full, Strength::Full), (Validation::Structural, Strength::Structural)]
        {
            let text = yaml(&Args { validation, without_cel: false, json_schema: false }).unwrap();
            let read: serde_json::Value = serde_saphyr::from_str(&text).unwrap();
            assert_eq!(read, crd::definition(strength, Cel::Included).unwrap());
        }
    }

    #[test]
    fn without_cel_no_cel_rule_is_printed() {
        let text =
            yaml(&Args { validation: Validation::Full, without_cel: true, json_schema: false })
                .unwrap();
        assert!(text.contains("maxItems"));
        assert!(!text.contains("x-kubernetes-validations"));
    }
}
