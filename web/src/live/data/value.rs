//! A value for reading: as JSON, as text or in hexadecimal.

use super::bytes::{dump, is_binary};
use super::{json, line_endings};
use crate::text::t;
use yew::prelude::*;

/// Bytes of text that are shown until all are asked for: a browser needs seconds to lay out a megabyte.
const FIRST: usize = 60_000;
/// Lines of JSON whose names are set off.
const MARKED: usize = 2_000;

/// How a value is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ValueFormat {
    Json,
    Text,
    Hex,
}

impl ValueFormat {
    /// The forms that a value has, the most fitting one first.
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

    /// A value that has this form.
    #[must_use]
    pub fn write(self, value: &[u8]) -> String {
        match self {
            ValueFormat::Json => json::indented(&String::from_utf8_lossy(value)),
            ValueFormat::Text => String::from_utf8_lossy(value).into_owned(),
            ValueFormat::Hex => dump(value),
        }
    }
}

/// A value in a form, or else in the most fitting one. With `more`, a long one is cut, and a button
/// asks for the rest.
pub fn view(value: &[u8], form: Option<ValueFormat>, more: Option<Callback<MouseEvent>>) -> Html {
    if value.is_empty() {
        return html! { <p class="value soft">{ t!("data.empty_value") }</p> };
    }
    let form = form.unwrap_or_else(|| ValueFormat::available_for(value)[0]);
    let all = line_endings::normalize(&form.write(value));
    let more = more.filter(|_| all.len() > FIRST);
    let mut rest = match more {
        Some(_) => &all[..all.floor_char_boundary(FIRST)],
        None => &all[..],
    };
    let mut parts = Vec::new();
    if form == ValueFormat::Json {
        for line in rest.split_inclusive('\n').take(MARKED) {
            let (name, after) = json::name_and_rest(line);
            parts.push(html! { <><span class="name">{ name }</span>{ after }</> });
            rest = &rest[line.len()..];
        }
    }
    html! { <>
        <pre class={classes!("value", (form == ValueFormat::Hex).then_some("dump"))} tabindex="0">
            { for parts }{ rest }
        </pre>
        if let Some(onclick) = more {
            <p class="soft">{ t!("data.value_truncated") }{ " " }
                <button class="all" {onclick}>{ t!("data.show_all") }</button></p>
        }
    </> }
}
