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
    /// `None` while the value increments automatically, or a real cluster's key still needs one.
    pub value: Option<String>,
    pub read_mode: ReadMode,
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

    /// Whether the value may be a generated number. A key that the user typed may hold real data.
    fn counts_up(&self, caps: Capabilities) -> bool {
        !caps.is_live() || self.key.is_none()
    }

    /// The user's value, or else the next number, if that is safe to write.
    #[must_use]
    pub fn value(&self, view: &ClusterView, caps: Capabilities) -> String {
        match &self.value {
            Some(value) => value.clone(),
            None if self.counts_up(caps) => self.next_number(view, caps).to_string(),
            None => String::new(),
        }
    }

    /// In a simulation, any client's write counts. On a real cluster, only the user's do.
    fn next_number(&self, view: &ClusterView, caps: Capabilities) -> u64 {
        let key = self.key(caps);
        let nodes = view.nodes.iter().filter_map(|card| card.view.as_ref());
        let written = nodes
            .flat_map(|node| &node.store.items)
            .filter(|item| item.key == key && !caps.is_live())
            .filter_map(|item| item.value.parse().ok());
        written.fold(self.last_number, u64::max).saturating_add(1)
    }

    /// Writes through `node`. A numeric value may then count up.
    pub fn write(&mut self, view: &ClusterView, caps: Capabilities, node: u64) -> Action {
        let key = self.key(caps);
        let value = self.value(view, caps);
        if caps.is_live() && value.is_empty() {
            return Action::Toast(t!("own.needs_value").to_string());
        }
        let action = send(view, node, Op::Put { key, value });
        // `send` returns a toast instead of `Intervene` if it rejects the request. A real cluster may
        // still need a confirmation.
        if let Action::Intervene(request) = &action
            && !caps.is_live()
        {
            self.on_sent(request, caps);
        }
        action
    }

    /// Counts up, if a number was written.
    pub fn on_sent(&mut self, request: &SimAction, caps: Capabilities) {
        if let SimAction::Request {
            op: Op::Put { value, .. },
            ..
        } = request
            && let Ok(number) = value.parse()
            && self.counts_up(caps)
        {
            self.value = None;
            self.last_number = number;
        }
    }

    /// Reads through `node`.
    #[must_use]
    pub fn read(&self, view: &ClusterView, caps: Capabilities, node: u64) -> Action {
        let key = self.key(caps);
        let mode = self.read_mode;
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

    /// Selects Write on a real cluster that others write to, and returns what is to be confirmed.
    fn propose(draft: &mut Draft) -> Option<SimAction> {
        let mut node = crate::model::entry::tests::node(1, 0, &[]);
        node.view.as_mut().unwrap().store.revision = 4_088;
        let client = raftwerk_wire::view::ClientView {
            id: 1,
            leader: None,
            current: None,
            done: Vec::new(),
        };
        let view = ClusterView {
            nodes: vec![node],
            clients: vec![client],
            ..ClusterView::default()
        };
        match draft.write(&view, Capabilities::LIVE, ANY_NODE) {
            Action::Intervene(request) => Some(request),
            _ => None,
        }
    }

    fn write(draft: &mut Draft) -> Option<String> {
        let request = propose(draft)?;
        draft.on_sent(&request, Capabilities::LIVE);
        match request {
            SimAction::Request { op, .. } => Some(op.to_string()),
            _ => None,
        }
    }

    #[test]
    fn an_unconfirmed_write_does_not_count() {
        let mut draft = Draft::default();
        assert!(propose(&mut draft).is_some());
        assert_eq!(write(&mut draft).unwrap(), "put demo/x=1");
    }

    #[test]
    fn a_typed_key_of_a_real_cluster_gets_only_a_typed_value() {
        let mut draft = Draft::default();
        assert_eq!(write(&mut draft).unwrap(), "put demo/x=1");
        assert_eq!(write(&mut draft).unwrap(), "put demo/x=2");
        draft.key = Some("port".to_string());
        assert_eq!(write(&mut draft), None);
        draft.value = Some("80".to_string());
        for _ in 0..2 {
            assert_eq!(write(&mut draft).unwrap(), "put port=80");
        }
    }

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
