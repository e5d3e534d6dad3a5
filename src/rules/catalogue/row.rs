//! The rows of the catalogue's tables, and the macros that declare rows.

use crate::rules::finding::{Report, WarningCollector};
use crate::rules::input::{Change, Settings, View};

/// One rule.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    /// Stable id: in messages, metrics, audit records and documentation.
    pub id: &'static str,
    /// The chapter of the documentation.
    pub group: Group,
    /// What the rule checks. A rule has several checks if its parts are of different kinds.
    pub checks: &'static [Check],
    /// Whether the rule also runs on an `autoscaling/v1` Scale, of which only `replicas` is known.
    pub scale: bool,
    /// What the rule requires, in one sentence.
    pub summary: &'static str,
    /// What the CRD can't enforce of the rule and why, in half a sentence. `None` if the CRD
    /// enforces the whole rule.
    pub beyond_crd: Option<&'static str>,
    /// The page that explains the rule, in Markdown: `docs/rules/<id>.md`.
    pub page: &'static str,
}

/// What a rule checks, with the checking function.
#[derive(Clone, Copy, Debug)]
pub enum Check {
    /// The value of one field: on CREATE and UPDATE. The resource's own validation runs the check,
    /// see `etcd::checks`.
    Field,
    /// The object: on CREATE and, with ratcheting, on UPDATE.
    Object(fn(&View<'_>, &Settings, &mut Report)),
    /// The object: on CREATE only.
    Created(fn(&View<'_>, &mut Report)),
    /// The change: on UPDATE.
    Changed(fn(&Change<'_>, &mut Report)),
    /// The change of an immutable value: on UPDATE, like [`Check::Changed`]. Other violations of
    /// the same value aren't reported.
    Frozen(fn(&Change<'_>, &mut Report)),
    /// The change of the status: on UPDATE of `etcds/status`.
    Status(fn(&Change<'_>, &mut Report)),
    /// The object that is deleted: on DELETE. The `&str` is the name of the requesting user.
    Deleted(fn(&View<'_>, &Settings, &str, &mut Report)),
}

/// The chapters of the catalogue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Group {
    /// Joining an existing cluster.
    Joining,
    /// Size and life of the cluster.
    Life,
    /// The rest of the object.
    Object,
    /// Status subresource.
    Status,
    /// Mistakes in a manifest's file, which only `lint` finds, and which have no rule.
    Files,
}

impl Group {
    /// All chapters, in the order of the documentation.
    pub const ALL: [Self; 5] = [Self::Joining, Self::Life, Self::Object, Self::Status, Self::Files];

    /// Returns the chapter's title.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Joining => "Joining an existing cluster",
            Self::Life => "Size and life of the cluster",
            Self::Object => "The rest of the object",
            Self::Status => "Status subresource",
            Self::Files => "Files (lint alone)",
        }
    }
}

impl Rule {
    pub(super) const fn on_scale_too(self) -> Self {
        Self { scale: true, ..self }
    }

    /// Marks a rule that the CRD doesn't enforce, or not completely.
    pub(super) const fn beyond_crd(self, why: &'static str) -> Self {
        Self { beyond_crd: Some(why), ..self }
    }

    /// Returns the operations that the rule runs on, in the notation of the documentation.
    pub fn runs(&self) -> String {
        let mut names: Vec<&str> = Vec::new();
        for check in self.checks {
            let runs: &[&str] = match check {
                Check::Field | Check::Object(_) => &["CREATE", "UPDATE"],
                Check::Created(_) => &["CREATE"],
                Check::Changed(_) | Check::Frozen(_) => &["UPDATE"],
                Check::Status(_) => &["UPDATE status"],
                Check::Deleted(_) => &["DELETE"],
            };
            for run in runs {
                if !names.contains(run) {
                    names.push(run);
                }
            }
        }

        if self.scale {
            names.push("UPDATE scale");
        }
        names.join(", ")
    }
}

/// One kind of warning.
#[derive(Clone, Copy, Debug)]
pub struct WarningRule {
    /// Stable id: at the end of the warning, in metrics and in documentation.
    pub id: &'static str,
    /// The chapter of the documentation.
    pub group: Group,
    /// What the warning checks.
    pub check: WarningCheck,
    /// When the warning is given, in one sentence.
    pub summary: &'static str,
    /// The page that explains the warning, in Markdown: `docs/rules/<id>.md`.
    pub page: &'static str,
}

impl WarningRule {
    /// Returns the operations that the warning is given on, in the notation of the documentation.
    pub const fn runs(&self) -> &'static str {
        match self.check {
            WarningCheck::Object(_) => "CREATE, UPDATE",
            WarningCheck::Changed(_) => "UPDATE",
            WarningCheck::Deleted(_) => "DELETE",
            WarningCheck::Elsewhere => "any",
        }
    }
}

/// What a warning checks, with the checking function.
#[derive(Clone, Copy, Debug)]
pub enum WarningCheck {
    /// The object: on CREATE, and on UPDATE unless the warning applied to the old object already.
    Object(fn(&View<'_>, &mut WarningCollector)),
    /// The change: on UPDATE.
    Changed(fn(&Change<'_>, &mut WarningCollector)),
    /// The object that is deleted: on DELETE.
    Deleted(fn(&View<'_>, &Settings, &mut WarningCollector)),
    /// No check in the catalogue: the warning comes from mutation, is about several Etcds, or
    /// summarizes other warnings.
    Elsewhere,
}

/// Declares a rule. Its chapter is the constant `GROUP` of the calling module. A rule without its
/// page doesn't compile.
macro_rules! rule {
    ($id:literal, $checks:expr, $summary:literal $(,)?) => {
        Rule {
            id: $id,
            group: GROUP,
            checks: $checks,
            scale: false,
            summary: $summary,
            beyond_crd: None,
            page: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/rules/", $id, ".md")),
        }
    };
}

/// Declares a warning of the chapter `GROUP`. A warning without its page doesn't compile.
macro_rules! warning {
    ($id:literal, $check:expr, $summary:literal $(,)?) => {
        WarningRule {
            id: $id,
            group: GROUP,
            check: $check,
            summary: $summary,
            page: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/rules/", $id, ".md")),
        }
    };
}

/// Limits a warning to the clusters of one operator.
macro_rules! only_under {
    ($operator:ident, $check:path) => {
        |subject, warnings| {
            if warnings.operator == $crate::etcd::Operator::$operator {
                $check(subject, warnings);
            }
        }
    };
}

pub(super) use {only_under, rule, warning};

/// Counts the rows of all tables.
pub(super) const fn count_rows<Row>(tables: &[&[Row]]) -> usize {
    match tables {
        [] => 0,
        [table, later @ ..] => table.len() + count_rows(later),
    }
}

/// Concatenates tables at compile time. `ROWS` must be their total number of rows.
#[allow(clippy::indexing_slicing, reason = "it runs when the program is compiled")]
pub(super) const fn join<Row: Copy, const ROWS: usize>(mut tables: &[&[Row]]) -> [Row; ROWS] {
    // The first row is only a filler, which the loop overwrites.
    let mut joined = [tables[0][0]; ROWS];
    let mut free = joined.as_mut_slice();
    while let [table, later @ ..] = tables {
        let (rows, rest) = free.split_at_mut(table.len());
        rows.copy_from_slice(table);
        free = rest;
        tables = later;
    }
    joined
}
