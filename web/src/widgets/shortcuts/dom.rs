//! Interprets DOM keyboard events: the key's name in the shortcut table, and whether the focused
//! element should handle it instead of the app.

use crate::base::browser::is_within;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement, KeyboardEvent};

/// Normalizes a key to its name in the shortcut table, such as `X`, `Shift+T`, `Space` or `,`.
#[must_use]
pub fn name(key: &str, shift: bool) -> String {
    let is_letter = key.len() == 1 && key.as_bytes()[0].is_ascii_alphabetic();
    match (key, shift) {
        (" ", _) => "Space".to_string(),
        // On many layouts, Shift turns "," into "<" and "." into ">".
        ("<", _) | (",", true) => "Shift+,".to_string(),
        (">", _) | (".", true) => "Shift+.".to_string(),
        ("+", _) => "=".to_string(),
        (arrow, true) if arrow.starts_with("Arrow") => format!("Shift+{arrow}"),
        (_, true) if is_letter => format!("Shift+{}", key.to_ascii_uppercase()),
        (_, false) if is_letter => key.to_ascii_uppercase(),
        _ => key.to_string(),
    }
}

fn target(event: &KeyboardEvent) -> Option<Element> {
    event
        .target()
        .and_then(|target| target.dyn_into::<Element>().ok())
}

/// Whether the event targets a text field or another editable element.
#[must_use]
pub fn is_typing(event: &KeyboardEvent) -> bool {
    let Some(element) = target(event) else {
        return false;
    };
    let editable = element
        .dyn_ref::<HtmlElement>()
        .is_some_and(HtmlElement::is_content_editable);
    editable || matches!(element.tag_name().as_str(), "INPUT" | "TEXTAREA" | "SELECT")
}

/// Like [`is_typing`], but false for controls that take no text, such as a slider.
#[must_use]
pub fn targets_text_field(event: &KeyboardEvent) -> bool {
    is_typing(event) && !is_within(event, "select, [type=range], [type=checkbox]")
}

/// Whether the focused element is activated by Space or Enter.
#[must_use]
pub fn targets_button(event: &KeyboardEvent) -> bool {
    target(event)
        .is_some_and(|element| matches!(element.tag_name().as_str(), "BUTTON" | "A" | "SUMMARY"))
}

/// Whether a scrollable pane has the focus, and so should receive the scrolling keys.
#[must_use]
pub fn targets_scrollable_pane(event: &KeyboardEvent) -> bool {
    target(event).is_some_and(|element| element.class_list().contains("pane"))
}

#[cfg(test)]
mod tests {
    use super::name;

    #[test]
    fn key_names_are_normalized() {
        assert_eq!(name("x", false), "X");
        assert_eq!(name("T", true), "Shift+T");
        assert_eq!(name("<", true), "Shift+,");
        assert_eq!(name("?", true), "?");
        assert_eq!(name(" ", false), "Space");
        assert_eq!(name("ArrowUp", true), "Shift+ArrowUp");
        assert_eq!(name("PageDown", false), "PageDown");
    }
}
