//! Unfinished work on keys. It outlives a key's panel, which closes on any navigation.
//!
//! A [`KeyEdit`] is either in the open panel or stashed in [`Edits`]. One with a pending request is
//! always kept, so the response finds it in one of the two places.

use super::EditKind;
use super::draft::Draft;
use super::versions::SelectedVersion;
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::pages::data::bytes;
use crate::pages::data::change::{Change, Conflict, Outcome};
use crate::pages::data::query::Entry;
use std::rc::Rc;
use yew::Callback;

/// The maximum number of stashed edits, unless all of them have a pending request.
const MAX_STASHED: usize = 16;
/// An edit remembers this many changes with an unknown outcome.
const MAX_UNCONFIRMED: usize = 8;

/// The user's work on one key.
#[derive(Default)]
pub struct KeyEdit {
    pub draft: Option<Draft>,
    /// The version that is open in the list of versions.
    pub selected: Option<Rc<SelectedVersion>>,
    /// The version that the user has seen and is about to delete.
    pub deleting: Option<Rc<Entry>>,
    /// A change is in flight. Until its response, nothing else may alter the edit.
    pub is_pending: bool,
    /// The last change failed, or its outcome is unknown.
    pub failed_change: Option<(EditKind, Rc<Outcome>)>,
    /// The changes that may have been applied, or may still be.
    pub unconfirmed: Vec<Rc<Change>>,
}

/// A change and its outcome.
#[derive(Clone)]
pub struct Response {
    pub kind: EditKind,
    pub change: Rc<Change>,
    pub outcome: Rc<Outcome>,
}

impl Response {
    /// The outcome in one sentence.
    pub fn describe(&self) -> String {
        match (&*self.outcome, self.kind) {
            (Outcome::Done(at), EditKind::Save) => t!("data.written_as", at),
            (Outcome::Done(at), EditKind::Restore) => t!("data.restored_as", at),
            (Outcome::Done(_) | Outcome::Found(_), EditKind::Delete) => {
                t!("data.is_deleted").to_string()
            }
            (Outcome::Found(at), _) => t!("data.has_your_value", at),
            (Outcome::Conflict(conflict), _) => conflict.describe(self.change.replaces.is_none()),
            (Outcome::Failed(message) | Outcome::Unknown(message), _) => message.clone(),
        }
    }
}

impl KeyEdit {
    pub fn on_response(&mut self, response: &Response) {
        self.is_pending = false;
        let outcome = &response.outcome;
        if !matches!(**outcome, Outcome::Conflict(Conflict::Changed(_))) {
            self.deleting = None;
        }
        if outcome.is_success() {
            self.unconfirmed.clear();
            self.selected = None;
            if response.kind == EditKind::Save {
                self.draft = None;
            }
            return;
        }
        if let Outcome::Unknown(_) = **outcome {
            self.unconfirmed.insert(0, response.change.clone());
            self.unconfirmed.truncate(MAX_UNCONFIRMED);
        }
        self.failed_change = Some((response.kind, outcome.clone()));
    }

    fn is_unfinished(&self) -> bool {
        self.is_pending
            || self.failed_change.is_some()
            || self.draft.as_ref().is_some_and(Draft::is_edited)
    }
}

pub type Edits = Handle<Stash>;

/// The edits of the keys that are not open.
#[derive(Default)]
pub struct Stash {
    /// By key, oldest first. The key is empty for a new key.
    edits: Vec<(Vec<u8>, KeyEdit)>,
    /// Delivers a response to the open panel.
    pub on_response: Callback<Response>,
}

impl Stash {
    fn position(&self, key: &[u8]) -> Option<usize> {
        self.edits.iter().position(|(stashed, _)| stashed == key)
    }

    /// Takes a key's edit. A new key always gets a draft, initially named after the prefix.
    pub fn resume(&mut self, key: &[u8], prefix: &str) -> KeyEdit {
        match self.position(key) {
            Some(index) => self.edits.remove(index).1,
            None => KeyEdit {
                draft: key.is_empty().then(|| Draft::of(None, prefix.to_string())),
                ..KeyEdit::default()
            },
        }
    }

    /// Keeps the edit of a panel that closes, if it has unsaved text or a pending request.
    pub fn stash(&mut self, key: &[u8], mut edit: KeyEdit) {
        if !edit.is_pending {
            edit = KeyEdit {
                draft: edit.draft,
                unconfirmed: edit.unconfirmed,
                ..KeyEdit::default()
            };
        }
        if edit.is_unfinished() {
            if let Some(index) = self.evictable() {
                self.edits.remove(index);
            }
            self.edits.push((key.to_vec(), edit));
        }
    }

    /// Applies a response to the key's stashed edit. Returns false if the key is open instead.
    pub fn apply(&mut self, key: &[u8], response: &Response) -> bool {
        let Some(index) = self.position(key) else {
            return false;
        };
        let (_, edit) = &mut self.edits[index];
        edit.on_response(response);
        if !edit.is_unfinished() {
            self.edits.remove(index);
        }
        true
    }

    fn evictable(&self) -> Option<usize> {
        if self.edits.len() < MAX_STASHED {
            return None;
        }
        self.edits.iter().position(|(_, edit)| !edit.is_pending)
    }

    /// Names the edit that stashing another one would discard.
    pub fn next_evicted(&self) -> Option<String> {
        Some(match &self.edits[self.evictable()?].0[..] {
            [] => t!("data.new_key").to_string(),
            key => bytes::escape_key(key),
        })
    }

    /// The text that marks a key in the list.
    pub fn badge(&self, key: &[u8]) -> Option<&'static str> {
        let (_, edit) = &self.edits[self.position(key)?];
        Some(
            match edit.failed_change.as_ref().map(|(_, outcome)| &**outcome) {
                _ if edit.is_pending => t!("data.pending"),
                Some(Outcome::Unknown(_)) => t!("data.unconfirmed"),
                Some(_) => t!("data.not_applied"),
                None => t!("data.unsaved"),
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eviction_spares_pending_requests() {
        let mut stash = Stash::default();
        for key in 0..=MAX_STASHED as u8 {
            let mut draft = Draft::of(None, String::new());
            draft.edit("new");
            let edit = KeyEdit {
                draft: Some(draft),
                is_pending: key == 0,
                ..KeyEdit::default()
            };
            stash.stash(&[key], edit);
        }
        let badges = [0, 1, 2].map(|key| stash.badge(&[key]));
        assert_eq!(badges, [Some("pending"), None, Some("unsaved edit")]);
    }
}
