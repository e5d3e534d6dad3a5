//! Guesses whether an invalid value is harmless to show, or may be a password or a token. It is
//! harmless if it consists of *words*: parts that read like names or small numbers, and not like
//! random text. Also finds the values that a label such as `password=` marks as credentials.

use super::is_removal_marker;
use crate::base::text::key_names::names_credential;
use crate::base::text::placeholder;

/// Number of characters up to which any letters and digits are a word, such as `gP3`.
const ABBREVIATION_MAX: usize = 3;
/// Length of the longest word with digits among lower case, such as `v1alpha1`.
const WITH_DIGITS_MAX: usize = 8;
/// Length of the longest word with upper case.
const WITH_CAPITALS_MAX: usize = 24;
/// Number of digits in the longest number, without the zeros at its end.
const DIGITS_MAX: usize = 5;
/// Number of digits in the longest round number.
const ROUND_DIGITS_MAX: usize = 12;
/// Camel case has at least this many letters for each capital after the first letter.
const LETTERS_PER_CAPITAL: usize = 4;

/// Whether an invalid value is an ordinary mistake, such as `Fast_SSD` for a name. It consists of
/// words and small numbers, and names no credential.
pub(crate) fn is_ordinary_mistake(text: &str) -> bool {
    resembles_time(text) || (has_only_words(text) && !names_credential(text))
}

/// Whether a text has only words and small numbers, with the signs that join them in names.
pub(crate) fn has_only_words(text: &str) -> bool {
    let has_placeholder = placeholder::find_unfilled(text).is_some_and(placeholder::is_evident);
    let is_separator = |character: char| match character {
        '-' | '_' | '.' | '/' | ',' | '*' => true,
        '$' | '{' | '}' | '(' | ')' | '<' | '>' => has_placeholder,
        // A text with an ellipsis must fail: it was shortened, and may have lost an `@` or a `=`.
        '…' => false,
        _ => !character.is_ascii_graphic() && !character.is_alphanumeric(),
    };
    text.split(is_separator).all(is_word)
}

fn is_word(word: &str) -> bool {
    let is_digit = |character: char| character.is_ascii_digit();
    let length = word.chars().count();
    if word.chars().all(char::is_lowercase) {
        return true;
    }
    if word.chars().all(is_digit) {
        return length <= ROUND_DIGITS_MAX && word.trim_end_matches('0').len() <= DIGITS_MAX;
    }
    if !word.chars().all(char::is_alphanumeric) || length > WITH_CAPITALS_MAX {
        return false;
    }
    // An abbreviation such as `gP3`, or lower case with digits such as `v1alpha1`.
    if length <= ABBREVIATION_MAX || !word.contains(char::is_uppercase) {
        return length <= WITH_DIGITS_MAX;
    }

    // A number with its unit, such as `512Mi`.
    if word.starts_with(is_digit) {
        return word.trim_start_matches(is_digit).len() <= ABBREVIATION_MAX
            && length <= WITH_DIGITS_MAX;
    }
    // An acronym, such as `SHA256`.
    if !word.contains(char::is_lowercase) {
        let letters = word.trim_end_matches(is_digit);
        return !letters.contains(is_digit) && (letters == word || length <= WITH_DIGITS_MAX);
    }
    // Camel case, such as `ReadWriteOnce`. A random token has more capitals.
    let capitals = word.chars().skip(1).filter(|letter| letter.is_uppercase()).count();
    !word.contains(is_digit) && capitals <= length / LETTERS_PER_CAPITAL
}

/// Whether a text has the characters of a date with a time of day.
fn resembles_time(text: &str) -> bool {
    let mut numbers = text.split(['-', ':', '+', ' ', 'T', 'Z']);
    text.contains(':')
        && numbers.all(|number| {
            number.len() <= "2026".len() && number.bytes().all(|byte| byte.is_ascii_digit())
        })
}

/// Whether a text is a short number with a unit of bytes, or `off`, as in `GOMEMLIMIT`.
pub(crate) fn is_size(text: &str) -> bool {
    let unit = text.trim_start_matches(|it: char| it.is_ascii_digit() || it == '.');
    let unit_end = unit.strip_prefix(['K', 'M', 'G', 'T']);
    let is_unit = unit_end.is_some_and(|end| ["", "B", "i", "iB"].contains(&end));
    let number_length = text.len() - unit.len();
    text == "off" || (is_unit && (1..=5).contains(&number_length))
}

/// Returns where a value begins that follows a label such as `password=` or `"token": `.
pub(crate) fn find_labelled_value(text: &str) -> Option<usize> {
    let is_sign = |character: char| matches!(character, '=' | ':') || character.is_whitespace();
    let is_of_label = |character: char| character.is_alphanumeric() || "-_.".contains(character);

    let mut start = 0;
    let mut is_in_url = false;
    for (at, sign) in text.match_indices(is_sign) {
        let before = text.get(start..at)?;
        start = at + sign.len();
        is_in_url |= before.starts_with("//");
        let label = before.trim_end_matches(['"', '\'']).rsplit(|it| !is_of_label(it)).next()?;
        if !is_credential_label(label) {
            continue;
        }

        let value = text.get(start..)?.trim_start_matches(is_sign);
        let digits = value.bytes().take_while(u8::is_ascii_digit).count();
        // In `https://my-secret:2379`, the label is only a host, and the value is its port.
        let is_host = sign == ":" && (is_in_url || label.contains('.'));
        let is_port = is_host && (1..=DIGITS_MAX).contains(&digits);
        if !is_port && !value.is_empty() && !is_removal_marker(value) {
            return Some(text.len() - value.len());
        }
    }
    None
}

fn is_credential_label(label: &str) -> bool {
    const FURTHER: [&str; 7] =
        ["auth", "auths", "authorization", "bearer", "pw", "creds", "accountkey"];

    names_credential(label) || FURTHER.iter().any(|word| label.eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_names_are_told_from_passwords() {
        for mistake in [
            "Fast_SSD",
            "Platform Team",
            "myClass",
            "größe\n",
            "16 GiB",
            "512MiB",
            "TLS_AES_128_GCM_SHA256",
            "2026-12-20 18:00",
            "${CLASS}",
        ] {
            assert!(is_ordinary_mistake(mistake), "{mistake}");
        }
        for password in [
            "Hunter22",
            "Pa$word",
            "root:hunter",
            "password hunter",
            "xKqPzRtYwLmN",
            "7391827364",
            "sk_live_4ec39hqlyjw",
            "wJalr/K7MDENG/bPxRfi",
        ] {
            assert!(!is_ordinary_mistake(password), "{password}");
        }
    }

    #[test]
    fn value_begins_after_its_label() {
        for (label, value) in [
            ("a;password=", "b c"),
            ("--token ", "b"),
            ("DB_PASS: ", "1234"),
            ("{\"auths\":", "{}}"),
        ] {
            assert_eq!(find_labelled_value(&format!("{label}{value}")), Some(label.len()));
        }
        for text in ["http://secret-store:2379", "secrets.example:1", "CRON_TZ=UTC 0 3 * * *"] {
            assert_eq!(find_labelled_value(text), None, "{text}");
        }
    }
}
