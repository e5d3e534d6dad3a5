//! Explains a URL that can't be parsed, by what its author has probably meant.

use crate::etcd::{Address, Fault};
use crate::text::phrase::{Mistake, Phrase, phrase, quote, value};
use crate::text::placeholder::find_unfilled;

/// What the URLs of a list must be like.
#[derive(Clone, Copy)]
pub(super) struct UrlForm {
    pub(super) usual_port: u16,
    pub(super) needs_port: bool,
    /// `None` if the TLS settings are invalid.
    pub(super) has_tls: Option<bool>,
}

/// Explains a placeholder in a text, if there is one.
pub(in crate::rules) fn explain_template(text: &str) -> Option<Mistake> {
    let placeholder = find_unfilled(text)?;
    Some(Mistake::new(
        phrase!("contains the placeholder {}, which no tool has filled in", quote(placeholder)),
        "render the template before you apply it, or write the real value",
    ))
}

pub(super) fn explain_syntax(text: &str, fault: &Fault, form: UrlForm) -> Mistake {
    let mistake = fault.explain(form.usual_port);
    // No message may quote a part of a password or a query.
    let text = text.split(['?', '#']).next().filter(|_| !text.contains('@'));
    let Some(text) = text.filter(|_| !matches!(fault, Fault::Long(_))) else { return mistake };

    if let Some(mistake) = explain_template(text) {
        return mistake;
    }
    if text.matches("://").count() > 1
        && !text.contains("://http://")
        && !text.contains("://https://")
    {
        let fix = if text.contains('=') {
            "write one entry of members for each NAME=URL, with only the URL in its peerUrls"
        } else {
            "write each URL as a separate entry"
        };
        return Mistake::new("contains several URLs", fix);
    }

    match fix_whole_url(text, fault, form) {
        Some(fix) => Mistake { fix, ..mistake },
        None => mistake,
    }
}

/// Returns a fix that corrects all mistakes at once, if the fault's own fix doesn't.
fn fix_whole_url(text: &str, fault: &Fault, form: UrlForm) -> Option<Phrase> {
    let mut address = read_leniently(text)?;
    if address.unreachable().is_some() {
        let is_only_fault = matches!(fault, Fault::NoPort(_));
        return is_only_fault.then(|| "write a host that every pod can reach, and its port".into());
    }

    let has_wrong_scheme = form.has_tls == Some(!address.https);
    let lacks_port = address.port.is_none() && (form.needs_port || *fault == Fault::NoScheme);
    address.https ^= has_wrong_scheme;
    if lacks_port {
        address.port = Some(form.usual_port);
    }

    let url = value(quote(&address.to_string()));
    match fault {
        Fault::NoPort(_) if has_wrong_scheme => Some(phrase!(
            "write the port, and the scheme that the TLS settings need, as in {}",
            url
        )),
        Fault::NoPort(_) => None,
        Fault::NoScheme | Fault::Scheme(_) | Fault::Comma => Some(phrase!("write {}", url)),
        _ => (has_wrong_scheme || lacks_port).then(|| phrase!("write {}", url)),
    }
}

/// Reads the host and the port, whatever stands before and after them.
fn read_leniently(text: &str) -> Option<Address> {
    let text = text.trim_matches(|c: char| c.is_whitespace() || ",;\"'".contains(c));
    let misspelt = || text.split_once("//").or_else(|| text.split_once(":/"));
    let (scheme, rest) = text.rsplit_once("://").or_else(misspelt).unwrap_or(("", text));
    let authority = rest.split(['/', '\\']).next()?;

    let mut address = Address::read(&format!("http://{authority}")).ok()?;
    address.https = scheme.to_ascii_lowercase().ends_with("https");
    Some(address)
}
