//! The parts of a Markdown page that the tests check.

use pulldown_cmark::{CodeBlockKind, Event, Options, Parser, Tag, TagEnd};
use std::collections::HashSet;
use std::path::Path;

/// Starts the comment that exempts the next shell block.
const NOT_RUN: &str = "<!-- not run by the README test: ";

#[derive(Default)]
pub struct Page {
    /// Targets of links and images.
    pub links: Vec<String>,
    pub anchors: HashSet<String>,
    /// Inline code and code blocks.
    pub code: Vec<String>,
    /// The `sh` blocks that are not exempt, in order.
    pub script: String,
}

impl Page {
    pub fn read(path: &Path) -> Page {
        let markdown = std::fs::read_to_string(path).unwrap();
        let mut page = Page::default();
        let mut text = String::new();
        let (mut shell, mut exempt) = (false, false);
        for event in Parser::new_ext(&markdown, Options::ENABLE_TABLES) {
            match event {
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push(dest_url.into_string());
                }
                Event::Text(part) => text.push_str(&part),
                Event::Code(code) => {
                    text.push_str(&code);
                    page.code.push(code.into_string());
                }
                Event::Start(Tag::Heading { .. }) => text.clear(),
                Event::End(TagEnd::Heading(_)) => page.add_anchor(&text),
                Event::Html(html) => exempt = html.starts_with(NOT_RUN),
                Event::Start(Tag::CodeBlock(kind)) => {
                    shell = kind == CodeBlockKind::Fenced("sh".into());
                    text.clear();
                }
                Event::End(TagEnd::CodeBlock) => {
                    if shell && !exempt {
                        page.script.push_str(&text);
                    }
                    exempt = false;
                    page.code.push(text.clone());
                }
                _ => {}
            }
        }
        page
    }

    /// Follows GitHub: lower case, no punctuation, and a number after a repeated heading.
    fn add_anchor(&mut self, heading: &str) {
        let mut slug = heading.to_lowercase().replace(' ', "-");
        slug.retain(|c| c.is_alphanumeric() || matches!(c, '-' | '_'));
        let (mut anchor, mut repeats) = (slug.clone(), 0);
        while !self.anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{slug}-{repeats}");
        }
    }
}
