//! Media queries, and the preferences that are kept in local storage.

use crate::base::browser::storage;
use crate::model::action::Theme;
use raftwerk_wire::text::set_language;
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::Closure;
use web_sys::MediaQueryList;
use yew::Callback;

const LANGUAGE_KEY: &str = "raftwerk-language";
const THEME_KEY: &str = "raftwerk-theme";
const CHARACTER_KEYS_KEY: &str = "raftwerk-letters";

/// A media query that reports changes until it is dropped.
pub struct Media {
    list: MediaQueryList,
    closure: Closure<dyn FnMut()>,
}

impl Media {
    /// Subscribes to a media query. Returns `None` if the browser does not support it.
    #[must_use]
    pub fn watch(query: &str, changed: Callback<bool>) -> Option<Media> {
        let list = web_sys::window()?.match_media(query).ok()??;
        let watched = list.clone();
        let closure = Closure::<dyn FnMut()>::new(move || changed.emit(watched.matches()));
        list.add_event_listener_with_callback("change", closure.as_ref().unchecked_ref())
            .ok()?;
        Some(Media { list, closure })
    }

    #[must_use]
    pub fn matches(&self) -> bool {
        self.list.matches()
    }
}

impl Drop for Media {
    fn drop(&mut self) {
        let callback = self.closure.as_ref().unchecked_ref();
        let _ = self
            .list
            .remove_event_listener_with_callback("change", callback);
    }
}

/// Applies a theme and stores the choice.
pub fn set_theme(theme: Theme) {
    let Some(window) = web_sys::window() else {
        return;
    };
    let root = window
        .document()
        .and_then(|document| document.document_element());
    let name = match theme {
        Theme::System => None,
        Theme::Light => Some("light"),
        Theme::Dark => Some("dark"),
    };
    if let Some(root) = root {
        let _ = match name {
            Some(name) => root.set_attribute("data-theme", name),
            None => root.remove_attribute("data-theme"),
        };
    }
    if let Ok(Some(storage)) = window.local_storage() {
        let _ = match name {
            Some(name) => storage.set_item(THEME_KEY, name),
            None => storage.remove_item(THEME_KEY),
        };
    }
}

/// The stored theme, or the system's.
#[must_use]
pub fn stored_theme() -> Theme {
    let stored = storage().and_then(|storage| storage.get_item(THEME_KEY).ok().flatten());
    match stored.as_deref() {
        Some("light") => Theme::Light,
        Some("dark") => Theme::Dark,
        _ => Theme::System,
    }
}

/// Whether single-character shortcuts are enabled. They are by default.
#[must_use]
pub fn character_keys() -> bool {
    let stored = storage().and_then(|storage| storage.get_item(CHARACTER_KEYS_KEY).ok().flatten());
    stored.as_deref() != Some("off")
}

/// Stores whether single-character shortcuts are enabled.
pub fn set_character_keys(on: bool) {
    if let Some(storage) = storage() {
        let _ = if on {
            storage.remove_item(CHARACTER_KEYS_KEY)
        } else {
            storage.set_item(CHARACTER_KEYS_KEY, "off")
        };
    }
}

/// Selects the language chosen on the last visit, or else the browser's.
pub fn restore_language() {
    let stored = storage().and_then(|storage| storage.get_item(LANGUAGE_KEY).ok()?);
    let tag = stored.or_else(|| web_sys::window()?.navigator().language());
    set_language(&String::from_iter(tag.unwrap_or_default().chars().take(2)));
}

/// Selects a language and remembers it.
pub fn choose_language(code: &str) {
    set_language(code);
    if let Some(storage) = storage() {
        let _ = storage.set_item(LANGUAGE_KEY, code);
    }
}
