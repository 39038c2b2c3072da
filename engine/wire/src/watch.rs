//! `GET /v1/watch`: the data of its server-sent events, in JSON.

use crate::client::Item;
use serde::{Deserialize, Serialize};

/// The content type of a watch.
pub const EVENT_STREAM: &str = "text/event-stream";
/// The header that resumes a watch after a revision.
pub const HEADER_LAST_EVENT: &str = "last-event-id";

/// A watch event. All changes up to and including this revision have been delivered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WatchUpdate {
    /// The revision, which is also the id of the event.
    pub revision: u64,
    /// Changes to the watched keys, in order. Empty in a `progress` event.
    pub changes: Vec<WatchChange>,
    /// In a multi-range watch, the range that this revision belongs to. Absent from the final event
    /// when `follow=false`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<String>,
    /// In a multi-range watch, the position in each range, such as `main:7,users:3`. Also used as
    /// the event ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub covered: Option<String>,
}

/// A change to one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "did", rename_all = "snake_case")]
pub enum WatchChange {
    /// The key was written.
    Put {
        /// The new key-value pair.
        #[serde(flatten)]
        item: Item,
        /// With `?prev`, the previous key-value pair, unless the key is new or that version was
        /// compacted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        previous: Option<Item>,
    },
    /// The key was deleted, or its lease expired or was revoked.
    Delete {
        /// The key as text.
        key: String,
        /// Key in base64, if it is not valid text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key_base64: Option<String>,
        /// With `?prev`, the previous key-value pair, unless that version was compacted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        previous: Option<Item>,
    },
}
