//! The administrator's flags for the rules, the same for every command that validates.

use std::time::SystemTime;

use clap::ValueEnum;
use clap::builder::BoolishValueParser;

use super::CommandError;
use super::cluster::AllowanceArgs;
use super::file_content::FileContent;
use super::values::website;
use crate::base::telemetry::warn;
use crate::lint::find;
use crate::rules::{Levels, Setting, SettingError, Settings};
use crate::webhook::admission::{Enforcement, Policy};

/// Help heading of these flags.
pub(super) const RULES: &str = "Rules";

/// The flags about how a server answers a mistake.
#[derive(Debug, clap::Args)]
pub(super) struct EnforcementArgs {
    /// What to do with a mistake: deny rejects the request, warn only warns
    #[arg(
        long,
        env = "ETCD_WARDEN_ENFORCEMENT",
        value_name = "HOW",
        help_heading = RULES,
        default_value = "deny"
    )]
    enforcement: Enforced,
    /// Address of a copy of the documentation. A rejection then links to the rule's page [default:
    /// names the command that shows it]
    #[arg(
        long,
        env = "ETCD_WARDEN_DOCS_URL",
        value_name = "URL",
        help_heading = RULES,
        value_parser = website
    )]
    docs_url: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Enforced {
    #[value(alias = "reject")]
    Deny,
    #[value(alias = "warn-only")]
    Warn,
}

impl EnforcementArgs {
    /// Returns a policy with these flags.
    pub(super) fn apply(&self, policy: Policy) -> Policy {
        let enforcement = match self.enforcement {
            Enforced::Deny => Enforcement::Deny,
            Enforced::Warn => Enforcement::Warn,
        };
        Policy { enforcement, docs_url: self.docs_url.clone(), ..policy }
    }
}

/// The flags that change verdicts.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = RULES)]
pub(super) struct RulesArgs {
    #[command(flatten)]
    pub(super) levels: LevelArgs,
    /// Allowed beginnings of etcd images, comma-separated. End each with / or : [default: any
    /// image]
    #[arg(
        long,
        env = "ETCD_WARDEN_ALLOWED_IMAGES",
        value_name = "PREFIXES",
        value_delimiter = ','
    )]
    allowed_images: Vec<String>,
    /// Rejects the deletion of every Etcd
    #[arg(
        long,
        env = "ETCD_WARDEN_DELETION_PROTECTION",
        value_parser = BoolishValueParser::new()
    )]
    deletion_protection: bool,
    /// Checks for etcd-warden's controller, without running it. --controller-user implies this
    /// [default: checks for etcd-druid]
    #[arg(
        long,
        env = "ETCD_WARDEN_WITH_CONTROLLER",
        value_parser = BoolishValueParser::new()
    )]
    with_controller: bool,
    /// User of the controller, who may remove finalizers [default: the one of this pod with
    /// --controller, otherwise no user]
    #[arg(long, env = "ETCD_WARDEN_CONTROLLER_USER", value_name = "USER")]
    controller_user: Option<String>,
}

/// The flag that sets the levels of rules.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = RULES)]
pub(super) struct LevelArgs {
    /// Sets rules and warnings to reject, warn or off: `ports=warn,prod/require-tls=reject`, or
    /// for one Etcd until a day begins in UTC: `shop/orders/ports=warn@2027-02-01`
    #[arg(
        long,
        env = "ETCD_WARDEN_RULE_LEVELS",
        value_name = "LEVELS",
        value_parser = FileContent(parse_entries)
    )]
    rule_levels: Vec<Entries>,
}

/// The entries of one occurrence of the flag.
#[derive(Clone, Debug)]
struct Entries(Vec<Setting>);

fn parse_entries(text: &str) -> Result<Entries, String> {
    // Reject an empty value, which "$(cat FILE)" gives for a missing file. Falling back to the
    // default levels would silently drop the rules that the file turns on.
    if text.is_empty() {
        return Err("it is empty: give levels or a comment, or leave the flag out".to_owned());
    }
    Setting::parse_all(text).map(Entries).map_err(|error| match &error {
        SettingError::UnknownId(id) => match find(id) {
            Err(unknown) => unknown.to_string(),
            // Unlike the levels, `find` also knows the rules that only `lint` has.
            Ok(entry) if entry.id == id => {
                format!("only lint finds {id}, so it has no level: use lint's --skip or --deny")
            }
            // The id was copied from a message with its brackets, as in `[ports]`.
            Ok(entry) => format!("{error}: write {}", entry.id),
        },
        _ => error.to_string(),
    })
}

impl LevelArgs {
    /// Returns the default policy with these allowances, and with the levels whose date hasn't
    /// passed. Fails if two entries of `--rule-levels` contradict each other.
    pub(super) fn policy(&self, allowed: &AllowanceArgs) -> Result<Policy, CommandError> {
        let settings = self.rule_levels.iter().flat_map(|entries| entries.0.clone()).collect();
        let levels = Levels::new(settings)
            .map_err(|error| CommandError::Usage(format!("--rule-levels: {error}")))?
            .at(SystemTime::now());
        Ok(Policy { allowances: allowed.allowances(), levels, ..Policy::default() })
    }
}

/// Warns of the entries whose date has passed, since they explain why a verdict has changed.
pub(super) fn warn_of_ended_levels(levels: &Levels) {
    for setting in levels.ended() {
        warn(&format!("the rule level {setting} has ended: remove it, or give it a later date"));
    }
}

/// A list flag whose items are all blank. Treating such a flag as not set would allow everything.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0} names nothing, which would let everything in: give what it should name, or leave it out"
)]
pub(super) struct EmptyFlagError(pub(super) &'static str);

impl RulesArgs {
    /// Checks that the flags make sense.
    pub(super) fn check(&self) -> Result<(), EmptyFlagError> {
        if names_nothing(&self.allowed_images) {
            Err(EmptyFlagError("--allowed-images"))
        } else {
            Ok(())
        }
    }

    /// Returns the settings for the rules. `controller_user` is the user of the controller in this
    /// process, if one runs; `--controller-user` takes precedence.
    pub(super) fn settings(&self, controller_user: Option<String>) -> Settings {
        let unknown_user = self.with_controller.then_some(Settings::UNNAMED_CONTROLLER);
        Settings {
            allowed_images: non_blank_items(self.allowed_images.clone()),
            deletion_protection: self.deletion_protection,
            controller_user: self.controller_user.clone().or(controller_user).or(unknown_user),
        }
    }
}

/// Whether a list has items, but only blank items.
pub(super) fn names_nothing(list: &[String]) -> bool {
    !list.is_empty() && list.iter().all(|item| item.trim().is_empty())
}

/// Trims the items of a list and drops blank ones: `a,,b` and `a, b` become `a` and `b`.
pub(super) fn non_blank_items(list: Vec<String>) -> Vec<String> {
    list.into_iter().map(|item| item.trim().to_owned()).filter(|item| !item.is_empty()).collect()
}
