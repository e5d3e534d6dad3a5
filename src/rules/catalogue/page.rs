//! Parses the pages in `docs/rules/` that explain the rules. Supports only the part of Markdown
//! that these pages use.
//!
//! A page begins with the rule's id as its title, and has the sections *Example*, *Fix*, *Why* and
//! *Related*. If there is something to say, a page also has *What happens without it* (for a
//! warning: *If you ignore it*) and *Applies to*. Code after *Example* and *Fix* is YAML that is
//! merged into a small Etcd. The second word after the opening fence is the purpose of the code:
//! `create`, `stored`, `update`, `status` or `delete`.

use std::fmt;

/// A page, split into sections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<'a> {
    /// The sections. The first section belongs to the title.
    pub sections: Vec<Section<'a>>,
}

/// A heading with its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Section<'a> {
    /// The heading's text.
    pub title: &'a str,
    /// The blocks, in the order of the page.
    pub blocks: Vec<Block<'a>>,
}

/// A block of a section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Block<'a> {
    /// A paragraph, joined to one line.
    Paragraph(String),
    /// A list item, joined to one line.
    Item(String),
    /// A code block.
    Code {
        /// The text after the opening fence.
        info: &'a str,
        /// The lines, each with its line break.
        text: String,
    },
}

/// Formats the block as Markdown.
impl fmt::Display for Block<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Paragraph(text) => formatter.write_str(text),
            Self::Item(text) => write!(formatter, "- {text}"),
            Self::Code { info, text } => write!(formatter, "```{info}\n{text}```"),
        }
    }
}

impl<'a> Page<'a> {
    /// Parses a page. Skips comments and everything before the first heading.
    pub fn read(text: &'a str) -> Self {
        let mut sections: Vec<Section<'a>> = Vec::new();
        let mut lines = text.lines();
        while let Some(line) = lines.next() {
            if let Some(title) = line.strip_prefix('#') {
                let title = title.trim_start_matches('#').trim().trim_matches('`');
                sections.push(Section { title, blocks: Vec::new() });
                continue;
            }
            let Some(section) = sections.last_mut() else { continue };

            if let Some(info) = line.strip_prefix("```") {
                let code = lines.by_ref().take_while(|line| *line != "```");
                let text = code.fold(String::new(), |text, line| text + line + "\n");
                section.blocks.push(Block::Code { info, text });
            } else if !line.starts_with("<!--") {
                section.add_text(line);
            }
        }

        sections.iter_mut().for_each(Section::remove_empty_paragraphs);
        Self { sections }
    }

    /// Returns the section with a heading. Returns `None` if the page has no such heading.
    pub fn section(&self, title: &str) -> Option<&Section<'a>> {
        self.sections.iter().find(|section| section.title == title)
    }
}

impl<'a> Section<'a> {
    /// Adds a line of text. The line begins a list item, continues the last item or paragraph, or
    /// begins a new paragraph. An empty line adds an empty paragraph, which ends the block before
    /// it, and which the next line fills.
    fn add_text(&mut self, line: &str) {
        let text = line.trim();
        match (text.strip_prefix("- "), self.blocks.last_mut()) {
            (Some(item), _) => self.blocks.push(Block::Item(item.to_owned())),
            (None, Some(Block::Paragraph(last) | Block::Item(last)))
                if !last.is_empty() && !text.is_empty() =>
            {
                last.push(' ');
                last.push_str(text);
            }
            (None, Some(Block::Paragraph(last))) if last.is_empty() => last.push_str(text),
            _ => self.blocks.push(Block::Paragraph(text.to_owned())),
        }
    }

    fn remove_empty_paragraphs(&mut self) {
        self.blocks.retain(|block| !matches!(block, Block::Paragraph(text) if text.is_empty()));
    }

    /// Returns the paragraphs and lists, without the code.
    pub(crate) fn prose(&self) -> String {
        let texts = self.blocks.iter().filter(|block| !matches!(block, Block::Code { .. }));
        texts.map(ToString::to_string).collect::<Vec<_>>().join("\n\n")
    }

    /// Returns the whole section in Markdown.
    pub(crate) fn markdown(&self) -> String {
        self.blocks.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n\n")
    }

    /// Returns the options and the text of the first code block with a purpose, such as `create`.
    ///
    /// After the fence `yaml create allowed=x`, the options are `allowed=x`. A fence with a single
    /// word has that word as its purpose.
    pub fn code(&self, purpose: &str) -> Option<(&'a str, &str)> {
        self.blocks.iter().find_map(|block| match block {
            Block::Code { info, text } => {
                let (language, rest) = info.split_once(' ').unwrap_or((info, ""));
                let (word, options) = rest.split_once(' ').unwrap_or((rest, ""));
                let has_purpose = word == purpose || (word.is_empty() && language == purpose);
                has_purpose.then_some((options, text.as_str()))
            }
            Block::Paragraph(_) | Block::Item(_) => None,
        })
    }

    /// Returns the texts between backticks.
    pub fn named(&self) -> Vec<String> {
        self.prose().split('`').skip(1).step_by(2).map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "before\n# `ports`\n\n<!-- x -->\nOne\nparagraph.\n\n## Why\n\n- an \
                        entry\n  of a list\n- another\n\n\
                        Text:\n\n```yaml create allowed=x\na: 1\n\nb: 2\n```\n\n## Related\n\n\
                        [`a`](a.md), [`b-c`](b-c.md)\n";

    #[test]
    fn page_is_parsed_into_sections_and_blocks() {
        let page = Page::read(TEXT);
        let titles: Vec<&str> = page.sections.iter().map(|section| section.title).collect();
        assert_eq!(titles, ["ports", "Why", "Related"]);
        assert_eq!(page.sections[0].blocks, [Block::Paragraph("One paragraph.".to_owned())]);

        let why = page.section("Why").unwrap();
        assert_eq!(why.blocks[0], Block::Item("an entry of a list".to_owned()));
        assert_eq!(why.prose(), "- an entry of a list\n\n- another\n\nText:");
        assert!(why.markdown().ends_with("Text:\n\n```yaml create allowed=x\na: 1\n\nb: 2\n```"));
        assert_eq!(why.code("create"), Some(("allowed=x", "a: 1\n\nb: 2\n")));
        assert_eq!(why.code("update"), None);
        assert_eq!(page.section("Related").unwrap().named(), ["a", "b-c"]);
    }
}
