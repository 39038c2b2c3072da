//! How many files and sockets this process may open, and how they are divided.
//!
//! Systems often start a program with a soft limit of 1,024 (macOS: 256) and a much higher hard limit;
//! a program may raise the first up to the second. What the shares below leave over is for the log,
//! snapshots and the connections to the other nodes.

use crate::limits::{CONNECTIONS, CONNECTIONS_RESERVED, OBSERVE_RELAYS, WATCHES};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// With fewer open files than this, a node can serve only a few clients.
const FEW: usize = 128;

/// With fewer a node cannot work: log, snapshots and connections to the other nodes take about 30.
const LEAST: usize = 64;

/// What is asked for if there is no hard limit, as on macOS. That system has another limit
/// (`kern.maxfilesperproc`), by default at least this one. Its older versions refuse a soft limit
/// beyond it; the newer ones accept it, but open no more files.
const WITHOUT_HARD_LIMIT: u64 = 10_240;

/// Sockets for each purpose, at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shares {
    /// Connections of clients.
    pub clients: usize,
    /// Further connections, for the cluster and its operators.
    pub reserved: usize,
    /// Streams of other nodes that are relayed to pages.
    pub relays: usize,
    /// Further connections, for watches.
    pub streams: usize,
}

impl Shares {
    /// The shares of this many open files.
    #[must_use]
    pub fn of(files: usize) -> Shares {
        let others = Shares {
            clients: (files / 2).clamp(1, CONNECTIONS),
            reserved: (files / 8).clamp(1, CONNECTIONS_RESERVED),
            relays: (files / 16).clamp(1, OBSERVE_RELAYS),
            streams: 0,
        };
        let taken = others.clients + others.reserved + others.relays;
        let streams = (files / 4 * 3).saturating_sub(taken).min(WATCHES);
        Shares { streams, ..others }
    }

    /// The most open watches. Where files are few, they may use half of the connections of clients.
    #[must_use]
    pub fn watches(self) -> usize {
        (self.streams + self.clients / 2).min(WATCHES)
    }

    /// The shares of this process.
    #[must_use]
    pub fn now() -> Shares {
        Shares::of(allowed())
    }
}

/// Raises the soft limit of open files as far as the system allows. Returns a warning if few remain.
pub fn raise() -> Option<String> {
    let limit = getrlimit(Resource::Nofile);
    for files in higher_limits(limit) {
        let current = Some(files);
        if setrlimit(Resource::Nofile, Rlimit { current, ..limit }).is_ok() {
            break;
        }
    }
    let files = allowed();
    (files < FEW).then(|| {
        format!(
            "the open file limit of {files} allows only {} client connections; raise it (ulimit \
             -n, LimitNOFILE) to {FEW} or more",
            Shares::of(files).clients
        )
    })
}

/// The soft limits to try, the highest first: a system may refuse one that is below the hard limit.
fn higher_limits(limit: Rlimit) -> impl Iterator<Item = u64> {
    let highest = limit.maximum.unwrap_or(WITHOUT_HARD_LIMIT);
    std::iter::successors(Some(highest), |files| Some(files / 2))
        .take_while(move |files| limit.current.is_some_and(|current| *files > current))
}

/// Whether this process may open enough files for a node.
///
/// # Errors
/// It may not, and what to do.
pub fn check() -> Result<(), String> {
    let files = allowed();
    if files < LEAST {
        Err(format!(
            "the open file limit of {files} is too low for a node; raise it (ulimit -n, \
             LimitNOFILE) to {FEW} or more"
        ))
    } else {
        Ok(())
    }
}

/// How many files this process may have open.
fn allowed() -> usize {
    let soft = getrlimit(Resource::Nofile).current;
    soft.map_or(usize::MAX, |soft| {
        usize::try_from(soft).unwrap_or(usize::MAX)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_raised_to_a_number_and_never_lowered() {
        let tried =
            |current, maximum| higher_limits(Rlimit { current, maximum }).collect::<Vec<_>>();
        let on_a_mac = tried(Some(256), None);
        assert_eq!(on_a_mac, [10_240, 5_120, 2_560, 1_280, 640, 320]);
        assert_eq!(tried(Some(1_024), Some(4_096)), [4_096, 2_048]);
        assert!(tried(Some(65_536), None).is_empty());
        assert!(tried(None, None).is_empty());
    }

    #[test]
    fn a_quarter_of_all_files_is_left_for_the_node_itself() {
        for files in [64, 128, 200, 1_024, 4_096, 1 << 20] {
            let Shares {
                clients,
                reserved,
                relays,
                streams,
            } = Shares::of(files);
            // A relay has a socket to the page, which is a client, and one to the other node.
            assert!(clients + reserved + relays + streams <= files / 4 * 3 + 3);
        }
        assert_eq!(Shares::of(1_024).clients, 512);
        let watches = [1_024, 16_384, usize::MAX].map(|files| Shares::of(files).watches());
        assert_eq!(watches, [320, 10_944, WATCHES]);
        assert_eq!(Shares::of(usize::MAX).clients, CONNECTIONS);
    }
}
