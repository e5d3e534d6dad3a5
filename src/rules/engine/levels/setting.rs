//! Parses the text that sets levels: `[NAMESPACE/[NAME/]]ID=LEVEL[@DATE]`, separated by commas or
//! white space, with comments after `#`.

use std::cmp::Reverse;
use std::{fmt, slice};

use jiff::civil::Date;

use super::RuleLevel;
use crate::base::text::quoted;
use crate::etcd::{is_rfc1123_label, is_rfc1123_subdomain};
use crate::rules::catalogue::JOIN_CORE;
use crate::rules::{CANONICAL_URL, WITHOUT_LEVEL, ids};

/// Stands for every rule and warning.
pub(crate) const WILDCARD: &str = "*";
/// Stands for the rules in [`JOIN_CORE`].
const JOIN_CORE_NAME: &str = "join-core";

/// One entry of the text. Entries sort from the general to the specific.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Setting {
    /// `None` for every namespace.
    pub(crate) namespace: Option<String>,
    /// `None` for every Etcd in the namespace.
    pub(crate) name: Option<String>,
    pub(super) subject: Subject,
    /// The first day without effect. Reversed, so that the entry that ends first sorts last, and so
    /// wins while it lasts.
    end: Option<Reverse<Date>>,
    /// The level.
    pub(crate) level: RuleLevel,
}

/// The rules and warnings that an entry gives a level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    All,
    JoinCore,
    Id(&'static str),
}

/// Why a text sets no levels.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SettingError {
    /// An entry isn't `[NAMESPACE/[NAME/]]ID=LEVEL[@DATE]`.
    #[error("{} sets no level: write ID=LEVEL, NAMESPACE/ID=LEVEL or NAMESPACE/NAME/ID=LEVEL \
             without spaces, such as shop/ports=warn", quoted(.0))]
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
    /// An Etcd's name is invalid.
    #[error("{} is no name of an Etcd: write one entry for each Etcd, such as \
             shop/orders/ports=warn", quoted(.0))]
    Name(String),
    /// The text after `@` is no day of the calendar.
    #[error("{} is no date: write the day on which the entry ends as YYYY-MM-DD, such as \
             ports=warn@2027-02-01", quoted(.0))]
    Date(String),
    /// No rule or warning has this id.
    #[error("no rule or warning is called {}", quoted(.0))]
    UnknownId(String),
    /// This warning has no level.
    #[error("{0} only says what the server has done, and has no level: remove the entry")]
    NoCheck(&'static str),
    /// `*` or `canonical-url` has the level `reject`.
    #[error("{0} can't be raised to reject: write {0}=warn or {0}=off")]
    NotRaisable(&'static str),
    /// An id contains `*`.
    #[error("{} is a pattern, but * only stands alone: name each rule, or the group \
             join-core", quoted(.0))]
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
        let Some((path, value)) = entry.split_once('=') else {
            let resembles_file_name = entry.contains('.');
            let error = if resembles_file_name { SettingError::File } else { SettingError::Form };
            return Err(error(entry.to_owned()));
        };
        let (namespace, name, id) = match path.split('/').collect::<Vec<_>>()[..] {
            [id] => (None, None, id),
            [namespace, id] => (Some(namespace), None, id),
            [namespace, name, id] => (Some(namespace), Some(name), id),
            _ => return Err(SettingError::Form(entry.to_owned())),
        };
        if let Some(namespace) = namespace.filter(|namespace| !is_rfc1123_label(namespace)) {
            return Err(SettingError::Namespace(namespace.to_owned()));
        }
        if let Some(name) = name.filter(|name| !is_rfc1123_subdomain(name)) {
            return Err(SettingError::Name(name.to_owned()));
        }

        let (level, end) = match value.split_once('@') {
            Some((level, date)) => (level, Some(Reverse(parse_date(date)?))),
            None => (value, None),
        };
        let level = match level {
            // `deny` is accepted too, since `--enforcement` uses that word.
            "reject" | "deny" => RuleLevel::Reject,
            "warn" => RuleLevel::Warn,
            "off" => RuleLevel::Off,
            other => return Err(SettingError::Level(other.to_owned())),
        };

        let subject = Subject::parse(id)?;
        if level == RuleLevel::Reject && [WILDCARD, CANONICAL_URL].contains(&id) {
            return Err(SettingError::NotRaisable(subject.word()));
        }
        let namespace = namespace.map(str::to_owned);
        Ok(Self { namespace, name: name.map(str::to_owned), subject, end, level })
    }

    /// Returns the id, the name of the group, or `*`.
    pub(crate) fn rule(&self) -> &'static str {
        self.subject.word()
    }

    /// Returns `NAMESPACE/NAME`, `NAMESPACE`, or an empty text for every namespace.
    pub(crate) fn scope(&self) -> String {
        let parts: Vec<&str> =
            self.namespace.iter().chain(&self.name).map(String::as_str).collect();
        parts.join("/")
    }

    /// Returns the first day, in UTC, on which the entry has no effect.
    pub(super) fn end(&self) -> Option<Date> {
        self.end.map(|Reverse(day)| day)
    }

    /// Whether the entry lets something pass for one Etcd, or for a while.
    pub(super) fn is_exemption(&self) -> bool {
        self.level != RuleLevel::Reject && (self.name.is_some() || self.end.is_some())
    }

    /// Whether both entries give the same rules different levels, in the same place and period.
    pub(super) fn contradicts(&self, other: &Self) -> bool {
        let is_equal_but_for_level = || *self == Self { level: self.level, ..other.clone() };
        self.level != other.level && is_equal_but_for_level()
    }
}

/// Parses `YYYY-MM-DD`. The date must print as the same text, since jiff also accepts a time of
/// day, and drops it.
fn parse_date(text: &str) -> Result<Date, SettingError> {
    let date = text.parse::<Date>().ok().filter(|date| date.to_string() == text);
    date.ok_or_else(|| SettingError::Date(text.to_owned()))
}

impl Subject {
    fn parse(word: &str) -> Result<Self, SettingError> {
        match ids().find(|known| *known == word) {
            Some(id) if WITHOUT_LEVEL.contains(&id) => Err(SettingError::NoCheck(id)),
            Some(id) => Ok(Self::Id(id)),
            None if word == WILDCARD => Ok(Self::All),
            None if word == JOIN_CORE_NAME => Ok(Self::JoinCore),
            None if word.contains(WILDCARD) => Err(SettingError::Pattern(word.to_owned())),
            None => Err(SettingError::UnknownId(word.to_owned())),
        }
    }

    const fn word(self) -> &'static str {
        match self {
            Self::All => WILDCARD,
            Self::JoinCore => JOIN_CORE_NAME,
            Self::Id(id) => id,
        }
    }

    /// Returns the ids that the subject names, or `None` for `*`.
    pub(super) fn named_ids(&self) -> Option<&[&'static str]> {
        match self {
            Self::All => None,
            Self::JoinCore => Some(&JOIN_CORE),
            Self::Id(id) => Some(slice::from_ref(id)),
        }
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.namespace.is_some() {
            write!(formatter, "{}/", self.scope())?;
        }
        write!(formatter, "{}={}", self.rule(), self.level.word())?;
        if let Some(end) = self.end() {
            write!(formatter, "@{end}")?;
        }
        Ok(())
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
    fn entry_is_shown_as_written() {
        for text in ["shop/a.b/ports=warn@2027-02-01", "*=off@9999-12-31", "a/join-core=reject"] {
            assert_eq!(Setting::parse(text).unwrap().to_string(), text);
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
            ("shop/*=reject", "write *=warn or *=off"),
            ("canonical-url=reject", "can't be raised"),
            ("shop/*/ports=warn", "one entry for each Etcd"),
            ("shop//ports=warn", "\"\" is no name of an Etcd"),
            ("a/b/c/ports=warn", "NAMESPACE/NAME/ID=LEVEL"),
            ("ports=warn@", "as YYYY-MM-DD"),
            ("ports=warn@2027-02-30", "is no date"),
            ("ports=warn@2027-02-01T12:00", "is no date"),
            ("require-*=reject", "name each rule"),
            ("ci/rule-levels.txt", "$(cat FILE)"),
            ("not-judged=off", "has no level"),
        ] {
            let error = Setting::parse_all(text).unwrap_err().to_string();
            assert!(error.contains(fix), "{text}: {error}");
        }
    }
}
