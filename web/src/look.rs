//! How stage and logs draw a cluster, so that they show what a sentence speaks of: values or terms,
//! only what has been explained, the named things lit, and all words in the reader's language.
//!
//! `names` finds what a sentence names, `lesson` derives the look of a lesson from its file, and
//! `sentence` draws a sentence with each name in the colour of its thing.

mod lesson;
mod names;
mod sentence;

pub use names::Name;

use crate::action::Action;
use crate::palette::term_class;
use raftwerk_sim::scenario::File;
use raftwerk_wire::view::{EntryView, ItemView, NodeCard, NodeCondition};
use std::rc::Rc;
use std::sync::Arc;

/// How a cluster is drawn. The default is the workbench: terms, every detail, in English.
#[derive(Clone, PartialEq)]
pub struct Look {
    /// Nodes show their value and log cells their command; otherwise both show their term.
    pub values: bool,
    /// Terms have been explained, so they stand beside the values.
    pub terms: bool,
    /// Timers have been explained, so nodes have their rings.
    pub timers: bool,
    /// The logs have the line up to which entries are committed, and mark what is not on disk.
    pub commits: bool,
    /// What no first lesson explains is drawn: applied, next and match, what a node is busy with.
    pub details: bool,
    /// Entries for housekeeping are faint. A lesson about terms needs them: they may be all it has.
    pub faint: bool,
    /// Logs are spoken of, so a figure shows them.
    pub logs: bool,
    /// The clients are drawn.
    pub clients: bool,
    /// Whether the action bar suggests what to try next.
    pub suggestions: bool,
    /// Whether each node shows the vote on its disk.
    pub votes: bool,
    /// The challenge being attempted, which may forbid some actions.
    pub challenge: Option<Arc<File>>,
    /// The key whose value the nodes show; `None`: the one that each has changed last.
    pub key: Option<Rc<str>>,
    /// What lights up.
    pub lit: Rc<Vec<Name>>,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

impl Default for Look {
    fn default() -> Look {
        Look {
            values: false,
            terms: true,
            timers: true,
            commits: true,
            details: true,
            faint: true,
            logs: true,
            clients: true,
            suggestions: true,
            votes: false,
            challenge: None,
            key: None,
            lit: Rc::default(),
            lang: crate::text::language(),
        }
    }
}

impl Look {
    /// Whether to offer this action.
    #[must_use]
    pub fn allows(&self, action: &Action) -> bool {
        match (
            self.challenge
                .as_ref()
                .and_then(|file| file.challenge.as_ref()),
            action,
        ) {
            (Some(challenge), Action::Do(what)) => challenge.allows(what),
            _ => true,
        }
    }

    /// Whether this lights up.
    #[must_use]
    pub fn names(&self, name: &Name) -> bool {
        self.lit.contains(name)
    }

    /// Whether this key with this value lights up.
    #[must_use]
    pub fn names_value(&self, pair: &str) -> bool {
        let is = |name: &Name| matches!(name, Name::Value(named) if named == pair);
        self.lit.iter().any(is)
    }

    /// What a node shows as its value, such as `x=1`.
    #[must_use]
    pub fn value(&self, card: &NodeCard) -> Option<String> {
        let runs = self.values && card.condition != NodeCondition::Crashed;
        let view = card.view.as_ref().filter(|_| runs)?;
        let items = view.store.items.iter();
        let wanted = |item: &&ItemView| self.key.as_ref().is_none_or(|key| **key == item.key);
        let item = items.filter(wanted).max_by_key(|item| item.mod_revision)?;
        Some(format!("{}={}", item.key, item.value))
    }

    /// Whether a leader keeps the votes that elected it: only while elections are being explained.
    #[must_use]
    pub fn keeps_votes(&self) -> bool {
        self.timers && !self.terms
    }

    /// The class that colours a node, and its name in a sentence.
    #[must_use]
    pub fn tone(&self, card: &NodeCard) -> &'static str {
        match (card.condition, self.value(card)) {
            (NodeCondition::Crashed, _) => "tone-dead",
            _ if !self.values => term_class(card.view.as_ref().map_or(0, |view| view.term)),
            (_, Some(pair)) => value_tone(&pair),
            (_, None) => "tone-empty",
        }
    }
}

/// What a client asked for in this entry, such as `x=1`; `None`: Raft or the store wrote it for
/// itself.
#[must_use]
pub fn command(entry: &EntryView) -> Option<&str> {
    let session = entry.text == "open session" || entry.text.starts_with("close session");
    let text = entry.text.strip_prefix("put ").unwrap_or(&entry.text);
    (entry.kind == "command" && !session).then_some(text)
}

/// Whether an entry is only housekeeping: a no-op, a session, or the first list of members.
#[must_use]
pub fn is_housekeeping(entry: &EntryView) -> bool {
    command(entry).is_none() && (entry.kind != "members" || entry.term == 0)
}

/// A text of at most so many characters.
#[must_use]
pub fn cut(text: &str, most: usize) -> String {
    if text.chars().count() <= most {
        return text.to_string();
    }
    text.chars().take(most - 1).chain(['\u{2026}']).collect()
}

/// The color class for `key=value`. A value always has the same color, and consecutive numbers differ.
#[must_use]
pub fn value_tone(pair: &str) -> &'static str {
    let last = pair.bytes().last().unwrap_or_default();
    ["tone-value-3", "tone-value", "tone-value-2"][usize::from(last % 3)]
}
