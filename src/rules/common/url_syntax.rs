//! Explains a URL that can't be parsed, by what its author has probably meant.

use crate::base::text::phrase::{InputFinding, Phrase, phrase, quote, value};
use crate::base::text::placeholder::find_unfilled;
use crate::etcd::{Address, UrlError};

const FILL_IN: &str = "render the template before you apply it, or write the real value";

/// What the URLs of a list must be like.
#[derive(Clone, Copy)]
pub(super) struct UrlForm {
    pub(super) usual_port: u16,
    pub(super) needs_port: bool,
    /// Whether the URLs need `https`. `None` if the TLS settings are invalid.
    pub(super) has_tls: Option<bool>,
    /// Whether each URL belongs to a named source member.
    pub(super) is_of_source_member: bool,
}

impl UrlForm {
    fn has_wrong_scheme(self, address: &Address) -> bool {
        self.has_tls == Some(!address.https)
    }

    fn lacks_port(self, address: &Address) -> bool {
        address.port.is_none() && self.needs_port
    }

    fn accepts(self, url: &str) -> bool {
        let Ok(address) = Address::read(url) else { return false };
        !self.has_wrong_scheme(&address) && !self.lacks_port(&address)
    }

    /// Returns the address with the scheme that the list needs, and with a port.
    fn complete(self, mut address: Address) -> Address {
        address.https = self.has_tls.unwrap_or(address.https);
        address.port.get_or_insert(self.usual_port);
        address
    }
}

/// Explains a placeholder in a text, if there is one.
pub(crate) fn explain_template(text: &str) -> Option<InputFinding> {
    let placeholder = find_unfilled(text)?;
    Some(InputFinding::new(
        phrase!("contains the placeholder {}, which no tool has filled in", quote(placeholder)),
        FILL_IN,
    ))
}

pub(super) fn explain_syntax(text: &str, error: &UrlError, form: UrlForm) -> InputFinding {
    let why = error.explain(form.usual_port);
    if matches!(error, UrlError::Long(_)) {
        return why;
    }

    // No message may quote a part of a password or a query. So a URL with a user gets a fix that
    // quotes nothing, and any other URL is explained without its query.
    if text.contains('@') {
        let fix = fix_url_with_user(text, error, form).unwrap_or(why.fix);
        return InputFinding { fix, ..why };
    }
    let before_query = text.split(['?', '#']).next().unwrap_or_default();
    // As in `${HOST:?unset}`, which can't be quoted without the part after the `?`.
    let is_placeholder_cut = find_unfilled(before_query).is_none()
        && before_query.contains(['$', '<'])
        && find_unfilled(text).is_some();
    if is_placeholder_cut {
        return InputFinding::new("contains a placeholder, which no tool has filled in", FILL_IN);
    }

    if let Some(why) =
        explain_template(before_query).or_else(|| explain_several_urls(before_query, form))
    {
        return why;
    }
    match fix_whole_url(before_query, error, form) {
        Some(fix) => InputFinding { fix, ..why },
        None => why,
    }
}

/// Returns a fix that describes the form of a valid URL. Returns `None` if the `user:password@` is
/// the only mistake, since the error's own fix is then enough.
fn fix_url_with_user(text: &str, error: &UrlError, form: UrlForm) -> Option<Phrase> {
    let scheme = text.split("://").next()?;
    let (_, after_user) = text.rsplit_once('@')?;
    let is_only_error =
        *error == UrlError::UserInfo && form.accepts(&format!("{scheme}://{after_user}"));
    if is_only_error {
        return None;
    }

    let scheme = if form.has_tls.unwrap_or(scheme == "https") { "https" } else { "http" };
    Some(phrase!(
        "write one URL in the form {}://HOST:{}, without a user or a path",
        scheme,
        form.usual_port
    ))
}

/// Explains a text with several URLs, such as a value of etcd's `--initial-cluster`. Returns `None`
/// unless the text has at least two addresses.
fn explain_several_urls(text: &str, form: UrlForm) -> Option<InputFinding> {
    let parts = text.split(|c: char| c.is_whitespace() || ",;".contains(c));
    let urls: Vec<&str> = parts.filter(|part| part.contains(['.', ':'])).collect();
    let first = read_leniently(urls.first()?)?;
    let _second = read_leniently(urls.get(1)?)?;

    let are_named = form.is_of_source_member && urls.iter().all(|url| url.contains('='));
    let how = if are_named {
        "write one entry of members for each NAME=URL, with only the URL in its peerUrls"
    } else {
        "write each URL as a separate entry"
    };

    let is_valid = |url: &&str| {
        let without_name =
            if are_named { url.rsplit('=').next().unwrap_or_default() } else { *url };
        form.accepts(without_name)
    };
    let fix = if urls.iter().all(is_valid) {
        how.into()
    } else {
        phrase!("{}, in the form {}", how, quote(&form.complete(first).to_string()))
    };
    Some(InputFinding::new("contains several URLs", fix))
}

/// Returns a fix that corrects all mistakes at once, if the error's own fix doesn't.
fn fix_whole_url(text: &str, error: &UrlError, form: UrlForm) -> Option<Phrase> {
    if text.starts_with("unix") && matches!(error, UrlError::Scheme(_)) {
        return Some(describe_reachable_url(form.has_tls == Some(true), form));
    }

    let mut address = read_leniently(text)?;
    if address.unreachable().is_some() {
        return Some(describe_reachable_url(form.complete(address).https, form));
    }

    let has_wrong_scheme = form.has_wrong_scheme(&address);
    // A bare host gets the usual port even in a list that needs none.
    let lacks_port =
        form.lacks_port(&address) || (address.port.is_none() && *error == UrlError::NoScheme);
    if has_wrong_scheme {
        address.https = !address.https;
    }
    if lacks_port {
        address.port = Some(form.usual_port);
    }

    let url = value(quote(&address.to_string()));
    match error {
        UrlError::NoPort(_) if has_wrong_scheme => Some(phrase!(
            "write the port, and the scheme that the TLS settings need, as in {}",
            url
        )),
        UrlError::NoPort(_) => None,
        UrlError::NoScheme | UrlError::Scheme(_) | UrlError::Comma => {
            Some(phrase!("write {}", url))
        }
        _ => (has_wrong_scheme || lacks_port).then(|| phrase!("write {}", url)),
    }
}

fn describe_reachable_url(https: bool, form: UrlForm) -> Phrase {
    let scheme = if https { "https" } else { "http" };
    phrase!("write {}://HOST:{}, with a host that every pod can reach", scheme, form.usual_port)
}

/// Reads the host and the port of an invalid URL, which may also have a user and a query.
pub(super) fn guess_address(text: &str) -> Option<Address> {
    let before_query = text.split(['?', '#']).next()?;
    read_leniently(before_query.rsplit('@').next()?)
}

/// Reads the host and the port, whatever stands before and after them.
fn read_leniently(text: &str) -> Option<Address> {
    let text = text.trim_matches(|c: char| c.is_whitespace() || ",;\"'".contains(c));
    // The start may be a scheme with `://`, a misspelt one (`http//`, `http:/`), or `NAME=`.
    let misspelt = || {
        let parts = text.split_once("//").or_else(|| text.split_once(":/"));
        parts.filter(|(scheme, _)| scheme.bytes().all(|byte| byte.is_ascii_alphabetic()))
    };
    let after_flag = || text.split_once('=').filter(|(_, rest)| rest.contains(':'));
    let (scheme, rest) =
        text.rsplit_once("://").or_else(misspelt).or_else(after_flag).unwrap_or(("", text));
    let authority = rest.split(['/', '\\']).next()?;

    let read = |authority: &str| Address::read(&format!("http://{authority}")).ok();
    let mut address = read(authority).or_else(|| read(authority.trim_matches(['[', ']', '"'])))?;
    address.https = scheme.to_ascii_lowercase().ends_with("https");
    Some(address)
}
