//! Keyboard shortcuts. One table drives the key handler, the tooltips and the help dialog, so they
//! cannot disagree.
//!
//! Unmodified keys are ignored while the user types in a field, and single-character shortcuts can
//! be disabled. On a live cluster, fault shortcuts need the controls to be unlocked, as the buttons
//! do.

pub mod page;
pub mod read;
mod table;

use crate::cluster::Capabilities;
use crate::text::{self, t};
use std::cell::Cell;
pub use table::KEYS;
use yew::prelude::*;

/// The command that a key is bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is explained by its row of the table")]
pub enum Does {
    TogglePlay,
    Back,
    Forward,
    PreviousLandmark,
    NextLandmark,
    BackTime,
    ForwardTime,
    Start,
    End,
    Slower,
    Faster,
    LessonBack,
    LessonOn,
    Node,
    Neighbour,
    Message,
    Link,
    Menu,
    Escape,
    Crash,
    Freeze,
    TimeOut,
    Split,
    Isolate,
    Transfer,
    CutOne,
    CutBoth,
    Hold,
    Partition,
    Heal,
    Deliver,
    Drop,
    Duplicate,
    Write,
    Read,
    ReadMode,
    Arrange,
    Ring,
    Push,
    Panel,
    SpaceTime,
    CopyLink,
    Present,
    Help,
}

impl Does {
    /// Whether the shortcut also works in the Ranges view, which has no links or messages.
    #[must_use]
    pub fn is_for_ranges(self) -> bool {
        use Does as D;
        !matches!(
            self,
            D::Message
                | D::Link
                | D::Menu
                | D::TimeOut
                | D::Split
                | D::Transfer
                | D::CutOne
                | D::CutBoth
                | D::Hold
                | D::Partition
                | D::Deliver
                | D::Drop
                | D::Duplicate
                | D::Read
                | D::ReadMode
                | D::Arrange
                | D::Ring
                | D::Push
                | D::Panel
                | D::SpaceTime
        )
    }

    /// Whether the shortcut injects or heals a fault. On a live cluster, these must be unlocked.
    #[must_use]
    pub fn is_fault(self) -> bool {
        use Does as D;
        matches!(self, |D::Crash| D::Freeze
            | D::TimeOut
            | D::Split
            | D::Isolate
            | D::CutOne
            | D::CutBoth
            | D::Partition
            | D::Heal)
    }
}

/// Whether a key may be handled in the Ranges view. Unbound keys pass.
#[must_use]
pub fn works_on_ranges(name: &str, caps: Capabilities) -> bool {
    asked(name, caps).is_none_or(Does::is_for_ranges)
}

/// How a shortcut behaves on a live cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Live {
    /// It works as in the playground.
    Same,
    /// It works, but has this description instead.
    As(&'static str),
    /// It is unavailable.
    Not,
}

/// A row of the help dialog: related keys and their commands.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// Key names, such as `X`, `Shift+T`, `Home` or `,`, with their commands.
    pub keys: &'static [(&'static str, Does)],
    /// The catalog key of a label for the whole row. If empty, each key is listed.
    pub printed: &'static str,
    /// The catalog key of the description.
    pub what: &'static str,
    /// The behavior on a live cluster.
    pub live: Live,
}

impl Row {
    /// The row's description, or `None` if its shortcuts are unavailable with these capabilities.
    #[must_use]
    pub fn what(&self, caps: Capabilities) -> Option<&'static str> {
        match (caps.replay, self.live) {
            (true, _) | (false, Live::Same) => Some(text::get(self.what)),
            (false, Live::As(description)) => Some(description),
            (false, Live::Not) => None,
        }
    }

    /// Renders the keys as `<kbd>` elements.
    pub fn caps(&self) -> Html {
        if !self.printed.is_empty() {
            return html! { <kbd>{ text::get(self.printed) }</kbd> };
        }
        let mut names: Vec<Html> = Vec::new();
        for (name, _) in self.keys {
            names.push(html! { <kbd>{ printed(name) }</kbd> });
        }
        html! { <>{ for names }</> }
    }
}

fn rows() -> impl Iterator<Item = &'static Row> {
    KEYS.iter().flat_map(|(_, rows)| rows.iter())
}

/// The command bound to a key, if it is available with these capabilities.
#[must_use]
pub fn asked(name: &str, caps: Capabilities) -> Option<Does> {
    let rows = rows().filter(|row| row.what(caps).is_some());
    let mut keys = rows.flat_map(|row| row.keys.iter());
    keys.find(|(key, _)| *key == name)
        .map(|(_, shortcut)| *shortcut)
}

/// The first key bound to a command, in `aria-keyshortcuts` format. Empty if it is a single
/// character and those shortcuts are disabled.
#[must_use]
pub fn name(shortcut: Does) -> &'static str {
    let mut keys = rows().flat_map(|row| row.keys.iter());
    let found = keys.find(|(_, other)| *other == shortcut);
    let name = found.map_or("", |(name, _)| *name);
    if is_single(name) && !CHARACTER_KEYS_ENABLED.get() {
        return "";
    }
    name
}

/// A tooltip: `text`, followed by the command's key.
#[must_use]
pub fn tip(text: &str, shortcut: Does) -> String {
    match name(shortcut) {
        "" => text.to_string(),
        name => format!("{text} ({})", printed(name)),
    }
}

/// The `<kbd>` hint shown inside a button.
pub fn cap(shortcut: Option<Does>) -> Html {
    match shortcut.map(name) {
        None | Some("") => html! {},
        Some(name) => html! { <kbd>{ printed(name) }</kbd> },
    }
}

fn printed(name: &str) -> String {
    match name {
        "Space" => t!("keys.space").to_string(),
        "Home" => t!("keys.home").to_string(),
        "End" => t!("keys.end").to_string(),
        "Escape" => "Esc".to_string(),
        "PageUp" => t!("keys.page-up").to_string(),
        "PageDown" => t!("keys.page-down").to_string(),
        _ => name.replace('+', " "),
    }
}

/// Whether a key is a single printable character, with or without Shift. These shortcuts can be
/// disabled, because speech input and stray key presses trigger them.
#[must_use]
pub fn is_single(name: &str) -> bool {
    let name = name.strip_prefix("Shift+").unwrap_or(name);
    name.chars().count() == 1
}

thread_local! {
    /// Whether single-character shortcuts are enabled, and so appear in tooltips.
    static CHARACTER_KEYS_ENABLED: Cell<bool> = const { Cell::new(true) };
}

/// Sets whether later renders show single-character shortcuts.
pub fn print_letters(on: bool) {
    CHARACTER_KEYS_ENABLED.set(on);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_key_is_bound_twice() {
        let mut names: Vec<&str> = rows()
            .flat_map(|row| row.keys.iter().map(|(name, _)| *name))
            .collect();
        let all = names.len();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), all);
    }

    #[test]
    fn tooltips_show_enabled_keys() {
        assert_eq!(tip("Back one event", Does::Back), "Back one event (,)");
        assert_eq!(tip("Both", Does::CutBoth), "Both (Shift C)");
        print_letters(false);
        assert_eq!(tip("Crash", Does::Crash), "Crash");
        assert_eq!(tip("Start", Does::Start), "Start (Home)");
    }

    #[test]
    fn simulator_only_shortcuts_are_unbound_in_live_mode() {
        assert_eq!(asked("D", Capabilities::SIMULATED), Some(Does::Drop));
        assert_eq!(asked("D", Capabilities::LIVE), None);
        assert_eq!(asked("X", Capabilities::LIVE), Some(Does::Crash));
    }
}
