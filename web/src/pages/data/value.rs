//! Displays a value as JSON, text or a hex dump.

use super::bytes::{dump, is_binary};
use super::{json, line_endings};
use crate::base::text::t;
use yew::prelude::*;

/// How much text is shown until the user expands it. A browser needs seconds to lay out a megabyte.
const PREVIEW_BYTES: usize = 60_000;
/// The number of JSON lines whose field names are highlighted.
const MAX_HIGHLIGHTED_LINES: usize = 2_000;

/// How a value is displayed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ValueFormat {
    Json,
    Text,
    Hex,
}

impl ValueFormat {
    /// The formats that apply to a value, best first.
    #[must_use]
    pub fn available_for(value: &[u8]) -> &'static [ValueFormat] {
        match std::str::from_utf8(value) {
            Err(_) => &[ValueFormat::Hex],
            Ok(_) if is_binary(value) => &[ValueFormat::Hex, ValueFormat::Text],
            Ok(text) if json::is_json(text) => {
                &[ValueFormat::Json, ValueFormat::Text, ValueFormat::Hex]
            }
            Ok(_) => &[ValueFormat::Text, ValueFormat::Hex],
        }
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            ValueFormat::Json => "JSON",
            ValueFormat::Text => "Text",
            ValueFormat::Hex => "Hex",
        }
    }

    /// Formats a value. The format must be one of [`ValueFormat::available_for`] that value.
    #[must_use]
    pub fn write(self, value: &[u8]) -> String {
        match self {
            ValueFormat::Json => json::indented(&String::from_utf8_lossy(value)),
            ValueFormat::Text => String::from_utf8_lossy(value).into_owned(),
            ValueFormat::Hex => dump(value),
        }
    }
}

/// Renders a value in `format`, or in its best format. If `on_show_all` is set, a long value is
/// truncated and followed by a button that calls it.
pub fn view(
    value: &[u8],
    format: Option<ValueFormat>,
    on_show_all: Option<Callback<MouseEvent>>,
) -> Html {
    if value.is_empty() {
        return html! { <p class="value soft">{ t!("data.empty_value") }</p> };
    }
    let format = format.unwrap_or_else(|| ValueFormat::available_for(value)[0]);
    let text = line_endings::normalize(&format.write(value));
    let on_show_all = on_show_all.filter(|_| text.len() > PREVIEW_BYTES);
    let mut rest = match on_show_all {
        Some(_) => &text[..text.floor_char_boundary(PREVIEW_BYTES)],
        None => &text[..],
    };
    let mut parts = Vec::new();
    if format == ValueFormat::Json {
        for line in rest.split_inclusive('\n').take(MAX_HIGHLIGHTED_LINES) {
            let (name, after) = json::name_and_rest(line);
            parts.push(html! { <><span class="name">{ name }</span>{ after }</> });
            rest = &rest[line.len()..];
        }
    }
    html! { <>
        <pre class={classes!("value", (format == ValueFormat::Hex).then_some("dump"))} tabindex="0">
            { for parts }{ rest }
        </pre>
        if let Some(onclick) = on_show_all {
            <p class="soft">{ t!("data.value_truncated") }{ " " }
                <button class="all" {onclick}>{ t!("data.show_all") }</button></p>
        }
    </> }
}

#[derive(PartialEq, Properties)]
pub struct ExpandableProps {
    pub value: Vec<u8>,
}

/// A value in its best format, which is truncated until the user expands it.
#[function_component]
pub fn Expandable(props: &ExpandableProps) -> Html {
    let shows_all = use_state(|| false);
    let on_show_all = (!*shows_all).then(|| Callback::from(move |_| shows_all.set(true)));
    view(&props.value, None, on_show_all)
}
