//! Raises the file descriptor limit, and divides it among kinds of connections.
//!
//! Processes often start with a soft limit of 1,024 (256 on macOS), which they may raise to a much
//! higher hard limit. Descriptors that are not assigned here remain for the WAL, snapshots and peer
//! connections.

use crate::limits::{CONNECTIONS, CONNECTIONS_RESERVED, OBSERVE_RELAYS};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Below this limit, a node can serve only a few clients.
const RECOMMENDED_FILES: usize = 128;

/// Below this limit, a node cannot run. The WAL, snapshots and peer connections need about 30.
const MIN_FILES: usize = 64;

/// The limit to request if there is no hard limit, as on macOS. That system also enforces
/// `kern.maxfilesperproc`, which is at least this by default. Older versions reject a higher soft
/// limit, and newer ones accept it without honoring it.
const WITHOUT_HARD_LIMIT: u64 = 10_240;

/// The file descriptor limit is too low for a node.
#[derive(Debug, thiserror::Error)]
#[error(
    "the open file limit of {0} is too low for a node; raise it (ulimit -n, LimitNOFILE) to \
     {RECOMMENDED_FILES} or more"
)]
pub struct FileLimitError(usize);

/// The maximum number of sockets for each purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SocketLimits {
    /// Client connections.
    pub clients: usize,
    /// Additional connections for the cluster and its operators.
    pub reserved: usize,
    /// Other nodes' observe streams that are relayed to the web UI.
    pub relays: usize,
    /// Additional connections that carry watches, which stay open for long.
    pub watch_connections: usize,
}

impl SocketLimits {
    /// Divides a limit of this many descriptors.
    #[must_use]
    pub fn for_file_limit(files: usize) -> SocketLimits {
        let others = SocketLimits {
            clients: (files / 2).clamp(1, CONNECTIONS),
            reserved: (files / 8).clamp(1, CONNECTIONS_RESERVED),
            relays: (files / 16).clamp(1, OBSERVE_RELAYS),
            watch_connections: 0,
        };
        let taken = others.clients + others.reserved + others.relays;
        // Watches get the rest of three quarters of the limit. The last quarter remains for the
        // node itself.
        let watch_connections = (files / 4 * 3).saturating_sub(taken);
        SocketLimits {
            watch_connections,
            ..others
        }
    }

    /// The maximum number of connections with watches. They may also use half of the client
    /// connections.
    #[must_use]
    pub fn watches(self) -> usize {
        self.watch_connections + self.clients / 2
    }

    /// Divides this process's current limit.
    #[must_use]
    pub fn current() -> SocketLimits {
        SocketLimits::for_file_limit(soft_limit())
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
    let files = soft_limit();
    (files < RECOMMENDED_FILES).then(|| {
        format!(
            "the open file limit of {files} allows only {} client connections; raise it (ulimit \
             -n, LimitNOFILE) to {RECOMMENDED_FILES} or more",
            SocketLimits::for_file_limit(files).clients
        )
    })
}

/// The soft limits to try, the highest first: a system may refuse one that is below the hard limit.
fn higher_limits(limit: Rlimit) -> impl Iterator<Item = u64> {
    let highest = limit.maximum.unwrap_or(WITHOUT_HARD_LIMIT);
    std::iter::successors(Some(highest), |files| Some(files / 2))
        .take_while(move |files| limit.current.is_some_and(|current| *files > current))
}

/// Checks that the file descriptor limit is high enough for a node.
pub fn check() -> Result<(), FileLimitError> {
    let files = soft_limit();
    if files < MIN_FILES {
        Err(FileLimitError(files))
    } else {
        Ok(())
    }
}

/// How many files this process may have open.
fn soft_limit() -> usize {
    let soft = getrlimit(Resource::Nofile).current;
    soft.map_or(usize::MAX, |soft| {
        usize::try_from(soft).unwrap_or(usize::MAX)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_raised_but_never_lowered() {
        // The limits that are tried, given the soft and the hard limit. `None` is unlimited.
        let tried =
            |current, maximum| higher_limits(Rlimit { current, maximum }).collect::<Vec<_>>();
        let on_a_mac = tried(Some(256), None);
        assert_eq!(on_a_mac, [10_240, 5_120, 2_560, 1_280, 640, 320]);
        assert_eq!(tried(Some(1_024), Some(4_096)), [4_096, 2_048]);
        assert!(tried(Some(65_536), None).is_empty());
        assert!(tried(None, None).is_empty());
    }

    #[test]
    fn quarter_of_descriptors_remains_for_node() {
        for files in [64, 128, 200, 1_024, 4_096, 1 << 20] {
            let SocketLimits {
                clients,
                reserved,
                relays,
                watch_connections,
            } = SocketLimits::for_file_limit(files);
            // A relay's second socket, to the browser, is already counted in `clients`. The margin
            // of 3 is for the three limits that are never below 1.
            assert!(clients + reserved + relays + watch_connections <= files / 4 * 3 + 3);
        }
        assert_eq!(SocketLimits::for_file_limit(1_024).clients, 512);
        // With 1,024 files, watches get 64 connections of their own and half of the 512 above.
        let watches =
            [1_024, 16_384, 1 << 20].map(|files| SocketLimits::for_file_limit(files).watches());
        assert_eq!(watches, [320, 10_944, 785_088]);
        assert_eq!(
            SocketLimits::for_file_limit(usize::MAX).clients,
            CONNECTIONS
        );
    }
}
