//! A value for reading: as JSON, as text or in hexadecimal.

use super::bytes::{dump, is_binary};
use super::{json, lines};
use crate::text::t;
use yew::prelude::*;

/// Bytes of text that are shown until all are asked for: a browser needs seconds to lay out a megabyte.
const FIRST: usize = 60_000;
/// Lines of JSON whose names are set off.
const MARKED: usize = 2_000;

/// How a value is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    Json,
    Text,
    Hex,
}

impl Form {
    /// The forms that a value has, the most fitting one first.
    #[must_use]
    pub fn all_of(value: &[u8]) -> &'static [Form] {
        match std::str::from_utf8(value) {
            Err(_) => &[Form::Hex],
            Ok(_) if is_binary(value) => &[Form::Hex, Form::Text],
            Ok(text) if json::is_json(text) => &[Form::Json, Form::Text, Form::Hex],
            Ok(_) => &[Form::Text, Form::Hex],
        }
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Form::Json => "JSON",
            Form::Text => "Text",
            Form::Hex => "Hex",
        }
    }

    /// A value that has this form.
    #[must_use]
    pub fn write(self, value: &[u8]) -> String {
        match self {
            Form::Json => json::indented(&String::from_utf8_lossy(value)),
            Form::Text => String::from_utf8_lossy(value).into_owned(),
            Form::Hex => dump(value),
        }
    }
}

/// A value in a form, or else in the most fitting one. With `more`, a long one is cut, and a button
/// asks for the rest.
pub fn view(value: &[u8], form: Option<Form>, more: Option<Callback<MouseEvent>>) -> Html {
    if value.is_empty() {
        return html! { <p class="value soft">{ t!("data.empty_value") }</p> };
    }
    let form = form.unwrap_or_else(|| Form::all_of(value)[0]);
    let all = lines::shown(&form.write(value));
    let more = more.filter(|_| all.len() > FIRST);
    let mut rest = match more {
        Some(_) => &all[..all.floor_char_boundary(FIRST)],
        None => &all[..],
    };
    let mut parts = Vec::new();
    if form == Form::Json {
        for line in rest.split_inclusive('\n').take(MARKED) {
            let (name, after) = json::name_and_rest(line);
            parts.push(html! { <><span class="name">{ name }</span>{ after }</> });
            rest = &rest[line.len()..];
        }
    }
    html! { <>
        <pre class={classes!("value", (form == Form::Hex).then_some("dump"))} tabindex="0">
            { for parts }{ rest }
        </pre>
        if let Some(onclick) = more {
            <p class="soft">{ t!("data.value_truncated") }{ " " }
                <button class="all" {onclick}>{ t!("data.show_all") }</button></p>
        }
    </> }
}
