//! An operator's hosts, addressed by URL. Most seeds start them as in the README.
//!
//! The world numbers its machines by node ID and holds one cluster, so it cannot run a copied
//! directory or a second cluster. A site therefore drives its own nodes. It stands in for the
//! server's sockets, files and timers, and runs the server's `Lifecycle` on them. Its requests are
//! delayed or lost. Handshakes and disk writes are instant, and logs are never compacted.
//!
//! | file         | content                                                   |
//! |--------------|-----------------------------------------------------------|
//! | `host`       | a command, a data directory and a process                 |
//! | `process`    | runs a process's lifecycle                                |
//! | `requests`   | the lifecycle's requests to other hosts                   |
//! | `names`      | host names, and the cache of their lookups                |
//! | `server`     | the event loop of a running node                          |
//! | `links`      | connections and handshakes                                |
//! | `proofs`     | node keys, authentication and impostors                   |
//! | `operations` | what the operator does                                    |
//! | `neighbors`  | legitimate second clusters, restores and recoveries       |
//! | `rollback`   | old disk images                                           |
//! | `turnover`   | enough members come and go to fill the nodes' tables      |
//! | `tls`        | a migration to TLS                                        |
//! | `modes`      | `--expect` and `--initial-cluster`                        |
//! | `properties` | what must hold meanwhile                                  |

mod host;
mod links;
mod modes;
mod names;
mod neighbors;
mod operations;
mod process;
mod proofs;
mod properties;
mod requests;
mod rollback;
mod server;
mod tls;
mod turnover;

use crate::runner::{CheckError, Context, Counters, Plugin, Source, Streams};
use host::Host;
use modes::Mode;
use names::Naming;
use raftwerk_core::{ClusterId, Span, Term, Time};
use raftwerk_sim::Stream;
use raftwerk_wire::ids::NodeId;
use server::Server;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

/// Each process runs once per step, so this is also the longest message delay.
const STEP: Span = Span::millis(50);

/// The ports from here on are for copies and for hosts that move.
const FIRST_SPARE_PORT: usize = 10;

/// The number of hosts for a legitimate second cluster.
const NEIGHBORS: usize = 3;

/// Runs one sequence of operations on a site. A failure lists the sequence.
pub struct SiteOperator {
    rng: Option<Stream>,
}

impl SiteOperator {
    pub fn new(streams: &mut Streams) -> SiteOperator {
        SiteOperator {
            rng: Some(streams.claim(Source::Site)),
        }
    }
}

impl Plugin for SiteOperator {
    fn tick(&mut self, cx: &mut Context) -> Result<(), CheckError> {
        let Some(rng) = self.rng.take() else {
            return Ok(());
        };
        let mut site = Site::new(rng);
        site.cell = Some(Rc::new(RefCell::new(Site::new(rng))));
        let result = site.operate();
        for (name, count) in site.counters.iter() {
            cx.count(name, count);
        }
        result.map_err(|err| format!("{err}\n{}", site.report()).into())
    }
}

struct Site {
    now: Time,
    /// Holds the site while a lifecycle runs, and otherwise a placeholder: see `process`.
    cell: Option<Rc<RefCell<Site>>>,
    mode: Mode,
    naming: Naming,
    security: proofs::Security,
    /// The current IP address of each name that has changed it.
    ips: BTreeMap<String, u64>,
    /// Whether requests get lost.
    is_lossy: bool,
    /// Whether the operator takes disk images.
    keeps_images: bool,
    /// The cluster's hosts, followed by the neighbors, and those of copies and trial clusters.
    hosts: Vec<Host>,
    /// The number of the cluster's hosts.
    size: usize,
    /// Whether the nodes have `--keep-size`.
    keeps_size: bool,
    /// The first cluster that was created.
    cluster: Option<ClusterId>,
    /// When it last had no leader, or a node of another cluster was paused.
    undetectable_at: Time,
    /// The key of each acknowledged write, by revision.
    writes: BTreeMap<u64, u64>,
    /// The highest term that has acknowledged a write, or whose leader was checked for the writes.
    checked_term: Term,
    /// The addresses that a member has moved away from, until a quorum has seen another there.
    released: BTreeSet<String>,
    /// Each host that has moved, paired with each that was absent then and has not connected to it since.
    unseen_since_move: BTreeSet<(usize, usize)>,
    /// When each other cluster last ran at an address whose guards were all stopped.
    unguarded_at: BTreeMap<ClusterId, Time>,
    /// The other clusters that were created at a released address, or have moved. They may serve.
    deliberate: BTreeSet<ClusterId>,
    /// Nodes of the first cluster may stop, after a recovery, a tried backup or a wipe under `--id`.
    has_superseded: bool,
    /// The IDs that were already removed when their originals yielded to a copy.
    removed_ids: BTreeSet<NodeId>,
    /// The committed members of the last leader.
    last_members: BTreeSet<NodeId>,
    /// The first disk of each node of the first cluster.
    first_disks: BTreeMap<NodeId, u64>,
    next_port: usize,
    /// All hosts have just moved to addresses that no node knows.
    has_moved: bool,
    history: Vec<String>,
    counters: Counters,
    rng: Stream,
}

fn unix_seconds(now: Time) -> u64 {
    now.0 / 1_000_000
}

impl Site {
    fn new(mut rng: Stream) -> Site {
        let (mode, size) = match rng.below(12) {
            0 => (Mode::Expect, 5),
            1 => (Mode::InitialCluster, 4),
            _ => (
                Mode::Bootstrap,
                [1, 3, 3, 4, 5, 5, 5, 5][rng.below(8) as usize],
            ),
        };
        let naming = match rng.below(4) {
            0 => Naming::Names,
            _ => Naming::Addresses,
        };
        let host = |port| Host::new(naming.url(port), mode.command(port, size, naming));
        let mut hosts = Vec::from_iter((0..size).map(host));
        hosts.resize_with(size + NEIGHBORS, Host::default);
        Site {
            now: Time(0),
            cell: None,
            mode,
            naming,
            security: proofs::Security::new(&mut rng),
            ips: BTreeMap::new(),
            is_lossy: rng.below(2) == 0,
            keeps_images: mode == Mode::Bootstrap && size > 1 && rng.below(3) == 0,
            hosts,
            size,
            keeps_size: rng.below(8) == 0,
            cluster: None,
            undetectable_at: Time(0),
            writes: BTreeMap::new(),
            checked_term: Term(0),
            released: BTreeSet::new(),
            unseen_since_move: BTreeSet::new(),
            unguarded_at: BTreeMap::new(),
            deliberate: BTreeSet::new(),
            has_superseded: false,
            first_disks: BTreeMap::new(),
            next_port: FIRST_SPARE_PORT,
            has_moved: false,
            removed_ids: BTreeSet::new(),
            last_members: BTreeSet::new(),
            history: Vec::new(),
            counters: Counters::default(),
            rng,
        }
    }

    fn run_for(&mut self, span: Span) -> Result<(), CheckError> {
        for _ in 0..span.0 / STEP.0 {
            self.now = self.now + STEP;
            let is_hidden = |host: &Host| host.paused_at.is_some() && host.cluster != self.cluster;
            if self.leader().is_none() || self.hosts.iter().any(is_hidden) {
                self.undetectable_at = self.now;
            }
            self.note_unguarded_clusters();
            for index in 0..self.hosts.len() {
                self.run_host(index)?;
            }
            self.reclaim_addresses();
            if self.keeps_images {
                self.take_images();
            }
        }
        Ok(())
    }

    /// Returns whether `condition` came to hold within `limit`.
    fn run_until(
        &mut self,
        limit: Span,
        condition: impl Fn(&Site) -> bool,
    ) -> Result<bool, CheckError> {
        let deadline = self.now + limit;
        while !condition(self) && self.now < deadline {
            self.run_for(STEP)?;
        }
        Ok(condition(self))
    }

    fn neighbors(&self) -> Range<usize> {
        self.size..self.size + NEIGHBORS
    }

    /// The hosts of copies and trial clusters.
    fn extras(&self) -> Range<usize> {
        self.neighbors().end..self.hosts.len()
    }

    /// The node on a host, unless it is paused.
    fn server(&self, index: usize) -> Option<&Server> {
        let host = &self.hosts[index];
        host.server().filter(|_| host.is_responsive())
    }

    /// The newest leader of the first cluster. Copies may have their own, which does not count.
    fn leader(&self) -> Option<&Server> {
        let originals = (0..self.hosts.len()).filter(|index| !self.hosts[*index].is_copy);
        originals
            .filter_map(|index| self.server(index))
            .filter(|server| Some(server.hello.cluster) == self.cluster && server.leads())
            .max_by_key(|server| server.view().term())
    }

    fn log(&mut self, event: &str) {
        self.history
            .push(format!("{:>7} ms  {event}\n", self.now.0 / 1_000));
    }

    /// What has happened, and the state of each host.
    fn report(&mut self) -> String {
        for index in 0..self.hosts.len() {
            if self.hosts[index].url.is_empty() {
                continue;
            }
            self.log(&format!("host {index} ends {}", self.hosts[index]));
        }
        self.history.concat()
    }
}
