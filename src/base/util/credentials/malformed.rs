//! Finds what may be a credential in a malformed URL. The syntax of such a URL says nothing, so a
//! value is only kept up to the first part that isn't plainly harmless.
//!
//! A *mark* is [`REMOVED`] or [`REMOVED_OLD`]: it stands where a credential was removed earlier.

use super::{FieldKind, REMOVED, REMOVED_OLD, has_only_words, is_ordinary_mistake};
use crate::base::text::key_names::names_credential;
use crate::base::text::placeholder;

/// What stands around a URL in a sentence or in a list.
const PUNCTUATION: [char; 11] = ['"', '\'', '`', '(', ')', '<', '>', '[', ']', '.', '!'];

/// Whether each byte can be in a host name. The audit log checks each URL of a record.
#[allow(clippy::indexing_slicing, reason = "evaluated at compile time")]
const HOST_BYTES: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0_u8;
    while byte.is_ascii() {
        table[byte as usize] = is_of_host(byte as char);
        byte += 1;
    }
    table
};

/// Finds the tail of a value that may hold a credential, and returns the offset at which that tail
/// begins. The credentials of well-formed URLs must be removed already.
pub(super) fn find_suspect_tail_start(text: &str, field: FieldKind) -> Option<usize> {
    let is_url_field = field == FieldKind::Url;
    if (!is_url_field && !may_have_url(text)) || is_plain_url(text) {
        return None;
    }

    let is_prose = !is_url_field && !text.split_whitespace().next()?.contains("://");
    let mut start = 0;
    let mut is_first = true;
    for piece in text.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        // A stray word is no URL, but stands where only URLs belong: in a URL field, or in a text
        // that begins with a URL. It may be a login, as in `https://a.io:2379 root hunter2`.
        let may_be_stray = if is_first { is_url_field && !may_begin_url(word) } else { !is_prose };
        let is_stray = may_be_stray && !word.contains("://");
        if !is_empty_or_mark(word) && (is_stray || is_suspect(word, is_url_field)) {
            return Some(start + if is_stray { 0 } else { harmless_bytes(word) });
        }

        if !word.is_empty() {
            is_first = false;
        }
        start += piece.len();
    }

    None
}

/// Whether a text has a trace of a URL, or of a login on a command line.
fn may_have_url(text: &str) -> bool {
    memchr::memchr2(b':', b'%', text.as_bytes()).is_some()
        && [":/", "//", "%40", " -u", "--user", "--pass"].iter().any(|sign| text.contains(sign))
}

/// Whether a text has only a scheme, a host and a port, like nearly every URL of an Etcd.
pub(crate) fn is_plain_url(text: &str) -> bool {
    let Some(rest) = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://")) else {
        return false;
    };

    let colon = rest.bytes().rposition(|byte| byte == b':');
    let (host, port) = rest.split_at(colon.unwrap_or(rest.len()));
    let is_host = host.bytes().all(|byte| HOST_BYTES.get(usize::from(byte)) == Some(&true));
    is_host && is_port(port.trim_start_matches(':'))
}

/// Whether a text has only a scheme, a host and a port, although one of them may be mistyped. The
/// host must have a domain or resemble a Service's name, since any other `WORD:NUMBER` may be a
/// user with a password.
pub(crate) fn is_mistyped_address(text: &str) -> bool {
    const DIGITS_MAX: usize = 9;

    let text = text.trim();
    let rest = match text.split_once(':') {
        Some(("http" | "https" | "ftp" | "grpc" | "s3" | "tcp", rest)) => {
            rest.trim_start_matches(['/', '\\'])
        }
        _ => text,
    };
    let has_scheme = rest != text;
    let (host, port) = match rest.split_once(':') {
        Some(host_and_port) => host_and_port,
        None if has_scheme => (rest, ""),
        None => return false,
    };

    let host = host.trim_end();
    let port = port.trim_start_matches([' ', '+', '-']).trim_end_matches('/');
    (is_domain(host) || resembles_service(host))
        && port.len() <= DIGITS_MAX
        // Surplus zeros, as in 2379000, are a typo. Any other long number may be the password of a
        // user whose name looks like a host.
        && is_port(port.trim_end_matches('0'))
        && port.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a text is one address or several, and nothing else.
pub(super) fn has_only_addresses(text: &str) -> bool {
    text.split(is_separator).all(|it| it.is_empty() || is_plain_url(it) || is_mistyped_address(it))
}

fn is_domain(host: &str) -> bool {
    host.contains('.') && host.chars().all(is_of_host) && !host.contains(char::is_uppercase)
}

/// Whether the first of several words in a field for a URL is a part of that URL.
fn may_begin_url(word: &str) -> bool {
    ["http", "https"].contains(&word)
        || !word.contains(char::is_alphanumeric)
        || resembles_address(word)
        || word.contains(REMOVED)
        || word.contains(REMOVED_OLD)
}

/// Whether a text reads like the name of a Service, such as `etcd-client`.
fn resembles_service(text: &str) -> bool {
    (text.contains('-') || text.contains("etcd"))
        && text.chars().all(|character| is_of_host(character) && !character.is_uppercase())
        && is_ordinary_mistake(text)
}

/// Whether a text may be meant as a URL or an address. A bare word in a list of URLs may be a user,
/// or a piece of a password with commas.
pub(super) fn resembles_address(text: &str) -> bool {
    let text = text.trim();
    ["", "localhost"].contains(&text)
        || text.split('/').next().is_some_and(is_domain)
        || resembles_service(text)
        || (placeholder::find_unfilled(text).is_some() && is_ordinary_mistake(text))
        || text.contains([':', '@'])
        || text.contains("//")
}

const fn is_of_host(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '.' | '-')
}

fn is_separator(character: char) -> bool {
    character.is_whitespace() || matches!(character, ',' | ';' | '|')
}

fn is_empty_or_mark(word: &str) -> bool {
    ["", REMOVED, REMOVED_OLD].contains(&word)
}

fn is_suspect(word: &str, is_url_field: bool) -> bool {
    // Both marks begin with a parenthesis, which few words have.
    if !word.contains('(') {
        return is_suspect_without_marks(word, is_url_field);
    }

    let word = word.replace(REMOVED_OLD, REMOVED);
    let removed_login = format!("{REMOVED}@");
    // If no host follows, the `@` may have been within the password, whose end is then still here.
    if word.split_once(&removed_login).is_some_and(|(_, rest)| !has_domain_or_port(rest)) {
        return true;
    }

    is_suspect_without_marks(&word.replace(&removed_login, "").replace(REMOVED, ""), is_url_field)
}

fn is_suspect_without_marks(word: &str, is_url_field: bool) -> bool {
    let lower_case = word.to_ascii_lowercase();
    // The last pattern is `://`, percent-encoded: an encoded URL hides where its login is.
    if ["password=", "passwd=", "pass=", "pwd=", "%3a%2f%2f"]
        .iter()
        .any(|label| lower_case.contains(label))
    {
        return true;
    }
    let Some((scheme, rest)) = word.split_once("://") else {
        let is_flag = ["-u", "--user", "-p", "--pass"].iter().any(|flag| word.starts_with(flag));
        let is_labelled = names_credential(word) && (word.contains('=') || word.ends_with(':'));
        return is_flag
            || is_labelled
            || has_odd_colon(word)
            || (is_url_field && has_odd_sign(word));
    };

    // In free text, check only the part before the path: a link's path can have any character.
    let checked = if is_url_field {
        rest
    } else {
        rest.split('/').find(|part| !part.is_empty()).unwrap_or_default()
    };
    // Two prefixes of a scheme are harmless: `git::https://…`, and a name as in `old-0=http://…`.
    scheme.trim_start_matches("git::").contains([':', '@', '%'])
        || (is_url_field && !scheme.trim_matches(PUNCTUATION).split('=').all(may_be_scheme))
        || has_odd_colon(checked)
        || has_odd_sign(checked)
}

fn may_be_scheme(text: &str) -> bool {
    ["http", "https"].iter().any(|scheme| text.eq_ignore_ascii_case(scheme)) || has_only_words(text)
}

/// Whether what follows a user is surely a host, and not the end of a password such as `p@ssword`.
fn has_domain_or_port(rest: &str) -> bool {
    let host = rest.split(['/', '?', '#']).next().unwrap_or_default().trim_end_matches(PUNCTUATION);
    host.contains(['.', ':'])
        && host.chars().all(|character| is_of_host(character) || "_:[]".contains(character))
}

/// Whether a text has an `@` in some spelling, or a parameter.
fn has_odd_sign(text: &str) -> bool {
    text.contains(['@', '＠', '：', '%', '=', '&', '\\'])
}

/// Whether a colon precedes something else than a port, or a part of an IPv6 address.
fn has_odd_colon(text: &str) -> bool {
    let is_ipv6 = text.matches(':').count() > 2 || text.contains("::");
    text.split(':').skip(1).any(|after| {
        let part =
            after.split(['/', '?', '#']).next().unwrap_or_default().trim_matches(PUNCTUATION);
        let is_group = part.len() <= 4 && part.bytes().all(|byte| byte.is_ascii_hexdigit());
        !(is_port(part) || (is_ipv6 && (is_group || part.parse::<std::net::Ipv4Addr>().is_ok())))
    })
}

/// Whether a text has only digits, and no more than a port. An empty text passes.
fn is_port(text: &str) -> bool {
    text.len() <= "65535".len() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns how much of a suspect word can stay: the scheme, and a host with a domain that only has
/// a wrong port.
fn harmless_bytes(word: &str) -> usize {
    let Some((scheme, rest)) = word.split_once("://") else { return 0 };
    if !scheme.bytes().all(|byte| byte.is_ascii_alphanumeric()) || !may_be_scheme(scheme) {
        return 0;
    }

    let suspect = match rest.split_once(':') {
        Some((host, port))
            if host.contains('.') && host.chars().all(is_of_host) && !has_odd_sign(port) =>
        {
            port
        }
        _ => rest,
    };
    word.len() - suspect.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_mistakes_and_links_stay() {
        for url in [
            "a.example.com:2379",
            " HTTP://a_b:99999/path ",
            "http:/a:2379",
            "https://a:2379, https://b:2379",
            "old-0=http://a:2380",
            "http://2001:db8::1:2380",
            "https://[::ffff:10.0.0.1]:2380",
            "https://(removed)@secret-store:1/?(removed-old)",
        ] {
            assert_eq!(find_suspect_tail_start(url, FieldKind::Url), None, "{url}");
        }
        for text in [
            "https://wiki.example.com/Help:Etcd%20backups",
            "runbook: see https://wiki.example.com, or ask jane@example.com at 10:30",
            "Get \"https://a:2379\": dial tcp 10.0.0.1:2379: connect: connection refused",
            "registry.example:5000/etcd:v3.6.4",
        ] {
            assert_eq!(find_suspect_tail_start(text, FieldKind::Text), None, "{text}");
        }
    }

    #[test]
    fn value_stays_up_to_its_first_suspect_part() {
        for (kept, suspect) in [
            ("", "root:hunter2@https://a.example.com:2379"),
            ("https://", "root:hunter2"),
            ("", "https%3A%2F%2Froot%3Ahunter2%40a.io"),
            ("", "pwd=hunter2,endpoint=https://a.io"),
            ("https://", "(removed)@ss!W0rd.x/a.io:2379"),
            ("https://", "root%3Ahunter2%2540a.example.com"),
            ("https://a.example.com:", "2379:root:hunter2"),
            ("https://a.example.com:2379 ", "root hunter2"),
            ("https://a.example.com:2379;", "password=hunter2"),
            ("etcdctl --endpoints a:2379 ", "--user root --password hunter2"),
        ] {
            assert_eq!(
                find_suspect_tail_start(&format!("{kept}{suspect}"), FieldKind::Text),
                Some(kept.len()),
                "{suspect}"
            );
            assert_eq!(
                find_suspect_tail_start(&format!("{kept}{REMOVED}"), FieldKind::Text),
                None,
                "{kept}"
            );
        }
    }
}
