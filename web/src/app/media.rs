//! Media queries, and the preferences that are kept in local storage.

use crate::base::browser::{document, store, stored};
use crate::base::text::t;
use crate::model::action::Theme;
use gloo_events::EventListener;
use web_sys::MediaQueryList;
use yew::Callback;

const LANGUAGE_KEY: &str = "raftwerk-language";
const THEME_KEY: &str = "raftwerk-theme";
const CHARACTER_KEYS_KEY: &str = "raftwerk-letters";

/// A media query that reports changes until it is dropped.
pub struct Media {
    list: MediaQueryList,
    _listener: EventListener,
}

impl Media {
    /// Subscribes to a media query. Returns `None` if the browser does not support it.
    #[must_use]
    pub fn watch(query: &str, changed: Callback<bool>) -> Option<Media> {
        let window = web_sys::window()?;
        let list = window.match_media(query).ok()??;
        let print = window.match_media("print").ok()??;
        let watched = list.clone();
        let _listener = EventListener::new(&list, "change", move |_| {
            // Paper is narrower than most windows. A phone's layout would replace the panels, and lose
            // their scroll positions.
            if !print.matches() {
                changed.emit(watched.matches());
            }
        });
        Some(Media { list, _listener })
    }

    #[must_use]
    pub fn matches(&self) -> bool {
        self.list.matches()
    }
}

/// Applies a theme and stores the choice.
pub fn set_theme(theme: Theme) {
    let root = document().and_then(|document| document.document_element());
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
    store(THEME_KEY, name);
}

/// The stored theme, or the system's.
#[must_use]
pub fn stored_theme() -> Theme {
    let stored = stored(THEME_KEY);
    match stored.as_deref() {
        Some("light") => Theme::Light,
        Some("dark") => Theme::Dark,
        _ => Theme::System,
    }
}

/// Whether single-character shortcuts are enabled. They are by default.
#[must_use]
pub fn character_keys() -> bool {
    let stored = stored(CHARACTER_KEYS_KEY);
    stored.as_deref() != Some("off")
}

/// Stores whether single-character shortcuts are enabled.
pub fn set_character_keys(on: bool) {
    store(CHARACTER_KEYS_KEY, (!on).then_some("off"));
}

/// Selects the language chosen on the last visit, or else the browser's.
pub fn restore_language() {
    let stored = stored(LANGUAGE_KEY);
    let tag = stored.or_else(|| web_sys::window()?.navigator().language());
    set_language(&String::from_iter(tag.unwrap_or_default().chars().take(2)));
}

/// Selects a language, and translates the tab's title unless a live cluster has set its own.
fn set_language(code: &str) {
    let document = document().filter(|document| document.title() == t!("app.title"));
    raftwerk_wire::text::set_language(code);
    if let Some(document) = document {
        document.set_title(t!("app.title"));
    }
}

/// Selects a language and remembers it.
pub fn choose_language(code: &str) {
    set_language(code);
    store(LANGUAGE_KEY, Some(code));
}
