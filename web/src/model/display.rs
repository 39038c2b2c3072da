//! Display options for the stage and the logs. A lesson hides the concepts that it has not
//! explained yet, and highlights the elements that its caption mentions.
//!
//! `lesson` derives these options from a lesson's file, and `mentions` finds what a caption names.

mod lesson;
pub mod mentions;

pub use mentions::Mention;

use crate::model::action::Action;
use crate::model::decisions::Choice;
use crate::model::foresight::Foresight;
use crate::model::live::text::NodeLabel;
use crate::model::names::MemberNames;
use raftwerk_sim::scenario::{LogMark, ScenarioFile};
use raftwerk_wire::view::{ItemView, NodeCard, NodeCondition};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

/// Display options. The default hides nothing, and adds no marks.
#[derive(Clone, PartialEq)]
pub struct DisplayOptions {
    /// Nodes print their value, because logs or terms have not been introduced.
    pub values: bool,
    /// Nodes and entries print their term.
    pub terms: bool,
    /// Nodes show their election timer.
    pub timers: bool,
    /// Each log has its own commitIndex. Otherwise an entry is solid in every log once it is committed.
    pub commits: bool,
    /// Shows what each node is busy with.
    pub details: bool,
    /// The marks to add to the logs.
    pub marks: Vec<LogMark>,
    /// A log cell's large text is its term, as in the paper's figures.
    pub large_terms: bool,
    /// The run is a lesson's, so its logs should fit without scrolling.
    pub is_lesson: bool,
    /// Whether the lesson has introduced logs, so that its figure shows them.
    pub logs: bool,
    /// Whether a no-op is labeled. Otherwise its cell is empty.
    pub no_ops: bool,
    /// Whether disk writes take time, and so count as causes.
    pub disks: bool,
    /// Whether clients are drawn.
    pub clients: bool,
    /// Whether the stage suggests what to try next.
    pub suggestions: bool,
    /// Whether each node shows the vote on its disk.
    pub votes: bool,
    /// The challenge being attempted, which may forbid some actions.
    pub challenge: Option<Arc<ScenarioFile>>,
    /// The node that the student plays in "Be a node". Such a run cannot be changed.
    pub own_node: Option<u64>,
    /// Whether the view holds only what that node knows.
    pub is_local: bool,
    /// The answers to the open question. The logs offer those that name an entry.
    pub choices: Rc<Vec<Choice>>,
    /// The key whose value the nodes show. With `None`, each shows its most recently modified key.
    pub key: Option<Rc<str>>,
    /// The names of a live cluster's members.
    pub members: MemberNames,
    /// The conditions and addresses of those members.
    pub labels: BTreeMap<u64, NodeLabel>,
    /// The elements to highlight.
    pub highlighted: Rc<Vec<Mention>>,
    /// What the headline and the logs may predict.
    pub foresight: Foresight,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

impl Default for DisplayOptions {
    fn default() -> DisplayOptions {
        DisplayOptions {
            values: false,
            terms: true,
            timers: true,
            commits: true,
            details: true,
            marks: Vec::new(),
            large_terms: false,
            is_lesson: false,
            logs: true,
            no_ops: true,
            disks: true,
            clients: true,
            suggestions: true,
            votes: false,
            challenge: None,
            own_node: None,
            is_local: false,
            choices: Rc::default(),
            key: None,
            members: MemberNames::default(),
            labels: BTreeMap::new(),
            highlighted: Rc::default(),
            foresight: Foresight::default(),
            lang: crate::base::text::language(),
        }
    }
}

impl DisplayOptions {
    /// Whether to offer this action.
    #[must_use]
    pub fn allows(&self, action: &Action) -> bool {
        match (
            self.challenge
                .as_ref()
                .and_then(|file| file.challenge.as_ref()),
            action,
        ) {
            (Some(challenge), Action::Intervene(fault)) => challenge.allows(fault),
            (_, Action::Intervene(_) | Action::PickPartitionSide(_)) => self.own_node.is_none(),
            _ => true,
        }
    }

    /// Whether this element is highlighted.
    #[must_use]
    pub fn highlights(&self, mention: &Mention) -> bool {
        self.highlighted.contains(mention)
    }

    /// Whether a `key=value` pair is highlighted.
    #[must_use]
    pub fn highlights_value(&self, pair: &str) -> bool {
        let is_match =
            |mention: &Mention| matches!(mention, Mention::Value(value) if value == pair);
        self.highlighted.iter().any(is_match)
    }

    /// The value in a node's state machine, such as `x=1`.
    #[must_use]
    pub fn value(&self, card: &NodeCard) -> Option<String> {
        let is_running = card.condition != NodeCondition::Crashed;
        let view = card.view.as_ref().filter(|_| is_running)?;
        let items = view.store.items.iter();
        let wanted = |item: &&ItemView| self.key.as_ref().is_none_or(|key| **key == item.key);
        let item = items.filter(wanted).max_by_key(|item| item.mod_revision)?;
        Some(format!("{}={}", item.key, item.value))
    }
}

/// Truncates text to `max_chars` characters, including an ellipsis.
#[must_use]
pub fn truncate(text: &str, max_chars: usize) -> String {
    if text.chars().count() <= max_chars {
        return text.to_string();
    }
    text.chars()
        .take(max_chars - 1)
        .chain(['\u{2026}'])
        .collect()
}

/// A key of this length always leaves space for the start of its value.
pub const SHORT_KEY_CHARS: usize = 3;

/// Shortens a label such as `user:name=Alice` to `max_chars` characters. The value goes first, and
/// then the start of the key, which keys tend to share.
#[must_use]
pub fn shorten_label(label: &str, max_chars: usize) -> String {
    let key = label.split_once('=').map_or("", |(key, _)| key);
    let key_chars = key.chars().count();
    if label.chars().count() <= max_chars || key_chars <= SHORT_KEY_CHARS {
        truncate(label, max_chars)
    } else if key_chars <= max_chars {
        key.to_string()
    } else {
        let end = String::from_iter(key.chars().skip(key_chars + 1 - max_chars));
        format!("\u{2026}{end}")
    }
}

#[test]
fn a_shortened_label_prefers_its_key() {
    for (label, short) in [
        ("city=Basel", "city=Basel"),
        ("user:name=Alice", "user:name"),
        ("config/staging/port=1", "…aging/port"),
        ("x=0123456789", "x=01234567…"),
        ("delete everything", "delete eve…"),
    ] {
        assert_eq!(shorten_label(label, 11), short);
    }
}
