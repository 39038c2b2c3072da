//! The key and value that Write and Read send.

use crate::base::text::t;
use crate::model::action::Action;
use crate::model::cluster::Capabilities;
use raftwerk_sim::{Action as SimAction, Op};
use raftwerk_wire::client::ReadMode;
use raftwerk_wire::view::ClusterView;

/// In place of a node ID, lets a real cluster route the request. It knows its leader before the page does.
pub const ANY_NODE: u64 = 0;

/// The longest key and value in characters. Every request becomes part of the run's link.
const MAX_KEY_CHARS: usize = 256;
const MAX_VALUE_CHARS: usize = 1_024;

/// Rejects an operation that is too long for the UI, or that the store would not accept.
///
/// # Errors
/// A sentence that says what to change.
pub fn validate(op: &Op) -> Result<(), String> {
    let values = match op {
        Op::Put { value, .. } => vec![value],
        Op::CompareAndSet { value, expect, .. } => expect.iter().chain([value]).collect(),
        Op::Get { .. } | Op::Delete { .. } => Vec::new(),
    };
    let count = op.key().chars().count();
    if count > MAX_KEY_CHARS {
        return Err(t!("request.key_too_long", count, limit = MAX_KEY_CHARS));
    }
    match values.iter().map(|value| value.chars().count()).max() {
        Some(count) if count > MAX_VALUE_CHARS => {
            Err(t!("request.value_too_long", count, limit = MAX_VALUE_CHARS))
        }
        _ => Ok(op.validate()?),
    }
}

/// The contents of the key and value fields.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Draft {
    /// `None` until the user edits the field.
    pub key: Option<String>,
    /// `None` while the value increments automatically.
    pub value: Option<String>,
    /// The default key of the cluster for which the fields were filled in.
    demo_key: &'static str,
    /// Replaces the cluster's default key, for example with a key of the selected range.
    default_key: Option<String>,
    /// Appended to the default key, if that may hold the user's data.
    pub key_suffix: String,
    /// The last number that was written.
    last_number: u64,
}

impl Draft {
    /// Follows the cluster on screen. Another kind of cluster or another range resets the fields.
    pub fn set_target(&mut self, caps: Capabilities, range_key: &Option<String>) {
        if self.demo_key != caps.demo_key || self.default_key != *range_key {
            *self = Draft {
                demo_key: caps.demo_key,
                default_key: range_key.clone(),
                ..Draft::default()
            };
        }
    }

    #[must_use]
    pub fn key(&self, caps: Capabilities) -> String {
        let default = self.default_key.as_deref().unwrap_or(caps.demo_key);
        match &self.key {
            Some(key) => key.clone(),
            None if default.is_empty() => String::new(),
            None => format!("{default}{}", self.key_suffix),
        }
    }

    /// The user's value, or else a number that has not been written yet.
    #[must_use]
    pub fn value(&self, view: &ClusterView, caps: Capabilities) -> String {
        let stores = view
            .nodes
            .iter()
            .filter_map(|card| Some(&card.view.as_ref()?.store));
        let highest_written = if caps.is_live() {
            // The stage's view of a real cluster has no keys, so use the number of writes instead.
            // An empty store has revision 1.
            stores.map(|store| store.revision.saturating_sub(1)).max()
        } else {
            let key = self.key(caps);
            let items = stores
                .flat_map(|store| &store.items)
                .filter(|item| item.key == key);
            items.filter_map(|item| item.value.parse().ok()).max()
        };
        let next = highest_written
            .unwrap_or(0)
            .max(self.last_number)
            .saturating_add(1);
        self.value.clone().unwrap_or_else(|| next.to_string())
    }

    /// Writes through `node`. A numeric value then counts up.
    pub fn write(&mut self, view: &ClusterView, caps: Capabilities, node: u64) -> Action {
        let key = self.key(caps);
        let value = self.value(view, caps);
        let number = value.parse();
        let action = send(view, node, Op::Put { key, value });
        // `send` returns a toast instead of `Intervene` if it rejects the request.
        if let (Action::Intervene(_), Ok(number)) = (&action, number) {
            self.value = None;
            self.last_number = number;
        }
        action
    }

    /// Reads through `node`.
    #[must_use]
    pub fn read(&self, view: &ClusterView, caps: Capabilities, node: u64) -> Action {
        let key = self.key(caps);
        let mode = ReadMode::default();
        send(view, node, Op::Get { key, mode })
    }
}

/// Sends `op` from the first idle client.
fn send(view: &ClusterView, node: u64, op: Op) -> Action {
    let idle = view.clients.iter().find(|client| client.current.is_none());
    match (validate(&op), idle.map(|client| client.id)) {
        (Err(err), _) => Action::Toast(err),
        (Ok(()), None) => Action::Toast(t!("stage.clients_busy").to_string()),
        (Ok(()), Some(client)) => Action::Intervene(SimAction::Request { client, node, op }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_value_is_rejected_with_its_limit() {
        let put = |length| Op::Put {
            key: "x".to_string(),
            value: "é".repeat(length),
        };
        assert_eq!(validate(&put(MAX_VALUE_CHARS)), Ok(()));
        let err = validate(&put(MAX_VALUE_CHARS + 1)).unwrap_err();
        assert!(err.contains("1025") && err.contains("1024"), "{err}");
    }
}
