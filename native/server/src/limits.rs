//! The bounds of the event loop, of starting and stopping, and of the log lines, with their units.

use std::time::Duration;

/// Routine events and messages that a watched node reports in half a second. Under load there are
/// fifty times as many, which nobody can follow, and which would slow the node down.
pub const OBSERVE_ROUTINE: u64 = 1_000;

/// And while it has more than that.
pub const OBSERVE_SAMPLE: u64 = 100;

/// Time between two views of the observe stream: 20 a second.
pub const OBSERVE_VIEW_PAUSE: Duration = Duration::from_millis(50);

/// The keys or past changes that the commands of one turn may touch. This many take some tens of
/// milliseconds if they are scattered among millions.
pub const KEYS_ON_THE_LOOP: u64 = 4_096;

/// A leader that is stopped waits this long for another node to take over.
pub const TAKE_OVER: Duration = Duration::from_secs(2);

/// A node that is stopped waits this long for its loop and its disk.
pub const STOP: Duration = Duration::from_secs(2);

/// And this long for its last log lines to be written.
pub const LAST_LINES: Duration = Duration::from_millis(500);

/// Lines that wait for standard error; further ones are counted and dropped.
pub const LOG_LINES: usize = 1_024;

/// Longest message of a log line; the rest is cut off.
pub const LOG_LINE_CHARS: usize = 4_096;

/// A new node that joins waits this long for an answer of the cluster.
pub const JOIN: Duration = Duration::from_secs(60);

/// Pause before a node that joins asks again.
pub const JOIN_PAUSE: Duration = Duration::from_millis(500);

/// How often a node reports the ranges that it leads, and looks whether placement has work to do.
pub const RANGE_REPORTS: Duration = Duration::from_millis(100);

/// A node with `--leave` waits this long for one move; then it stops as a member.
pub const LEAVE: Duration = Duration::from_secs(80);

/// And this long for a leader, or for enough other nodes that answer.
pub const LEAVE_BLOCKED: Duration = Duration::from_secs(20);

/// A confirmation of the map of ranges counts for this long.
pub const CONFIRMED: Duration = Duration::from_secs(10);

/// Or for so many election timeouts, if that is longer: a change of the leader of `main` must not stop the
/// ranges.
pub const CONFIRMED_ELECTIONS: u64 = 10;
