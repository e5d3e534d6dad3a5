//! Redacts what may be a credential in one value or one key. Findings, audit records and `lint`'s
//! source lines all use these functions. Each filter returns the redacted text, or `None` if the
//! text can stay as it is.
//!
//! - A *mark* is the text that replaces what was redacted, such as `(removed)`.
//! - An *ordinary mistake* is an invalid value of only words and small numbers, such as `Fast_SSD`.
//! - A *labelled value* follows the name of a credential, as in `password=VALUE`.

use std::borrow::Cow;

use super::labels::is_well_known_label;
use crate::base::text::key_names::names_credential;
use crate::base::text::placeholder::find_unfilled;
use crate::base::util::credentials::{
    FieldKind, REMOVED, find_labelled_value, has_only_words, is_mistyped_address,
    is_ordinary_mistake, is_plain_url, is_removal_marker, without_url_credentials,
};
use crate::etcd::image::{ImageError, after_login, check_image, is_image};
use crate::etcd::json::audit::Content;
use crate::etcd::json::audit::content::{KNOWN_LABEL_VALUE, PATH};

impl Content {
    /// Returns a string of this content with `mark` in the place of what may be a credential.
    pub(crate) fn filter(self, text: &str, mark: &str) -> Option<String> {
        let clean = match self {
            _ if text.is_empty() || is_removal_marker(text) => return None,
            Self::Url if is_plain_url(text) || is_url_template(text) => return None,
            Self::Any if is_plain_path(text) => return None,
            Self::Url => filter_text(text, FieldKind::Url, mark),
            Self::Any => filter_text(text, FieldKind::Text, mark),
            Self::Image => filter_image(text, mark),
            Self::IfValid(_) | Self::OnlyIfValid(_) if self.accepts(text) => return None,
            Self::IfValid(_) if is_ordinary_mistake(text) || is_mistyped_address(text) => {
                return None;
            }
            _ => Some(mark.to_owned()),
        };
        clean.filter(|clean| clean != text)
    }

    /// Returns a string of this content as a message may show it.
    pub(crate) fn show(self, text: &str) -> Cow<'_, str> {
        self.filter(text, REMOVED).map_or(Cow::Borrowed(text), Cow::Owned)
    }

    /// Whether a number can stay in a field of this content.
    pub(crate) fn keeps_number(self, number: &impl ToString) -> bool {
        match self {
            Self::Any | Self::Url | Self::Image => true,
            Self::IfValid(_) => {
                let number = number.to_string();
                // Only a small number without an exponent stays. A long number may be a password.
                !number.contains('e') && has_only_words(&number)
            }
            _ => false,
        }
    }

    /// Returns the content of the entry with this key, in a map of this content.
    pub(crate) fn of_entry(self, key: &str) -> Self {
        match self {
            Self::Label if is_well_known_label(key) => KNOWN_LABEL_VALUE,
            Self::Label => Self::Unknown,
            _ if names_credential(key) || !is_plain_path(key) => Self::Unknown,
            _ => self,
        }
    }
}

/// Redacts the credentials in URLs, and everything from the first labelled value on.
fn filter_text(text: &str, field: FieldKind, mark: &str) -> Option<String> {
    let clean = without_url_credentials(text, field, mark);
    let rest = clean.as_deref().unwrap_or(text);
    let Some(start) = find_labelled_value(rest) else { return clean };
    Some(format!("{}{mark}", rest.get(..start).unwrap_or_default()))
}

/// Whether a URL is plain but for a placeholder, as in `http://{{ .Values.host }}:2379`.
fn is_url_template(text: &str) -> bool {
    find_unfilled(text).is_some_and(|placeholder| {
        is_ordinary_mistake(placeholder) && is_plain_url(&text.replace(placeholder, "1"))
    })
}

/// Redacts an image reference, in which a user may have put a registry login by mistake.
fn filter_image(text: &str, mark: &str) -> Option<String> {
    if is_image(text) {
        // `password:VALUE` has the form of a name with a tag.
        let is_labelled = !text.contains(['/', '@']) && find_labelled_value(text).is_some();
        return (is_labelled && !has_version(text)).then(|| mark.to_owned());
    }
    if has_misplaced_version(text) {
        return None;
    }
    // `USER:PASSWORD@IMAGE` loses its login.
    if let Some(rest) = after_login(text) {
        // The image stays only if it has a path, since `NAME:TAG` may as well be `USER:PASSWORD`.
        let image = rest.trim_start_matches('@');
        let image = if image.contains('/') && is_image(image) { image } else { mark };
        return Some(format!("{mark}@{image}"));
    }
    // An invalid digest stays if it is hexadecimal, such as one that was cut short.
    if matches!(check_image(text), Err(ImageError::Digest { .. })) && text.contains('@') {
        let (name, digest) = text.rsplit_once(':')?;
        let is_hex = digest.bytes().all(|byte| byte.is_ascii_hexdigit());
        return (!is_hex).then(|| format!("{name}:{mark}"));
    }

    let image = text.trim();
    let is_template = image.contains("{{");
    let has_several_words = image.contains(char::is_whitespace) && !is_template;
    let may_be_user_and_password =
        image.contains(':') && !image.contains('/') && !has_version(image);
    let may_be_login = has_several_words || may_be_user_and_password;
    if may_be_login || !image.split(':').all(is_ordinary_mistake) {
        return Some(mark.to_owned());
    }
    filter_text(text, FieldKind::Text, mark)
}

/// Whether an image has its version after an `@` or a space, as in `etcd@v3.6.4`.
fn has_misplaced_version(text: &str) -> bool {
    text.trim().rsplit_once(['@', ' ']).is_some_and(|(name, version)| {
        let name = name.trim_end_matches([':', ' ']);
        let has_tag = name.rsplit('/').next().is_some_and(|last| last.contains(':'));
        is_version(version) && is_image(name) && !has_tag
    })
}

fn has_version(image: &str) -> bool {
    image.rsplit_once(':').is_some_and(|(_, tag)| is_version(tag))
}

/// Whether a text is two or three small numbers with dots, after an optional `v`.
fn is_version(text: &str) -> bool {
    let numbers = text.strip_prefix('v').unwrap_or(text).split('.');
    (2..=3).contains(&numbers.clone().count())
        && numbers.into_iter().all(|number| number.parse::<u8>().is_ok())
}

/// Whether a text has only the characters of valid keys and of field paths. Without an early exit,
/// the compiler tests many bytes at once.
#[expect(clippy::needless_bitwise_bool, reason = "a lazy operator would be an early exit")]
pub(crate) fn is_plain_path(text: &str) -> bool {
    text.bytes().fold(true, |all, byte| {
        // The range has `-`, `.` and `/`.
        let is_sign = (b'-'..=b'/').contains(&byte) | (byte == b'_');
        let is_bracket = (byte == b'[') | (byte == b']');
        all & (byte.is_ascii_alphanumeric() | is_sign | is_bracket)
    })
}

/// Filters the key of a map, or the name of an unknown field. YAML reads a mistyped `NAME=VALUE` or
/// `NAME:VALUE` as one key. Such a key keeps its `NAME`, and loses its `VALUE`.
pub(crate) fn filter_key(key: &str) -> Option<String> {
    if is_plain_path(key) || is_removal_marker(key) || is_ordinary_mistake(key) {
        return None;
    }

    // For `pw=hunter`, `start` is `pw=`, `name` is `pw`, and `value` is `hunter`.
    let start = key.split_inclusive(['=', ':', ' ']).next().unwrap_or_default();
    let name = start.strip_suffix(['=', ':', ' ']).filter(|name| has_only_words(name));
    let value = key.get(start.len()..).unwrap_or_default();
    let clean = match name {
        Some(_) if value.is_empty() => return None,
        Some(name) if names_credential(name) => format!("{start}{REMOVED}"),
        _ if key.contains("://") => Content::Url.filter(key, REMOVED)?,
        Some(name) if is_well_known_label(name) && is_ordinary_mistake(value) => return None,
        // In `WORD WORD` and in `USER:PASSWORD@HOST`, the first word may be part of a login too.
        Some(_) if !start.ends_with(' ') && !value.contains('@') => format!("{start}{REMOVED}"),
        _ => REMOVED.to_owned(),
    };
    (clean != key).then_some(clean)
}

/// Filters a text from an unknown field of an Etcd. It stays only if its form is harmless in any
/// field.
pub(crate) fn filter_anywhere(text: &str) -> Option<String> {
    let resembles_env_name = !text.contains([' ', '-']) && !text.contains(char::is_lowercase);
    if PATH.accepts(text)
        || is_ordinary_mistake(text)
        || (resembles_env_name && has_only_words(text))
    {
        return None;
    }

    let content = if text.contains("://") {
        Content::Url
    } else if (text.contains(':') && text.contains('/')) || has_version(text) {
        Content::Image
    } else {
        Content::Unknown
    };
    content.filter(text, REMOVED)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the result of a filter, and that filtering it again changes nothing.
    fn assert_filters(filter: impl Fn(&str) -> Option<String>, cases: &[(&str, Option<&str>)]) {
        for (text, clean) in cases {
            assert_eq!(filter(text).as_deref(), *clean, "{text}");
            assert_eq!(clean.and_then(&filter), None, "{text}");
        }
    }

    #[test]
    fn key_loses_its_value_and_its_login() {
        assert_filters(
            filter_key,
            &[
                ("example.com/db-password", None),
                ("my key", None),
                ("app=etcd", None),
                ("db-password:hunter", Some("db-password:(removed)")),
                ("root-password=p@ss://x", Some("root-password=(removed)")),
                ("pw=hunter", Some("pw=(removed)")),
                ("kim:hunter@db", Some(REMOVED)),
                ("Pw!hunter", Some(REMOVED)),
                ("https://root:hunter@db.example:1", Some("https://(removed)@db.example:1")),
            ],
        );
    }

    #[test]
    fn invalid_image_stays_only_if_it_is_mistyped() {
        assert_filters(
            |image| Content::Image.filter(image, REMOVED),
            &[
                ("db-password:hunter", Some(REMOVED)),
                ("etcd@v3.6.4", None),
                ("quay.io/coreos/etcd: v3.6.4", None),
                ("https://Registry/etcd:3.6", None),
                ("quay.io/etcd:v3.6.4@sha256:3f2a9c1b7d44", None),
                ("kim:hunter@r.example/etcd:v3.6.4", Some("(removed)@r.example/etcd:v3.6.4")),
                ("kim:hunter@v3.6.4", Some("(removed)@(removed)")),
                ("r.example/etcd:v3.6.4;password=hunter", Some(REMOVED)),
                (r#"{"auths":{"r.example":{"auth":"a2lt"}}}"#, Some(REMOVED)),
            ],
        );
    }

    #[test]
    fn url_keeps_a_service_and_a_wrong_port() {
        assert_filters(
            |url| Content::Url.filter(url, REMOVED),
            &[
                ("etcd-client", None),
                ("http://10.0.0.1:23790000", None),
                ("a.svc:2379, b.svc:2379", None),
                ("http:old.svc :2379", None),
                ("http://{{ .Values.host }}:2379", None),
                ("hunter", Some(REMOVED)),
                ("http://root:23790000", Some("http://(removed)")),
                ("etcd-user:73918273", Some(REMOVED)),
                ("https://john.doe:73918273", Some("https://john.doe:(removed)")),
                ("hunter http://10.0.0.1:2379", Some(REMOVED)),
                ("Hunter22+http://10.0.0.1:2379", Some(REMOVED)),
            ],
        );
    }
}
