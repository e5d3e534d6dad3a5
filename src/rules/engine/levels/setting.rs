//! Parses the text that sets levels: `[NAMESPACE/]ID=LEVEL`, separated by commas or white space,
//! with comments after `#`.

use std::fmt;

use super::RuleLevel;
use crate::base::text::quoted;
use crate::etcd::is_rfc1123_label;
use crate::rules::{WITHOUT_LEVEL, ids};

/// Stands for every rule that would reject.
const WILDCARD: &str = "*";

/// One entry of the text. Entries sort from the general to the specific.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Setting {
    /// `None` for every namespace.
    pub(crate) namespace: Option<String>,
    /// `None` for every rule that would reject.
    pub(super) id: Option<&'static str>,
    /// The level.
    pub(crate) level: RuleLevel,
}

/// Why a text sets no levels.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SettingError {
    /// An entry isn't `ID=LEVEL` or `NAMESPACE/ID=LEVEL`.
    #[error("{} sets no level: write ID=LEVEL or NAMESPACE/ID=LEVEL without spaces, such as \
             shop/ports=warn", quoted(.0))]
    Form(String),
    /// An entry looks like the name of a file.
    #[error("{} sets no level: to give a file, write \"$(cat FILE)\"", quoted(.0))]
    File(String),
    /// A level isn't `reject`, `warn` or `off`.
    #[error("{} is no level: write reject, warn or off", quoted(.0))]
    Level(String),
    /// A namespace's name is invalid.
    #[error("{} is no name of a namespace: write one entry for each namespace, such as shop/ports=warn", quoted(.0))]
    Namespace(String),
    /// No rule or warning has this id.
    #[error("no rule or warning is called {}", quoted(.0))]
    UnknownId(String),
    /// This warning has no level.
    #[error("{0} only says what the server has done, and has no level: remove the entry")]
    NoCheck(&'static str),
    /// `*` has another level than `warn`.
    #[error("* takes only the level warn: write *=warn, or name each rule")]
    WildcardNotWarn,
    /// An id contains `*`.
    #[error("{} is a pattern, but * only stands alone: name each rule", quoted(.0))]
    Pattern(String),
    /// Two entries give one rule different levels.
    #[error("{0} contradicts {1}: remove one of the two")]
    Contradiction(String, String),
}

impl Setting {
    /// Parses all entries of a text.
    pub(crate) fn parse_all(text: &str) -> Result<Vec<Self>, SettingError> {
        let lines = text.trim_start_matches('\u{feff}').split(['\n', '\r']);
        let lines = lines.map(|line| line.split_once('#').map_or(line, |(entries, _)| entries));
        let entries = lines.flat_map(|line| {
            line.split(|character: char| character == ',' || character.is_whitespace())
        });
        entries.filter(|entry| !entry.is_empty()).map(Self::parse).collect()
    }

    fn parse(entry: &str) -> Result<Self, SettingError> {
        let no_level = if entry.contains('.') { SettingError::File } else { SettingError::Form };
        let (subject, level) = entry.split_once('=').ok_or_else(|| no_level(entry.to_owned()))?;
        let (namespace, id) = subject
            .split_once('/')
            .map_or((None, subject), |(namespace, id)| (Some(namespace), id));
        if let Some(namespace) = namespace.filter(|namespace| !is_rfc1123_label(namespace)) {
            return Err(SettingError::Namespace(namespace.to_owned()));
        }

        let level = match level {
            // The word of --enforcement.
            "reject" | "deny" => RuleLevel::Reject,
            "warn" => RuleLevel::Warn,
            "off" => RuleLevel::Off,
            other => return Err(SettingError::Level(other.to_owned())),
        };

        let id = match ids().find(|known| *known == id) {
            Some(id) if WITHOUT_LEVEL.contains(&id) => {
                return Err(SettingError::NoCheck(id));
            }
            Some(id) => Some(id),
            None if id == WILDCARD && level == RuleLevel::Warn => None,
            None if id == WILDCARD => return Err(SettingError::WildcardNotWarn),
            None if id.contains(WILDCARD) => return Err(SettingError::Pattern(id.to_owned())),
            None => return Err(SettingError::UnknownId(id.to_owned())),
        };
        Ok(Self { namespace: namespace.map(str::to_owned), id, level })
    }

    /// Returns the id, or `*`.
    pub(crate) fn rule(&self) -> &'static str {
        self.id.unwrap_or(WILDCARD)
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(namespace) = &self.namespace {
            write!(formatter, "{namespace}/")?;
        }
        write!(formatter, "{}={}", self.rule(), self.level.word())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_as_people_save_it_gives_the_same_entries() {
        let expected = Setting::parse_all("ports=warn,shop/*=warn,labels=off").unwrap();
        assert_eq!(
            expected.iter().map(Setting::to_string).collect::<Vec<_>>(),
            ["ports=warn", "shop/*=warn", "labels=off"]
        );

        for text in [
            "ports=warn shop/*=warn\tlabels=off",
            "\u{feff}# levels, of course\r\nports=warn, # why=not\r\n\r\n  \
             shop/*=warn\rlabels=off,\n",
        ] {
            assert_eq!(Setting::parse_all(text).unwrap(), expected, "{text:?}");
        }
    }

    #[test]
    fn slip_gets_its_fix() {
        for (text, fix) in [
            ("ports: warn", "\"ports:\" sets no level"),
            ("ports = warn", "without spaces"),
            ("ports=warning", "\"warning\" is no level"),
            ("prod-*/ports=warn", "one entry for each namespace"),
            ("/ports=warn", "\"\" is no name of a namespace"),
            ("shop/*=off", "write *=warn"),
            ("require-*=reject", "name each rule"),
            ("ci/rule-levels.txt", "$(cat FILE)"),
            ("not-judged=off", "has no level"),
        ] {
            let error = Setting::parse_all(text).unwrap_err().to_string();
            assert!(error.contains(fix), "{text}: {error}");
        }
    }
}
