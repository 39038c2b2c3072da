//! The view model: everything that the web UI can show about a simulated or live cluster.
//!
//! The simulator fills a [`ClusterView`] from its own state, and the live UI fills it from the
//! nodes' reports. The UI derives no protocol state itself. Times are in microseconds, on the clock
//! that each field names.

mod client;
mod cluster;
mod command_kind;
mod message;
mod node;
mod preview;
mod redaction;
mod settings;
mod state;

pub use client::{ClientView, OperationView};
pub use cluster::{
    CheckView, ClusterView, EventView, LostEntry, NodeCard, NodeCondition, PartitionView,
    StalledLink, ViolationView,
};
pub use command_kind::CommandKind;
pub use message::{
    AppendRejection, InFlightClientMessage, InFlightMessage, MessageView, NodeField,
};
pub use node::{
    AutopilotView, ChangeView, DiskView, NodeView, PeerView, ReadView, SnapshotView, TimerView,
    TransferView, VoteView, describe_held,
};
pub use preview::EntryPreview;
pub use redaction::{HIDDEN, RedactedSummary};
pub use settings::{LinkQuality, RunSettings, Timeouts, ms};
pub use state::{
    CommandView, EntryView, ItemView, LogView, SHOWN_CHARS, SHOWN_ENTRIES, SHOWN_KEYS, StoreView,
    describe_members, show_bytes,
};
