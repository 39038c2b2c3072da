//! Checks that a style sheet cannot affect elements outside its view or component.
//!
//! Each sheet starts with `/* scope: .root #other */`. Every selector must require one of those roots,
//! and a root belongs to one sheet. Sheets also share one scale of font sizes and breakpoints.

use std::collections::BTreeMap;
use std::path::Path;

/// The sheets that style the whole page, and so are not checked.
const GLOBAL: [&str; 2] = ["style.css", "print.css"];

/// The window sizes at which the layout may change. Container queries depend on their content instead.
const WIDTHS: [&str; 5] = ["640px", "768px", "900px", "1100px", "1366px"];
const HEIGHTS: [&str; 5] = ["560px", "720px", "760px", "800px", "1000px"];

/// Splits text into pairs of a prefix and the contents of the brackets that follow it.
fn groups(text: &str, open: char, close: char) -> Vec<(&str, &str)> {
    let mut found = Vec::new();
    let mut depth = 0;
    let mut start = 0;
    let mut inner = 0;
    for (at, character) in text.char_indices() {
        if character == open && depth == 0 {
            inner = at;
        }
        depth += i32::from(character == open) - i32::from(character == close);
        if character == close && depth == 0 {
            found.push((&text[start..inner], &text[inner + 1..at]));
            start = at + 1;
        }
    }
    found.push((&text[start..], ""));
    found
}

/// Splits a selector list at its top-level commas.
fn alternatives(list: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0;
    list.split(move |character| {
        depth += i32::from(character == '(') - i32::from(character == ')');
        character == ',' && depth == 0
    })
}

/// Whether a selector can only match within one of the roots, such as `.story`.
fn requires_root(selector: &str, roots: &[&str]) -> bool {
    // A root must match as a whole name: `.story` does not match `.story-x`.
    let is_name_char = |next: char| next.is_alphanumeric() || matches!(next, '-' | '_');
    // For `p:is(.a, .b)`, `outer` is `p:is` and `inner` is `.a, .b`.
    groups(selector, '(', ')')
        .into_iter()
        .any(|(outer, inner)| {
            let is_named = |root: &&str| {
                outer
                    .split(root)
                    .skip(1)
                    .any(|rest| !rest.starts_with(is_name_char))
            };
            // A selector is scoped if it names a root outside parentheses, or if every alternative
            // inside them is scoped, as in `:is(.story p, .story b)`. `:not(.story)` is the
            // exception, because it matches elements other than the root.
            roots.iter().any(is_named)
                || !outer.ends_with(":not")
                    && !inner.is_empty()
                    && alternatives(inner).all(|selector| requires_root(selector, roots))
        })
}

/// The selectors that can match without any of the roots. Nested rules inherit their parent's scope.
fn leaks(css: &str, roots: &[&str]) -> Vec<String> {
    let without_comments: String = css
        .split("*/")
        .filter_map(|part| part.split("/*").next())
        .collect();
    let mut found = Vec::new();
    for (head, body) in groups(&without_comments, '{', '}') {
        match head.trim() {
            head if head.is_empty() || head.starts_with("@keyframes") => {}
            head if head.starts_with('@') => found.extend(leaks(body, roots)),
            head => found.extend(
                alternatives(head)
                    .filter(|selector| !requires_root(selector, roots))
                    .map(|selector| selector.trim().to_string()),
            ),
        }
    }
    found
}

/// The font declarations and media queries that have a size of their own.
fn off_scale(css: &str) -> Vec<&str> {
    let is_unlisted = |condition: &str| {
        let size = condition.rsplit(' ').next().unwrap();
        condition.contains("width") && !WIDTHS.contains(&size)
            || condition.contains("height") && !HEIGHTS.contains(&size)
    };
    let is_off_scale = |part: &&str| {
        // A line height may follow the slash.
        let size = part.split('/').next().unwrap();
        let is_font = part.starts_with("font:") || part.starts_with("font-size:");
        is_font && size.contains("px") && !size.contains("clamp(")
            || part.starts_with("@media") && part.split(')').any(is_unlisted)
    };
    let parts = css.split(['{', '}', ';', '\n']).map(str::trim);
    parts.filter(is_off_scale).collect()
}

#[test]
fn sizes_outside_the_scale_are_found() {
    let css = "@media (width < 641px) { a { font-size: 9px; font: var(--font-s)/20px serif } }";
    assert_eq!(off_scale(css), ["@media (width < 641px)", "font-size: 9px"]);
}

#[test]
fn unscoped_selectors_are_found() {
    let css = "/* a, b { */ .story .cover, :where(.story) p { b {} } @keyframes k { to {} } \
        @media (width < 1px) { .story, .cover {} } .story-x {} :not(.story) {} :is(.story, p) {}";
    assert_eq!(
        leaks(css, &[".story"]),
        [".cover", ".story-x", ":not(.story)", ":is(.story, p)"]
    );
}

#[test]
fn every_style_sheet_stays_in_its_scope() {
    let mut owners = BTreeMap::new();
    let mut problems = Vec::new();
    for entry in Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../static/styles")
        .read_dir()
        .unwrap()
    {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if path.extension().is_none_or(|extension| extension != "css") {
            continue;
        }
        let css = std::fs::read_to_string(&path).unwrap();
        assert_eq!(off_scale(&css), [""; 0], "{name} must use the shared scale");
        // WebKit ignores this shorthand if it has more than the line, such as a color.
        assert!(
            !css.contains("text-decoration: line-through "),
            "{name} must use the longhands of text-decoration"
        );
        if GLOBAL.contains(&name) {
            continue;
        }
        let Some((scope, _)) = css
            .strip_prefix("/* scope:")
            .and_then(|rest| rest.split_once("*/"))
        else {
            problems.push(format!("{name}: start the file with /* scope: .root */"));
            continue;
        };
        let roots = Vec::from_iter(scope.split_whitespace());
        for root in &roots {
            assert!(
                root.starts_with(['.', '#', '[']),
                "{name}: {root} is not a class, ID or attribute"
            );
            if let Some(other) = owners.insert(root.to_string(), name.to_string()) {
                problems.push(format!("{name}: {root} belongs to {other}"));
            }
        }
        problems.extend(
            leaks(&css, &roots)
                .iter()
                .map(|selector| format!("{name}: `{selector}` is out of scope")),
        );
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
    assert_eq!(owners["#story"], "story.css");
}
