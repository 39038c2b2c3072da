//! Renders the manual pages that the story links to, because browsers show Markdown as plain text.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};

use crate::tidy::markdown::slug;

/// The name of a Markdown file's rendered page, or `None` for any other file.
pub fn page_name(name: &str) -> Option<String> {
    Some(format!("{}.html", name.strip_suffix(".md")?))
}

/// Renders a page. `bundled` names the Markdown files in the bundle, and `head` holds the tags of the
/// style sheet and the icon.
pub fn render(markdown: &str, bundled: &[&str], head: &str) -> String {
    let mut events = Vec::from_iter(Parser::new_ext(markdown, Options::ENABLE_TABLES));
    let mut title = None;
    let mut is_unlinked = false;
    for index in 0..events.len() {
        let (event, rest) = events[index..].split_at_mut(1);
        match &mut event[0] {
            Event::Start(Tag::Heading { id, .. }) => {
                let text = heading_text(rest);
                *id = Some(slug(&text).into());
                title.get_or_insert(text);
            }
            Event::Start(Tag::Link { dest_url, .. }) => match target(dest_url, bundled) {
                Some(target) => *dest_url = target.into(),
                None => {
                    is_unlinked = true;
                    event[0] = Event::Text("".into());
                }
            },
            Event::End(TagEnd::Link) if std::mem::take(&mut is_unlinked) => {
                event[0] = Event::Text("".into());
            }
            _ => {}
        }
    }
    let title = title.unwrap_or_default();
    let mut body = String::new();
    html::push_html(&mut body, events.into_iter());
    format!(
        r#"<!doctype html>
<html lang="en" class="manual">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
{head}
<script>try {{ document.documentElement.dataset.theme = localStorage["raftwerk-theme"] ?? "" }} catch {{}}</script>
<main><nav><a href="./?story#back">&larr; Raftwerk</a></nav>
{body}</main>
</html>
"#
    )
}

/// The text of the heading whose contents start `events`.
fn heading_text(events: &[Event]) -> String {
    let contents = events
        .iter()
        .take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_))));
    String::from_iter(contents.filter_map(|event| match event {
        Event::Text(text) | Event::Code(text) => Some(&**text),
        _ => None,
    }))
}

/// Where a link leads in the bundle. `None` for a manual page that is not part of it.
fn target(link: &str, bundled: &[&str]) -> Option<String> {
    let (path, anchor) = link.split_at(link.find('#').unwrap_or(link.len()));
    if path.is_empty() || path.contains(':') {
        return Some(link.to_owned());
    }
    let name = path.rsplit('/').next()?;
    Some(page_name(name).filter(|_| bundled.contains(&name))? + anchor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_lead_to_rendered_pages_or_become_text() {
        let markdown =
            "# Use `check`\n\n[a](../x/check.md#rules) [b](cli.md) [c](https://c.example/c.md)";
        let page = render(markdown, &["check.md"], "");
        assert!(page.contains("<title>Use check</title>"), "{page}");
        assert!(page.contains(r#"<h1 id="use-check">"#), "{page}");
        let links = r#"<a href="check.html#rules">a</a> b <a href="https://c.example/c.md">c</a>"#;
        assert!(page.contains(links), "{page}");
    }
}
