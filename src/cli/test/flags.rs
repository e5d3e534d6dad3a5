//! The server's flags for a folder of fixtures: those of its file `FLAGS`, and then those of the
//! command line.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};

use crate::admin::fixtures::{FLAGS, FixtureError, Folder};
use crate::cli::cluster::AllowanceArgs;
use crate::cli::rules::{EnforcementArgs, RULES, RulesArgs};
use crate::cli::{CommandError, stored, usage};
use crate::webhook::admission::{Policy, Stored};
use crate::webhook::server::Rules;
use crate::webhook::stored_etcds::{Etcds, Metrics};

/// The flags of `serve` that change its answers.
#[derive(Debug, Args)]
pub(super) struct ServerFlags {
    #[command(flatten)]
    enforcing: EnforcementArgs,
    #[command(flatten)]
    rules: RulesArgs,
    /// File with the stored Etcds, for the rules about Scales and about several Etcds
    #[arg(long, env = "ETCD_WARDEN_STORED_ETCDS", value_name = "FILE", help_heading = RULES)]
    pub(super) stored_etcds: Option<PathBuf>,
    #[command(flatten)]
    allowed: AllowanceArgs,
}

impl ServerFlags {
    /// Returns a parser in which a later value replaces an earlier one, and lists add up.
    fn parser() -> Command {
        let command = Command::new(FLAGS).no_binary_name(true).disable_help_flag(true);
        Self::augment_args(command).args_override_self(true).mut_args(|flag| flag.env(None::<&str>))
    }

    /// Returns the rules of a server with these flags.
    pub(super) fn to_rules(&self) -> Result<Rules, CommandError> {
        self.rules.check().map_err(usage)?;
        let policy = self.enforcing.apply(self.rules.levels.policy(&self.allowed)?);
        let policy = Policy { rules: self.rules.settings(None), ..policy };

        let stored = self.stored_etcds.as_deref().map(stored::read).transpose()?.map(|of_file| {
            let etcds = Etcds::new(Metrics::default());
            etcds.fill(of_file);
            Arc::new(etcds) as Arc<dyn Stored>
        });
        Ok(Rules { policy, stored })
    }
}

/// The [`ServerFlags`] that the command line or a variable sets. They are kept unparsed, so that
/// they can be appended to each folder's `FLAGS`, and override those.
#[derive(Debug)]
pub(super) struct GivenFlags {
    /// Such as `--enforcement=warn`.
    words: Vec<OsString>,
    has_stored_etcds: bool,
}

impl GivenFlags {
    /// Returns the name of a flag that is set.
    pub(super) fn first(&self) -> Option<String> {
        Some(self.words.first()?.to_string_lossy().split('=').next()?.to_owned())
    }

    /// Returns the flags for a folder.
    pub(super) fn for_folder(&self, folder: &Folder) -> Result<ServerFlags, FixtureError> {
        let invalid = |why: &str| FixtureError::file(&folder.path.join(FLAGS), why);
        let text = folder.flags.as_deref().unwrap_or_default().replace("\r\n", "\n");
        let own = shlex::split(&text).ok_or_else(|| invalid("a quote isn't closed"))?;

        let words = own.into_iter().map(OsString::from).chain(self.words.iter().cloned());
        let matches = ServerFlags::parser().try_get_matches_from(words);
        let mut flags = matches
            .and_then(|matches| ServerFlags::from_arg_matches(&matches))
            .map_err(|error| {
                let message = error.to_string();
                let line = message.lines().next().unwrap_or_default().trim_start_matches("error: ");
                invalid(&format!("{line}; `etcd-warden help test` lists the flags"))
            })?;

        // A path from the command line is relative to the working directory, and a path in `FLAGS`
        // is relative to the folder.
        let base = if self.has_stored_etcds { Path::new("") } else { &folder.path };
        flags.stored_etcds = flags.stored_etcds.map(|file| base.join(file));
        Ok(flags)
    }
}

impl FromArgMatches for GivenFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut words = Vec::new();
        for flag in ServerFlags::parser().get_arguments() {
            let id = flag.get_id().as_str();
            if matches.value_source(id).is_none_or(|source| source == ValueSource::DefaultValue) {
                continue;
            }

            let name = format!("--{}", flag.get_long().unwrap_or_default());
            if flag.get_action().takes_values() {
                for value in matches.get_raw(id).into_iter().flatten() {
                    let mut word = OsString::from(format!("{name}="));
                    word.push(value);
                    words.push(word);
                }
            } else if matches.get_flag(id) {
                words.push(name.into());
            }
        }

        Ok(Self { words, has_stored_etcds: matches.contains_id("stored_etcds") })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for GivenFlags {
    fn augment_args(command: Command) -> Command {
        ServerFlags::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        ServerFlags::augment_args_for_update(command)
    }
}
