//! Contains the pages of the manual, and finds the section that a reference such as
//! `docs/recover.md#go-back-in-time` names.

use serde::Serialize;

use crate::base::text::typos::nearest_with_score;

macro_rules! pages {
    ($($name:literal)*) => {
        &[$((concat!($name, ".md"), include_str!(concat!("../../../docs/", $name, ".md")))),*]
    };
}

/// Each page's path in `docs/`, with its text. Left out are the pages about commands, for which
/// there is `help`, and the pages that only report measurements.
const PAGES: &[(&str, &str)] = pages!(
    "README" "alerts" "annotations" "audit" "audit-record" "back-up" "backup-format" "backup-stores"
    "bitnami" "clients" "comparison" "compatibility" "control-plane" "damaged" "database-full"
    "delete" "deleted-pvc" "expired-certificate" "fields" "flags" "how-it-works" "install"
    "install-settings" "join" "join-rules" "json" "lint" "lint-reference" "lost-nodes" "member-down"
    "metrics" "migrate" "operate" "read-keys" "reasons" "recover" "register" "render"
    "restore-namespace" "reviews" "rollouts" "rule-details" "rules" "rules/crd" "safety" "security"
    "server" "server-failures" "server-tls" "start" "start-druid" "status" "takeover" "tls"
    "troubleshooting" "undo" "uninstall" "upgrade" "users" "verify-backups" "webhook-down"
);

/// A page, or a section with subsections. The field names are the format of
/// `explain --output json`.
#[derive(Debug, Serialize)]
pub(super) struct Excerpt {
    /// The reference that names the excerpt.
    pub(super) id: String,
    /// The Markdown, beginning with the heading.
    pub(super) text: &'static str,
    /// The page's path in `docs/`, to which the excerpt's links are relative.
    #[serde(skip)]
    pub(super) page: &'static str,
}

/// A reference that names nothing in the program.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReferenceError {
    #[error(
        "the program contains no page {page:?}; try {nearest}, or docs/README.md for an overview"
    )]
    Page { page: String, nearest: &'static str },
    #[error("docs/{page} has no section {anchor:?}; write one of {}", .anchors.join(", "))]
    Section { page: &'static str, anchor: String, anchors: Vec<String> },
}

/// A page's path in `docs/`, and the anchor of a heading. The anchor is empty for the whole page.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reference<'a> {
    page: &'a str,
    anchor: &'a str,
}

impl<'a> Reference<'a> {
    /// Parses `docs/PAGE.md#ANCHOR`. `docs/` and the anchor are optional, and punctuation from a
    /// message is ignored.
    pub(super) fn parse(word: &'a str) -> Option<Self> {
        let word = word.trim().trim_matches(['`', '(', ')', '.', ',', ':']);
        let (path, anchor) = word.split_once('#').unwrap_or((word, ""));
        let page = path.strip_prefix("docs/").unwrap_or(path);
        let is_page = page.strip_suffix(".md").is_some();
        is_page.then_some(Self { page, anchor })
    }

    /// Returns the id of the rule, if the reference names a page in `docs/rules/`.
    pub(super) fn rule(self) -> Option<&'a str> {
        self.page.strip_prefix("rules/")?.strip_suffix(".md")
    }

    /// Returns the text that the reference names.
    pub(super) fn excerpt(self) -> Result<Excerpt, ReferenceError> {
        let Self { page: name, anchor } = self;
        let found = PAGES.iter().find(|(page, _)| *page == name);
        let &(page, text) = found.ok_or_else(|| unknown_page(name))?;

        if anchor.is_empty() {
            return Ok(Excerpt { id: format!("docs/{page}"), text, page });
        }

        let headings = headings(text);
        let mut rest = headings.iter().skip_while(|heading| heading.anchor != anchor);
        let Some(first) = rest.next() else {
            let anchors = headings.into_iter().map(|heading| heading.anchor).collect();
            return Err(ReferenceError::Section { page, anchor: anchor.to_owned(), anchors });
        };

        let end =
            rest.find(|next| next.level <= first.level).map_or(text.len(), |next| next.offset);
        let text = text.get(first.offset..end).unwrap_or_default();
        Ok(Excerpt { id: format!("docs/{page}#{anchor}"), text, page })
    }
}

/// Turns the `target` of a Markdown link on `page` into an argument for `explain`: a reference, or
/// a rule's id. Returns `None` if the program doesn't contain the target.
pub(super) fn resolve(page: &str, target: &str) -> Option<String> {
    // Make the target relative to `docs/`. A page is at most one folder deep.
    let path = match (page.rsplit_once('/'), target.strip_prefix("../")) {
        _ if target.starts_with('#') => format!("{page}{target}"),
        (Some(_), Some(above)) => above.to_owned(),
        (Some((folder, _)), None) => format!("{folder}/{target}"),
        (None, _) => target.to_owned(),
    };

    let reference = Reference::parse(&path)?;
    if PAGES.iter().any(|(page, _)| *page == reference.page) {
        return Some(format!("docs/{path}"));
    }
    reference.rule().map(str::to_owned)
}

fn unknown_page(name: &str) -> ReferenceError {
    let nearest = nearest_with_score(name, PAGES.iter().map(|(page, _)| *page));
    ReferenceError::Page {
        page: name.to_owned(),
        nearest: nearest.map_or("README.md", |(page, _)| page),
    }
}

struct Heading {
    level: usize,
    anchor: String,
    /// Where the heading's line begins in the page, in bytes.
    offset: usize,
}

/// Returns the headings of a page. A comment in a code block is no heading.
fn headings(text: &str) -> Vec<Heading> {
    let mut headings = Vec::new();
    let mut offset = 0;
    let mut in_code = false;
    for line in text.split_inclusive('\n') {
        in_code ^= line.trim_start().starts_with("```");
        let title = line.trim_start_matches('#');
        let level = line.len() - title.len();
        if !in_code && level > 0 {
            headings.push(Heading { level, anchor: anchor(title.trim()), offset });
        }
        offset += line.len();
    }

    headings
}

/// Returns the anchor that GitHub and mdBook give a heading.
fn anchor(title: &str) -> String {
    let kept = title.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.map(|c| if c == ' ' { '-' } else { c.to_ascii_lowercase() }).collect()
}

#[cfg(test)]
pub(super) fn pages() -> impl Iterator<Item = Excerpt> {
    PAGES.iter().map(|&(page, text)| Excerpt { id: format!("docs/{page}"), text, page })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn excerpt(word: &str) -> Result<Excerpt, ReferenceError> {
        Reference::parse(word).unwrap().excerpt()
    }

    #[test]
    fn section_has_its_subsections_and_no_more() {
        let text = excerpt("docs/delete.md#protect-the-data").unwrap().text;
        let titles: Vec<&str> = text.lines().filter(|line| line.starts_with('#')).collect();
        assert_eq!(titles, ["## Protect the data", "### Lift the protection"]);
    }

    #[test]
    fn comment_in_code_ends_no_section() {
        let text = excerpt("install.md#with-kustomize").unwrap().text;
        assert!(text.contains("\n# kustomization.yaml\n"), "{text}");
        assert!(text.contains("kubectl apply -k ."), "{text}");
    }

    #[test]
    fn punctuation_of_a_message_is_ignored() {
        assert_eq!(excerpt("(docs/recover.md).").unwrap().id, "docs/recover.md");
        assert!(Reference::parse("peer url").is_none());
    }

    #[test]
    fn unknown_reference_lists_the_choices() {
        let error = |word| excerpt(word).unwrap_err().to_string();
        assert!(error("docs/trouble.md").contains("troubleshooting.md"));
        assert!(error("docs/troubleshooting.md#down").contains("etcd-is-down"));
    }

    #[test]
    fn links_are_relative_to_their_page() {
        for (page, target, expected) in [
            ("tls.md", "#rotate-the-cas", Some("docs/tls.md#rotate-the-cas")),
            ("tls.md", "operate.md#scale", Some("docs/operate.md#scale")),
            ("tls.md", "rules/ports.md", Some("ports")),
            ("rules/crd.md", "ports.md", Some("ports")),
            ("rules/crd.md", "../install.md", Some("docs/install.md")),
            ("tls.md", "https://example.com/README.md", None),
            ("tls.md", "performance.md", None),
        ] {
            assert_eq!(resolve(page, target).as_deref(), expected, "{target}");
        }
    }
}
