//! The web UI's part of the message catalog (see [`raftwerk_wire::text`]), and the reader's language.

use crate::app::media::storage;
use raftwerk_wire::text::{Catalog, set_language};
pub use raftwerk_wire::text::{LANGUAGES, in_english, language, t};
use std::cell::RefCell;
use std::sync::LazyLock;

const FILES: &[&str] = include!(concat!(env!("OUT_DIR"), "/text.rs"));
const STORAGE_KEY: &str = "raftwerk-language";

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

thread_local! {
    static CHOSEN_LANGUAGE: RefCell<String> = RefCell::default();
}

/// The message in the current language, or the key if there is none.
#[must_use]
pub fn get(key: &'static str) -> &'static str {
    static CATALOG: LazyLock<Catalog> = LazyLock::new(|| Catalog::parse(FILES));
    CATALOG
        .find(key)
        .unwrap_or_else(|| raftwerk_sim::text::get(key))
}

/// Selects the language chosen on the last visit, or else the browser's.
pub fn restore() {
    let stored = storage().and_then(|storage| storage.get_item(STORAGE_KEY).ok()?);
    let tag = stored.or_else(|| web_sys::window()?.navigator().language());
    CHOSEN_LANGUAGE.set(tag.unwrap_or_default().chars().take(2).collect());
    apply();
}

/// Selects a language and remembers it.
pub fn choose(code: &str) {
    CHOSEN_LANGUAGE.set(code.to_string());
    if let Some(storage) = storage() {
        let _ = storage.set_item(STORAGE_KEY, code);
    }
    apply();
}

fn apply() {
    CHOSEN_LANGUAGE.with_borrow(|chosen| set_language(chosen));
}

#[cfg(test)]
mod tests;
