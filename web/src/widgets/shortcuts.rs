//! Keyboard shortcuts. One table drives the key handler, the tooltips and the help dialog, so they
//! cannot disagree.
//!
//! Unmodified keys are ignored while the user types in a field, and single-character shortcuts can
//! be disabled. On a live cluster, fault shortcuts need the controls to be unlocked, as the buttons
//! do.

pub mod dom;
mod table;

use crate::base::text::{self, t};
use crate::model::cluster::Capabilities;
use std::cell::Cell;
pub use table::KEYS;
use yew::prelude::*;

/// The command that a key is bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is explained by its row of the table")]
pub enum Shortcut {
    TogglePlay,
    Back,
    Forward,
    PreviousNotableEvent,
    NextNotableEvent,
    BackTime,
    ForwardTime,
    Start,
    End,
    Slower,
    Faster,
    LessonBack,
    LessonContinue,
    SelectNode,
    SelectNeighbor,
    SelectMessage,
    SelectLink,
    ContextMenu,
    Escape,
    Crash,
    Freeze,
    TimeOut,
    SplitVote,
    Isolate,
    Transfer,
    /// Cuts or restores a link in one direction.
    CutOne,
    /// Cuts or restores a link in both directions.
    CutBoth,
    /// Holds back or releases a message, or all messages on a link.
    Hold,
    Partition,
    Heal,
    Deliver,
    Drop,
    Duplicate,
    Write,
    Read,
    /// Focuses the choice of how clients read.
    ReadMode,
    ResetLayout,
    NudgeNode,
    NextPanel,
    SpaceTime,
    CopyLink,
    Present,
    Help,
}

impl Shortcut {
    /// Whether the shortcut also works in the Ranges view, which has no links or messages.
    #[must_use]
    pub fn is_for_ranges(self) -> bool {
        use Shortcut as S;
        !matches!(
            self,
            S::SelectMessage
                | S::SelectLink
                | S::ContextMenu
                | S::TimeOut
                | S::SplitVote
                | S::Transfer
                | S::CutOne
                | S::CutBoth
                | S::Hold
                | S::Deliver
                | S::Drop
                | S::Duplicate
                | S::Read
                | S::ReadMode
                | S::ResetLayout
                | S::NudgeNode
                | S::NextPanel
                | S::SpaceTime
        )
    }

    /// Whether the help of "Be a node" lists the shortcut.
    #[must_use]
    pub fn is_for_decisions(self) -> bool {
        use Shortcut as S;
        matches!(
            self,
            S::TogglePlay
                | S::Back
                | S::Forward
                | S::PreviousNotableEvent
                | S::NextNotableEvent
                | S::BackTime
                | S::ForwardTime
                | S::Start
                | S::End
                | S::Slower
                | S::Faster
                | S::CopyLink
                | S::Present
                | S::Help
        )
    }

    /// Whether the shortcut injects or heals a fault. On a live cluster, these must be unlocked.
    #[must_use]
    pub fn is_fault(self) -> bool {
        use Shortcut as S;
        matches!(
            self,
            S::Crash
                | S::Freeze
                | S::TimeOut
                | S::SplitVote
                | S::Isolate
                | S::CutOne
                | S::CutBoth
                | S::Partition
                | S::Heal
        )
    }
}

/// Whether a key may be handled in the Ranges view. It is false only for a key whose shortcut does
/// not work there.
#[must_use]
pub fn works_on_ranges(name: &str, caps: Capabilities) -> bool {
    lookup(name, caps).is_none_or(Shortcut::is_for_ranges)
}

/// How a shortcut behaves on a live cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LiveSupport {
    /// It works as in the playground.
    Same,
    /// It works, but has this description instead.
    DescribedAs(&'static str),
    /// It is unavailable.
    Unavailable,
}

/// A row of the help dialog: related keys and their commands.
#[derive(Clone, Copy, Debug)]
pub struct ShortcutRow {
    /// Key names, such as `X`, `Shift+T`, `Home` or `,`, with their commands.
    pub keys: &'static [(&'static str, Shortcut)],
    /// The catalog key of a label for the whole row. If empty, each key is listed.
    pub label: &'static str,
    /// The catalog key of the description.
    pub description: &'static str,
    /// The behavior on a live cluster.
    pub live: LiveSupport,
}

impl ShortcutRow {
    /// The row's description, or `None` if its shortcuts are unavailable with these capabilities.
    #[must_use]
    pub fn description(&self, caps: Capabilities) -> Option<&'static str> {
        match (caps.is_simulated(), self.live) {
            (true, _) | (false, LiveSupport::Same) => Some(text::get(self.description)),
            (false, LiveSupport::DescribedAs(description)) => Some(description),
            (false, LiveSupport::Unavailable) => None,
        }
    }

    /// The command of the first key, which stands for the whole row.
    #[must_use]
    pub fn first_shortcut(&self) -> Shortcut {
        let (_, shortcut) = self.keys[0];
        shortcut
    }

    /// Renders the keys as `<kbd>` elements.
    pub fn key_labels(&self) -> Html {
        if !self.label.is_empty() {
            return html! { <kbd>{ text::get(self.label) }</kbd> };
        }
        let mut names: Vec<Html> = Vec::new();
        for (name, _) in self.keys {
            names.push(html! { <kbd>{ key_label(name) }</kbd> });
        }
        html! { <>{ for names }</> }
    }
}

fn rows() -> impl Iterator<Item = &'static ShortcutRow> {
    KEYS.iter().flat_map(|(_, rows)| rows.iter())
}

/// The command bound to a key, if it is available with these capabilities.
#[must_use]
pub fn lookup(name: &str, caps: Capabilities) -> Option<Shortcut> {
    let rows = rows().filter(|row| row.description(caps).is_some());
    let mut keys = rows.flat_map(|row| row.keys.iter());
    keys.find(|(key, _)| *key == name)
        .map(|(_, shortcut)| *shortcut)
}

/// The first key bound to a command, in `aria-keyshortcuts` format. Empty if it is a single
/// character and those shortcuts are disabled.
#[must_use]
pub fn name(shortcut: Shortcut) -> &'static str {
    let mut keys = rows().flat_map(|row| row.keys.iter());
    let found = keys.find(|(_, other)| *other == shortcut);
    let name = found.map_or("", |(name, _)| *name);
    if is_character_key(name) && !CHARACTER_KEYS_ENABLED.get() {
        return "";
    }
    name
}

/// A tooltip: `text`, followed by the command's key.
#[must_use]
pub fn tooltip(text: &str, shortcut: Shortcut) -> String {
    match name(shortcut) {
        "" => text.to_string(),
        name => format!("{text} ({})", key_label(name)),
    }
}

/// The `<kbd>` hint shown inside a button.
pub fn key_hint(shortcut: Option<Shortcut>) -> Html {
    match shortcut.map(name) {
        None | Some("") => html! {},
        Some(name) => html! { <kbd>{ key_label(name) }</kbd> },
    }
}

/// A key's name as shown to the user.
#[must_use]
pub fn key_label(name: &str) -> String {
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
pub fn is_character_key(name: &str) -> bool {
    let name = name.trim_prefix("Shift+");
    name.chars().count() == 1
}

thread_local! {
    /// Whether single-character shortcuts are enabled, and so appear in tooltips.
    static CHARACTER_KEYS_ENABLED: Cell<bool> = const { Cell::new(true) };
}

/// Sets whether later renders show single-character shortcuts.
pub fn show_character_keys(on: bool) {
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
        assert_eq!(
            tooltip("Back one event", Shortcut::Back),
            "Back one event (,)"
        );
        assert_eq!(tooltip("Both", Shortcut::CutBoth), "Both (Shift C)");
        show_character_keys(false);
        assert_eq!(tooltip("Crash", Shortcut::Crash), "Crash");
        assert_eq!(tooltip("Start", Shortcut::Start), "Start (Home)");
    }

    #[test]
    fn simulator_only_shortcuts_are_unbound_in_live_mode() {
        assert_eq!(lookup("D", Capabilities::SIMULATED), Some(Shortcut::Drop));
        assert_eq!(lookup("D", Capabilities::LIVE), None);
        assert_eq!(lookup("X", Capabilities::LIVE), Some(Shortcut::Crash));
    }
}
