//! Extracts links and heading anchors from Markdown.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use std::collections::BTreeSet;

fn parse(page: &str) -> Parser<'_> {
    Parser::new_ext(page, Options::ENABLE_TABLES)
}

/// The page without its code blocks.
pub fn prose(page: &str) -> String {
    let mut prose = String::new();
    let mut start = 0;
    for (event, span) in parse(page).into_offset_iter() {
        if let Event::Start(Tag::CodeBlock(_)) = event {
            prose += &page[start..span.start];
            start = span.end;
        }
    }
    prose + &page[start..]
}

/// The targets of links and images.
pub fn links(page: &str) -> Vec<String> {
    let target = |event| match event {
        Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
            Some(dest_url.into_string())
        }
        _ => None,
    };
    parse(page).filter_map(target).collect()
}

/// The anchor of the first heading with this title.
pub fn slug(title: &str) -> String {
    let mut slug = title.trim().to_lowercase().replace(' ', "-");
    slug.retain(|c| c.is_alphanumeric() || "-_".contains(c));
    slug
}

/// The anchors that GitHub generates for the page's headings.
pub fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    let mut events = parse(page);
    while events.any(|event| matches!(event, Event::Start(Tag::Heading { .. }))) {
        let heading = events
            .by_ref()
            .take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_))));
        let words = heading.filter_map(|event| match event {
            Event::Text(text) | Event::Code(text) => Some(text.into_string()),
            _ => None,
        });
        let slug = slug(&words.collect::<String>());
        let mut anchor = slug.clone();
        let mut repeats = 0;
        while !anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{slug}-{repeats}");
        }
    }
    anchors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_in_code_are_ignored() {
        let page = "[`a`](a.md) `[b](b.md)` stray `\n\n  ```sh\n[c](c.md)\n  ```\n![d\nd](d.png \"D\") [e]\n\n[e]: e.md#x";
        assert_eq!(links(page), ["a.md", "d.png", "e.md#x"]);
    }

    #[test]
    fn anchors_follow_github() {
        let page = "# 1. Use `a_b`, HTTP/2\r\n```\n# comment\n```\n## Twice\n### Twice\n#none";
        assert_eq!(
            Vec::from_iter(anchors(page)),
            ["1-use-a_b-http2", "twice", "twice-1"]
        );
    }
}
