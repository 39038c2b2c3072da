//! `GET /v1/watch`: the data of its server-sent events, in JSON.

use crate::client::Item;
use serde::{Deserialize, Serialize};

/// The content type of a watch.
pub const EVENT_STREAM: &str = "text/event-stream";
/// The header that resumes a watch after a revision.
pub const HEADER_LAST_EVENT: &str = "last-event-id";

/// One revision of a watch. No change up to this revision follows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WatchUpdate {
    /// The revision, which is also the id of the event.
    pub revision: u64,
    /// What it did to the watched keys, in order; empty in a `progress` event.
    pub changes: Vec<WatchChange>,
    /// In a watch over ranges: the one whose revision this is. The last event of a watch with
    /// `follow=false` has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<String>,
    /// In a watch over ranges: how far each is covered, such as `main:7,users:3`. This is then the id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub covered: Option<String>,
}

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "did", rename_all = "snake_case")]
pub enum WatchChange {
    /// The key was written.
    Put {
        /// The key afterwards.
        #[serde(flatten)]
        item: Item,
        /// With `?prev`: the key before, unless it is new or that version is compacted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        previous: Option<Item>,
    },
    /// The key was deleted, or its lease ended.
    Delete {
        /// The key as text.
        key: String,
        /// The key in base64, if it is not the text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key_base64: Option<String>,
        /// With `?prev`: the key before, unless that version is compacted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        previous: Option<Item>,
    },
}
