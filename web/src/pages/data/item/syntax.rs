//! Points to the first syntax error in a JSON or YAML value. An error never prevents saving.

use crate::base::browser::find;
use crate::base::text::t;
use crate::base::units::format_size;
use crate::pages::data::button;
use gloo_timers::callback::Timeout;
use saphyr_parser::{Marker, Parser};
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use wasm_bindgen::JsCast;
use web_sys::HtmlTextAreaElement;
use yew::prelude::*;

/// The pause in typing after which the value is checked.
const DEBOUNCE_MS: u32 = 300;
/// Parsing more YAML than this would interrupt typing.
const MAX_YAML_BYTES: usize = 256 << 10;
const BYTE_ORDER_MARK: char = '\u{feff}';

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    Json,
    Yaml,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct SyntaxError {
    /// Counts from 1.
    line: usize,
    /// Counts characters from 1.
    column: usize,
    cause: String,
}

impl Syntax {
    /// Guesses the syntax from the key's extension, or else from the start of the value.
    pub fn detect(key: &[u8], text: &str) -> Option<Syntax> {
        if key.ends_with(b".yaml") || key.ends_with(b".yml") {
            return Some(Syntax::Yaml);
        }
        let text = text.trim_start_matches(BYTE_ORDER_MARK).trim();
        // `{{` starts a template, `[name]` an INI section, and `[::1]` an address.
        let starts_json = match text.as_bytes() {
            [b'{', b'{', ..] | [b'[', b'a'..=b'z' | b'A'..=b'Z' | b':', ..] => false,
            bytes => matches!(bytes, [b'{' | b'[', ..]),
        };
        if starts_json || key.ends_with(b".json") {
            return Some(Syntax::Json);
        }
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let word = lines.flat_map(str::split_whitespace).next()?;
        let starts_yaml = word.ends_with(':') || matches!(word, "-" | "---");
        (starts_yaml && text.contains('\n')).then_some(Syntax::Yaml)
    }

    fn first_error(self, text: &str) -> Option<SyntaxError> {
        let text = text.trim_start_matches(BYTE_ORDER_MARK);
        match self {
            _ if text.is_empty() => None,
            Syntax::Json => {
                let err = serde_json::from_str::<IgnoredAny>(text).err()?;
                // Only the full parser names a trailing comma, but it also limits numbers and nesting.
                let err = serde_json::from_str::<serde_json::Value>(text)
                    .err()
                    .filter(|full| (full.line(), full.column()) == (err.line(), err.column()))
                    .unwrap_or(err);
                let line = text.lines().nth(err.line().saturating_sub(1));
                // serde_json counts columns in bytes.
                let chars = line.unwrap_or_default().char_indices();
                let column = chars.take_while(|(at, _)| *at < err.column()).count();
                Some(SyntaxError {
                    line: err.line(),
                    column: column.max(1),
                    cause: err.to_string().split(" at line ").next()?.to_string(),
                })
            }
            Syntax::Yaml => first_yaml_error(text),
        }
    }
}

/// A YAML mapping whose end has not been read yet.
#[derive(Default)]
struct Mapping {
    /// The line of each key.
    keys: BTreeMap<String, usize>,
    expects_value: bool,
}

/// Also finds duplicate keys, which the parser accepts.
fn first_yaml_error(text: &str) -> Option<SyntaxError> {
    use saphyr_parser::Event::{
        Alias, MappingEnd, MappingStart, Scalar, SequenceEnd, SequenceStart,
    };
    let error_at = |marker: &Marker, cause| SyntaxError {
        line: marker.line(),
        column: marker.col() + 1,
        cause,
    };
    // `None` stands for a sequence.
    let mut open = Vec::<Option<Mapping>>::new();
    for result in Parser::new_from_str(text) {
        let (event, span) = match result {
            Ok(next) => next,
            Err(err) => return Some(error_at(err.marker(), err.info().to_string())),
        };
        if matches!(
            event,
            Alias(_) | Scalar(..) | MappingStart(..) | SequenceStart(..)
        ) && let Some(Some(mapping)) = open.last_mut()
        {
            if let Scalar(key, ..) = &event
                && !mapping.expects_value
                && let Some(line) = mapping.keys.insert(key.to_string(), span.start.line())
            {
                return Some(error_at(&span.start, t!("data.duplicate_key", line)));
            }
            mapping.expects_value = !mapping.expects_value;
        }
        match event {
            MappingStart(..) => open.push(Some(Mapping::default())),
            SequenceStart(..) => open.push(None),
            MappingEnd | SequenceEnd => drop(open.pop()),
            _ => {}
        }
    }
    None
}

/// Converts a position to the UTF-16 offset that a text field uses.
fn offset(text: &str, line: usize, column: usize) -> u32 {
    let before = text.split_inclusive('\n').take(line.saturating_sub(1));
    let chars = before.flat_map(str::chars).count() + column - 1;
    text.chars().take(chars).map(char::len_utf16).sum::<usize>() as u32
}

fn select_in_editor(line: usize, column: usize) {
    if let Some(field) = find("#data-value") {
        let field: HtmlTextAreaElement = field.unchecked_into();
        let start = offset(&field.value(), line, column);
        // Focusing scrolls to a caret, but not to a selection.
        let _ = field.set_selection_range(start, start);
        let _ = field.focus();
        let _ = field.set_selection_range(start, start + 1);
    }
}

#[derive(Clone, PartialEq, Properties)]
pub struct SyntaxCheckProps {
    pub syntax: Syntax,
    /// The contents of the editor's text field.
    pub text: AttrValue,
}

#[function_component]
pub fn SyntaxCheck(props: &SyntaxCheckProps) -> Html {
    let report = use_state(Html::default);
    let setter = report.setter();
    use_effect_with(props.clone(), |props| {
        let SyntaxCheckProps { syntax, text } = props.clone();
        let timer = Timeout::new(DEBOUNCE_MS, move || setter.set(check(syntax, &text)));
        || drop(timer)
    });
    html! { <div id="data-syntax" class="row" role="status">{ (*report).clone() }</div> }
}

fn check(syntax: Syntax, text: &str) -> Html {
    let name = match syntax {
        Syntax::Json => "JSON",
        Syntax::Yaml if text.len() <= MAX_YAML_BYTES => "YAML",
        Syntax::Yaml => {
            let limit = format_size(MAX_YAML_BYTES as u64);
            return html! { <span class="soft">{ t!("data.yaml_unchecked", limit) }</span> };
        }
    };
    let Some(SyntaxError {
        line,
        column,
        cause,
    }) = syntax.first_error(text)
    else {
        return html! {};
    };
    let select = Callback::from(move |_| select_in_editor(line, column));
    html! { <>
        <span class="grow">{ t!("data.syntax_error", name, line, column, cause) }</span>
        { button("data-show-error", t!("data.show_error"), Some(select)) }
    </> }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syntax_follows_the_extension_and_then_the_value() {
        for (key, text, expected) in [
            ("a.yml", "{a: 1}", Some(Syntax::Yaml)),
            ("a.json", "x", Some(Syntax::Json)),
            ("a", "\u{feff} {\"a\":", Some(Syntax::Json)),
            ("a", "# pool\n\ndb:\n  size: 1", Some(Syntax::Yaml)),
            ("a", "[db]\nsize=1", None),
            ("a", "{{ name }}", None),
            ("a", "Note: call: Ada", None),
            ("a", "-----BEGIN CERTIFICATE-----\nAA", None),
        ] {
            assert_eq!(Syntax::detect(key.as_bytes(), text), expected, "{text}");
        }
    }

    #[test]
    fn trailing_comma_is_named() {
        for text in ["{\"a\": 1,}", "[1,\n]"] {
            assert_eq!(
                Syntax::Json.first_error(text).unwrap().cause,
                "trailing comma"
            );
        }
        assert_eq!(Syntax::Json.first_error("[1e999]"), None);
    }

    #[test]
    fn errors_point_to_the_offending_character() {
        for (syntax, text, line, rest) in [
            (Syntax::Json, "{\n\"ä😀\": ?}", 2, "?}"),
            (Syntax::Yaml, "a: 😀\nb: 1\nä: x: y", 3, ": y"),
            (Syntax::Yaml, "a: a\nb: [a, a, {a: 1}]\na: 2", 3, "a: 2"),
        ] {
            let err = syntax.first_error(text).unwrap();
            let start = offset(text, err.line, err.column) as usize;
            assert_eq!(err.line, line);
            assert!(
                text.encode_utf16().skip(start).eq(rest.encode_utf16()),
                "{err:?}"
            );
        }
        assert_eq!(
            Syntax::Yaml.first_error("a: &x [1]\nb: *x\n---\nc: |\n  : :"),
            None
        );
        assert!(Syntax::Yaml.first_error(&"[".repeat(100_000)).is_some());
    }
}
