//! The editor's contents, which warn before the page is left with them unsaved.

use super::syntax::Syntax;
use crate::pages::data::change::Expiry;
use crate::pages::data::query::Entry;
use crate::pages::data::{line_endings, unload};
use gloo_events::EventListener;
use raftwerk_kv::MAX_LEASE_SECONDS;
use std::rc::Rc;

/// Unsaved edits.
pub struct Draft {
    /// The key as it was when editing began, if it existed.
    pub original: Option<Rc<Entry>>,
    /// The name of a new key.
    pub name: String,
    /// The value with its original line endings, which a text field would normalize.
    pub text: String,
    /// The value, instead of `text`, if it is not valid UTF-8.
    pub binary: Option<Vec<u8>>,
    /// The contents of the TTL field.
    pub ttl: String,
    unload_warning: Option<EventListener>,
}

impl Draft {
    pub fn of(original: Option<Rc<Entry>>, name: String) -> Draft {
        let mut draft = Draft {
            original,
            name,
            text: String::new(),
            binary: None,
            ttl: String::new(),
            unload_warning: None,
        };
        draft.set_value(draft.original_value().to_vec());
        draft
    }

    pub fn value(&self) -> &[u8] {
        self.binary.as_deref().unwrap_or(self.text.as_bytes())
    }

    pub fn set_value(&mut self, value: Vec<u8>) {
        (self.text, self.binary) = match String::from_utf8(value) {
            Ok(text) => (text, None),
            Err(err) => (String::new(), Some(err.into_bytes())),
        };
    }

    pub fn has_new_value(&self) -> bool {
        self.value() != self.original_value()
    }

    pub fn is_edited(&self) -> bool {
        self.has_new_value() || !self.ttl.is_empty()
    }

    pub fn update_unload_warning(&mut self) {
        self.unload_warning = self.is_edited().then(unload::warn).flatten();
    }

    /// The meaning of the TTL field, or `None` if it is invalid.
    pub fn expiry(&self) -> Option<Expiry> {
        match self.ttl.trim() {
            "" => Some(Expiry::Unchanged),
            ttl => match ttl.parse().ok()? {
                0 => Some(Expiry::Never),
                seconds => (seconds <= MAX_LEASE_SECONDS).then_some(Expiry::After(seconds)),
            },
        }
    }

    /// The syntax to check. If an edit makes the text unrecognizable, the original decides.
    pub fn syntax(&self, key: &[u8]) -> Option<Syntax> {
        let key = if key.is_empty() {
            self.name.as_bytes()
        } else {
            key
        };
        Syntax::detect(key, &self.text).or_else(|| Syntax::detect(key, self.original()))
    }

    fn original_value(&self) -> &[u8] {
        self.original.as_ref().map_or(&[], |entry| &entry.data)
    }

    fn original(&self) -> &str {
        self.original
            .as_deref()
            .and_then(text_of)
            .unwrap_or_default()
    }

    /// Applies the text field's new contents.
    pub fn edit(&mut self, field: &str) {
        self.text = if line_endings::normalize(self.original()) == field {
            // All edits were undone. Restore the original, since deleted lines have lost their
            // endings.
            self.original().to_string()
        } else {
            line_endings::apply_edit(&self.text, field)
        };
    }
}

/// The value as text, if it is valid UTF-8.
pub fn text_of(entry: &Entry) -> Option<&str> {
    std::str::from_utf8(&entry.data).ok()
}
