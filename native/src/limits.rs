//! Every bound of the server that is not part of the core's configuration, with its unit.

use std::time::Duration;

/// Peer messages that wait for the loop; further ones are dropped, as a network would.
pub const INBOX_MESSAGES: usize = 4_096;

/// Bytes of entries in those messages.
pub const INBOX_MESSAGE_BYTES: u64 = 32 << 20;

/// Client requests that wait for the loop; further ones are refused.
pub const INBOX_REQUESTS: usize = 4_096;

/// Bytes of commands in those requests.
pub const INBOX_REQUEST_BYTES: u64 = 32 << 20;

/// Questions of probes and pages (state, health) that wait for the loop; further ones get the same
/// error as from a node that does not respond.
pub const INBOX_QUESTIONS: usize = 1_024;

/// Client requests taken in one turn of the loop, so that peers never wait long (trap C9).
pub const REQUESTS_PER_TURN: usize = 512;

/// Messages that wait for the connection to one peer; older ones are dropped first.
pub const PEER_QUEUE_MESSAGES: usize = 960;

/// Bytes of entries in those messages; a single message is always taken.
pub const PEER_QUEUE_BYTES: u64 = 8 << 20;

/// Messages written to a peer's socket before it is flushed.
pub const PEER_WRITE_BATCH: usize = 64;

/// Connections from peers at the same time, all together.
pub const PEER_CONNECTIONS: usize = 64;

/// A peer's socket must be open and greeted within this time.
pub const PEER_CONNECT: Duration = Duration::from_millis(1_000);

/// Pause before the next try when a peer refused this node for a reason that lasts.
pub const PEER_REFUSED_PAUSE: Duration = Duration::from_millis(1_000);

/// Bytes that are read from a peer at a time. The library fills them with zeros before each read.
pub const PEER_READ_BYTES: usize = 16 << 10;

/// Routine events and messages that a watched node reports in half a second. Under load there are
/// fifty times as many, which nobody can follow, and which would slow the node down.
pub const OBSERVE_ROUTINE: u64 = 1_000;

/// And while it has more than that.
pub const OBSERVE_SAMPLE: u64 = 100;

/// Items of the observe stream that are kept for subscribers that reconnect.
pub const OBSERVE_KEPT: usize = 16_384;

/// Subscribers of the observe stream.
pub const OBSERVE_SUBSCRIBERS: usize = 32;

/// Items handed to one subscriber at a time.
pub const OBSERVE_BATCH: usize = 256;

/// A subscriber that does not take a batch within this time is dropped.
pub const OBSERVE_WRITE: Duration = Duration::from_secs(5);

/// Events are still recorded for this long after the last subscriber left, so that it can reconnect
/// without a gap.
pub const OBSERVE_LINGER: Duration = Duration::from_secs(10);

/// Time between two views of the observe stream: 20 a second.
pub const OBSERVE_VIEW_PAUSE: Duration = Duration::from_millis(50);

/// Time between two batches for a subscriber that asks for them (microseconds).
pub const OBSERVE_BATCH_PAUSE: u64 = 200_000;

/// Batches hold one routine item of each sort in this time (microseconds).
pub const OBSERVE_PULSE: u64 = 1_000_000;

/// And this many of each sort of event that is neither routine nor a landmark, such as a vote.
pub const OBSERVE_DETAILS: usize = 8;

/// While this many items wait for a batch, no routine is added; at four times as many, only
/// landmarks and states are.
pub const OBSERVE_WAITING: usize = 512;

/// A subscriber for which more bytes wait is dropped.
pub const OBSERVE_BATCH_BYTES: usize = 4 << 20;

/// A node keeps what happened for this long (microseconds), for pages that are opened later.
pub const PAST_TIME: u64 = 600_000_000;

/// Bytes of that in memory, about.
pub const PAST_BYTES: usize = 4 << 20;

/// Answers with the past of all nodes that a node collects at the same time.
pub const PASTS: usize = 4;

/// Another node sends its past within this time, or it is left out.
pub const PAST_WAIT: Duration = Duration::from_secs(2);

/// Longest frame accepted from a subscriber; subscribers have nothing to send.
pub const OBSERVE_INCOMING_BYTES: usize = 4_096;

/// Time limit for a fault that is forwarded to another node.
pub const CHAOS_PASSED_ON: Duration = Duration::from_secs(2);

/// Longest item taken from another node's stream.
pub const OBSERVE_ITEM_BYTES: usize = 4 << 20;

/// A client request is answered within this time.
pub const REQUEST: Duration = Duration::from_secs(5);

/// Time limit for a request that needs the leader, with all its attempts: a little less, so that
/// this node still answers in time.
pub const FORWARD: Duration = Duration::from_millis(4_500);

/// Pause before a request that a leader refused is sent to the same leader again.
pub const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A request that needs a leader waits this long if none is known when it arrives: one may be about
/// to be elected, or to be heard again.
pub const LEADERLESS: Duration = Duration::from_secs(1);

/// How long to wait for the answer of a leader that was replaced.
pub const GRACE: Duration = Duration::from_millis(100);

/// A leader that is stopped waits this long for another node to take over.
pub const TAKE_OVER: Duration = Duration::from_secs(2);

/// A node that is stopped waits this long for its loop and its disk.
pub const STOP: Duration = Duration::from_secs(2);

/// And this long for its last log lines to be written.
pub const LAST_LINES: Duration = Duration::from_millis(500);

/// Another node sends its figures within this time, or it is left out.
pub const FIGURES_WAIT: Duration = Duration::from_secs(1);

/// Answers with the figures of all nodes that a node collects at the same time.
pub const FIGURES_ANSWERS: usize = 16;

/// Answers with its own figures that a node makes for other nodes at the same time.
pub const FIGURES_PARTS: usize = 64;

/// Longest answer with the figures of one node.
pub const FIGURES_BYTES: usize = 16 << 20;

/// `/healthz` waits this long for the loop.
pub const HEALTH: Duration = Duration::from_secs(1);

/// `/readyz` waits this long for its read: less than the second after which many probes give up.
pub const READY: Duration = Duration::from_millis(800);

/// Client requests in progress at the same time.
pub const HTTP_REQUESTS: usize = 1_024;

/// Calls of the etcd API in progress at the same time, streams included.
pub const ETCD_CALLS: usize = 65_536;

/// Longest request of the etcd API, as in etcd.
pub const ETCD_REQUEST_BYTES: usize = 3 << 19;

/// Longest body of a request to its JSON gateway.
pub const GATEWAY_BODY_BYTES: usize = 4 << 20;

/// No further attempt of a call that needs a leader begins after this time.
pub const ETCD_PATIENCE: Duration = Duration::from_millis(6_500);

/// A stream that asks for a leader ends after this time without one.
pub const ETCD_LEADERLESS: Duration = Duration::from_secs(3);

/// A response of a watch takes no further revision when its events have this many bytes.
pub const ETCD_WATCH_BYTES: usize = 512 << 10;

/// A watch that asks for it reports its progress after at most this time without an event.
pub const ETCD_WATCH_PROGRESS: Duration = Duration::from_secs(10);

/// Client requests in progress at the same time at the supervisor of `raftwerk play`.
pub const PLAY_REQUESTS: usize = 256;

/// Longest JSON body of a request.
pub const JSON_BODY_BYTES: usize = 64 << 10;

/// Longest transaction in JSON: the longest value fits in base64.
pub const TXN_BYTES: usize = 3 << 20;

/// Keys in one page of a list, unless asked for fewer.
pub const LIST_DEFAULT: usize = 100;

/// Most keys in one page of a list.
pub const LIST_MAX: usize = 1_000;

/// Bytes of keys and values in one page of a list; a page ends early rather than grow larger.
pub const LIST_BYTES: usize = 4 << 20;

/// Bytes of events that a watch takes from the store at a time, and one event more.
pub const WATCH_UPDATE_BYTES: usize = 8 << 10;

/// A watch without events reports its progress this often, which also finds clients that are gone.
pub const WATCH_PROGRESS: Duration = Duration::from_secs(3);

/// The command line leaves a node whose watch is silent for this long.
pub const WATCH_SILENCE: Duration = Duration::from_secs(7);

/// Lines that wait for standard error; further ones are counted and dropped.
pub const LOG_LINES: usize = 1_024;

/// Longest message of a log line; the rest is cut off.
pub const LOG_LINE_CHARS: usize = 4_096;

/// A new node that joins waits this long for an answer of the cluster.
pub const JOIN: Duration = Duration::from_secs(60);

/// Pause before a node that joins asks again.
pub const JOIN_PAUSE: Duration = Duration::from_millis(500);

/// Bytes of a snapshot sent at a time.
pub const SNAPSHOT_CHUNK_BYTES: usize = 128 << 10;

/// Most such chunks on their way to a peer; fewer than a receiver lets wait.
pub const SNAPSHOT_CHUNKS_SENT: usize = 6;

/// A chunk that is not answered is sent again after this time.
pub const SNAPSHOT_RESEND: Duration = Duration::from_millis(500);

/// A transfer is given up when the peer got nothing new for this long.
pub const SNAPSHOT_PATIENCE: Duration = Duration::from_secs(15);

/// A transfer is given up when the peer has discarded its data this many times.
pub const SNAPSHOT_RESTARTS: u32 = 3;

/// Frames that wait behind the messages to a peer: chunks, and answers to chunks.
pub const PEER_BULK_FRAMES: usize = 8;

/// How often a node reports the ranges that it leads, and looks whether placement has work to do.
pub const RANGE_REPORTS: Duration = Duration::from_millis(100);

/// A node with `--leave` waits this long for one move; then it stops as a member.
pub const LEAVE: Duration = Duration::from_secs(80);

/// And this long for a leader, or for enough other nodes that answer.
pub const LEAVE_BLOCKED: Duration = Duration::from_secs(20);

/// The largest id of a node: numbers in JSON are exact up to here.
pub const MAX_NODE_ID: u64 = (1 << 53) - 1;
