//! Parses ids of rules and warnings on the command line. The error for an unknown id suggests the
//! nearest known id.

use std::ffi::OsStr;

use clap::builder::{PossibleValue, StringValueParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::{Arg, Command, Error};

use crate::lint::{entries, find};
use crate::rules::{self, Entry};

/// Parses the id of a rule or a warning. Accepts the brackets that surround an id in messages.
#[derive(Clone, Copy, Debug)]
pub(super) struct IdParser;

impl TypedValueParser for IdParser {
    type Value = Entry;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<Entry, Error> {
        find(&value.to_string_lossy()).map_err(|unknown| {
            let flag = arg.and_then(Arg::get_long).map(|flag| format!("--{flag}: "));
            let message = format!("{}{unknown}\n", flag.unwrap_or_default());
            Error::raw(ErrorKind::InvalidValue, message).with_cmd(command)
        })
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(entries().map(|entry| completion(&entry))))
    }
}

/// Accepts any text, but lets shell completion offer the ids that `offered` returns.
#[derive(Clone, Copy, Debug)]
pub(super) struct TextParser {
    offered: fn() -> Vec<Entry>,
}

impl TextParser {
    /// For ids in an audit log, which another release may have written. Offers the server's ids.
    pub(super) const RECORDED: Self = Self { offered: || rules::entries().collect() };
    /// For the words of a search. Also offers the ids that only `lint` reports.
    pub(super) const SEARCH: Self = Self { offered: || entries().collect() };
}

impl TypedValueParser for TextParser {
    type Value = String;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<String, Error> {
        StringValueParser::new().parse_ref(command, arg, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new((self.offered)().into_iter().map(|entry| completion(&entry))))
    }
}

/// Returns an id as a candidate for shell completion.
fn completion(entry: &Entry) -> PossibleValue {
    PossibleValue::new(entry.id).help(entry.summary)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(flag: bool, value: &str) -> Result<&'static str, Error> {
        let arg = Arg::new("rule").value_parser(IdParser);
        let (arg, words) = if flag {
            (arg.long("skip"), vec!["test", "--skip", value])
        } else {
            (arg, vec!["test", value])
        };
        let found = Command::new("test").arg(arg).try_get_matches_from(words)?;
        Ok(found.get_one::<Entry>("rule").map_or_default(|entry| entry.id))
    }

    #[test]
    fn unknown_id_error_names_the_flag() {
        assert_eq!(parse(false, "[ports]").unwrap(), "ports");
        assert_eq!(parse(true, "syntax").unwrap(), "syntax");
        let error = parse(true, "port").unwrap_err();
        assert_eq!(error.exit_code(), 2);
        assert!(
            error.to_string().starts_with("error: --skip: no rule or warning is called \"port\";"),
            "{error}"
        );

        let error = parse(false, "port").unwrap_err().to_string();
        assert!(error.starts_with("error: no rule or warning is called \"port\";"), "{error}");
    }
}
