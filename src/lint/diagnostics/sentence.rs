//! A message in two parts: the problem and the fix. Older audit records have both as one text,
//! which [`Sentence::read`] splits.

/// A problem and the fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sentence {
    /// What is wrong.
    pub what: String,
    /// The fix, if the message has a separate part for the fix.
    pub help: Option<String>,
}

/// The rule whose messages begin with the fix: `write a string; this is a number`.
const TYPE_RULE: &str = "type";

/// The beginning of a message that contains only the fix.
const REQUIRED_PREFIX: &str = "Required value: ";
/// The problem of a message that contains only the fix.
pub(super) const REQUIRED_VALUE: &str = "Required value";

impl Sentence {
    /// Splits a message of the server, with or without the rule's id at the end. The fix is all
    /// that follows `Required value: `, otherwise the last of several sentences, otherwise what
    /// follows the last semicolon.
    pub(crate) fn read(message: &str, rule: &str) -> Self {
        let end = format!(" [{rule}]");
        let message = message.strip_suffix(end.as_str()).unwrap_or(message);
        if let Some((before, what_to_do)) = last_outside_quotes(message, REQUIRED_PREFIX) {
            return Self::new(&format!("{before}{REQUIRED_VALUE}"), Some(what_to_do));
        }
        if rule == TYPE_RULE
            && let Some((what, rest)) = last_outside_quotes(message, ": write ")
            && let Some((expected, found)) = last_outside_quotes(rest, "; ")
        {
            return Self::new(&format!("{what}: {found}"), Some(&format!("write {expected}")));
        }

        match last_sentence(message).or_else(|| last_outside_quotes(message, "; ")) {
            Some((what, help)) => Self::new(what, Some(help)),
            None => Self::new(message, None),
        }
    }

    fn new(what: &str, help: Option<&str>) -> Self {
        Self { what: what.to_owned(), help: help.map(lower_first) }
    }
}

/// Splits before the last sentence. A full stop counts only before a capital letter, since `e.g.`
/// and lists of allowed characters have full stops too.
fn last_sentence(message: &str) -> Option<(&str, &str)> {
    let begins_sentence = |rest: &str| rest.starts_with(|first: char| first.is_ascii_uppercase());
    outside_quotes(message, ". ").filter(|(_, rest)| begins_sentence(rest)).last()
}

/// Splits at the last separator outside of a quoted value.
fn last_outside_quotes<'m>(message: &'m str, separator: &'m str) -> Option<(&'m str, &'m str)> {
    outside_quotes(message, separator).last()
}

/// Returns the text before and after each separator outside of a quoted value.
fn outside_quotes<'m>(
    message: &'m str,
    separator: &'m str,
) -> impl Iterator<Item = (&'m str, &'m str)> {
    let mut quoted = false;
    let mut escaped = false;
    message.char_indices().filter_map(move |(at, character)| {
        match character {
            _ if escaped => escaped = false,
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            _ if !quoted => {
                let rest = message.get(at..)?.strip_prefix(separator)?;
                return Some((message.get(..at)?, rest));
            }
            _ => {}
        }
        None
    })
}

/// Writes the first letter in lower case, because help is no separate sentence. An acronym stays in
/// upper case.
fn lower_first(text: &str) -> String {
    let mut characters = text.chars();
    match (characters.next(), characters.next()) {
        (Some(first), Some(second))
            if first.is_ascii_uppercase() && second.is_ascii_lowercase() =>
        {
            format!("{}{}", first.to_ascii_lowercase(), text.get(1..).unwrap_or_default())
        }
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn type_message_is_split_into_problem_and_fix() {
        let read =
            Sentence::read("Invalid value: true: write a string; this is a boolean [type]", "type");
        assert_eq!(read.what, "Invalid value: true: this is a boolean");
        assert_eq!(read.help.as_deref(), Some("write a string"));
    }

    #[test]
    fn message_is_split_into_problem_and_fix() {
        for (message, what, help) in [
            (
                r#"Invalid value: "http://a; b": spec.etcd.peerUrlTls is set; write "https://", or remove it [r]"#,
                r#"Invalid value: "http://a; b": spec.etcd.peerUrlTls is set"#,
                Some(r#"write "https://", or remove it"#),
            ),
            (
                "Forbidden: can't shrink from 5 to 3: members would stay. Write 5 or more [r]",
                "Forbidden: can't shrink from 5 to 3: members would stay",
                Some("write 5 or more"),
            ),
            (
                "Required value: write \"backup: {}\" [r]",
                "Required value",
                Some("write \"backup: {}\""),
            ),
            (
                "Invalid value: \"x\": must be above 0 [r]",
                "Invalid value: \"x\": must be above 0",
                None,
            ),
            (r#"Invalid value: "a\"; b": no"#, r#"Invalid value: "a\"; b": no"#, None),
            (
                r#"Invalid value: "x": has no port; etcd rejects a URL without one, write e.g. "x:2380" [r]"#,
                r#"Invalid value: "x": has no port"#,
                Some(r#"etcd rejects a URL without one, write e.g. "x:2380""#),
            ),
            (
                r#"Invalid value: "c": a name is 3 to 63 characters of a-z . _ -, beginning with a letter [r]"#,
                r#"Invalid value: "c": a name is 3 to 63 characters of a-z . _ -, beginning with a letter"#,
                None,
            ),
            (
                "would be rejected: spec.a: Required value: write a name; a pod without it can't \
                 start [r]",
                "would be rejected: spec.a: Required value",
                Some("write a name; a pod without it can't start"),
            ),
            (
                "Invalid value: is broken. DNS says so",
                "Invalid value: is broken",
                Some("DNS says so"),
            ),
        ] {
            let read = Sentence::read(message, "r");
            assert_eq!((read.what.as_str(), read.help.as_deref()), (what, help));
        }
    }
}
