//! Extracts links and heading anchors from the subset of Markdown that this repository uses.

use std::collections::BTreeSet;

/// The page without its fenced code blocks.
pub fn prose(page: &str) -> String {
    let mut in_block = false;
    let lines = page.lines().filter(|line| {
        let is_fence = line.trim_start().starts_with("```");
        in_block ^= is_fence;
        !is_fence && !in_block
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// The targets of inline links, images and link definitions.
pub fn links(page: &str) -> Vec<String> {
    let mut links = Vec::new();
    // Code spans end with their paragraph, so a stray backtick cannot hide the rest of the page.
    for paragraph in prose(page).split("\n\n") {
        // Drop inline code, which is every second segment between backticks.
        let text: String = paragraph.split('`').step_by(2).collect();
        // A link is either inline, `[text](target)`, or a definition, `[label]: target`.
        let defined = text
            .lines()
            .filter_map(|line| Some(line.strip_prefix('[')?.split_once("]: ")?.1));
        for rest in text.split("](").skip(1).chain(defined) {
            links.extend(rest.split([')', ' ']).next().map(String::from));
        }
    }
    links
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
    for line in prose(page).lines().filter(|line| line.starts_with('#')) {
        let Some(title) = line.trim_start_matches('#').strip_prefix(' ') else {
            continue;
        };
        let slug = slug(title);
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
        let page = "[`a`](a.md) `[b](b.md)` stray `\n\n  ```sh\n[c](c.md)\n  ```\n![d\nd](d.png \"D\")\n[e]: e.md#x";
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
