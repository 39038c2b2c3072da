//! The web UI's part of the message catalog (see [`raftwerk_wire::text`]), and string helpers.

use raftwerk_wire::text::Catalog;
pub use raftwerk_wire::text::{LANGUAGES, in_english, language, t};
use std::sync::LazyLock;

const FILES: &[&str] = include!(concat!(env!("OUT_DIR"), "/text.rs"));

/// An error whose only use is to be shown to the user. The message is ready to display, and is
/// already translated if the catalog has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserError(String);

impl UserError {
    pub fn new(message: impl Into<String>) -> UserError {
        UserError(message.into())
    }
}

impl std::fmt::Display for UserError {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for UserError {}

impl From<UserError> for String {
    fn from(err: UserError) -> String {
        err.0
    }
}

/// The message in the current language, or the key if there is none.
#[must_use]
pub fn get(key: &'static str) -> &'static str {
    static CATALOG: LazyLock<Catalog> = LazyLock::new(|| Catalog::parse(FILES));
    CATALOG
        .find(key)
        .unwrap_or_else(|| raftwerk_sim::text::get(key))
}

/// Capitalizes `text` and adds a period.
pub fn sentence(text: &str) -> String {
    let mut rest = text.chars();
    let first = rest.next().map(|c| c.to_ascii_uppercase().to_string());
    format!("{}{}.", first.unwrap_or_default(), rest.as_str())
}

/// Appends XML-escaped text.
pub fn escape(out: &mut String, text: &str) {
    for ch in text.chars() {
        match ch {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            // XML does not allow control characters.
            c if c.is_control() => out.push(' '),
            c => out.push(c),
        }
    }
}

#[cfg(test)]
mod tests;
