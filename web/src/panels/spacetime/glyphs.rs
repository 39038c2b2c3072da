//! The small shapes that mark messages in the space-time diagram, where labels would not fit.

use raftwerk_wire::view::MessageView;

/// The SVG path for a message type, and the letter that distinguishes it.
#[must_use]
pub fn outline(content: &MessageView) -> (&'static str, &'static str) {
    match content.kind.as_str() {
        "Vote" | "VoteReply" => (TRIANGLE, "V"),
        "PreVote" | "PreVoteReply" => (TRIANGLE, "P"),
        "Append" if content.entries > 0 => (SQUARE, ""),
        "Append" => (DOT, ""),
        "AppendReply" => (SMALL_SQUARE, ""),
        // `ReadMark` asks a peer for its last log index, for a quorum read.
        "ReadIndex" | "ReadIndexReply" | "ReadMark" | "ReadMarkReply" => (DISC, "R"),
        "SnapshotOffer" | "SnapshotReply" | "SnapshotChunk" | "SnapshotChunkReply" => (BAR, ""),
        "TimeoutNow" => (STAR, ""),
        "Answer" => (PILL, ""),
        "Put" => (LONG_PILL, "put"),
        "Get" => (LONG_PILL, "get"),
        "Delete" => (LONG_PILL, "del"),
        "CompareAndSet" => (LONG_PILL, "cas"),
        "OpenSession" | "Request" => (LONG_PILL, ""),
        _ => (DISC, "?"),
    }
}

const TRIANGLE: &str = "M0-8.6 8.2 5.8-8.2 5.8Z";
const SQUARE: &str = "M-7-7H7V7H-7Z";
const SMALL_SQUARE: &str = "M-5.5-5.5H5.5V5.5H-5.5Z";
const DOT: &str = "M-4.5 0a4.5 4.5 0 1 0 9 0a4.5 4.5 0 1 0-9 0Z";
const DISC: &str = "M-7 0a7 7 0 1 0 14 0a7 7 0 1 0-14 0Z";
const BAR: &str = "M-12-5H12V5H-12Z";
const STAR: &str = "M0-9 2.4-3 8.8-2.8 3.8 1.2 5.5 7.4 0 3.8-5.5 7.4-3.8 1.2-8.8-2.8-2.4-3Z";
const PILL: &str = "M-6-6H6a6 6 0 0 1 0 12H-6a6 6 0 0 1 0-12Z";
const LONG_PILL: &str = "M-9-7H9a7 7 0 0 1 0 14H-9a7 7 0 0 1 0-14Z";

/// The SVG path inside a reply: a check mark, a dash, or a tilde if the outcome is unknown.
#[must_use]
pub fn mark(content: &MessageView) -> &'static str {
    match content.accepted {
        Some(true) => "M-2.8.6-.7 2.8 3-2.2",
        Some(false) => "M-3 .8H3",
        None => "M-3.6 .6A1.8 1.8 0 0 1 0 0 1.8 1.8 0 0 0 3.6-.6",
    }
}
