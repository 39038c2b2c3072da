//! Opens a node's data directory and loads its initial state.
//!
//! The steps are: lock the directory, check the identity, convert older files, open the WAL, and
//! load `main` like any other group. A new directory gets its first log entry before its identity,
//! so an identity proves that a log existed.

mod bootstrap;
mod group;
mod messages;
mod partial_bootstrap;
mod progress;

pub use group::{Booted, GroupDisk, Writers};

use crate::options::{NodeOptions, ValidOptions};
use bootstrap::bootstrap_wal;
use messages::{REPAIRED, bootstrap_message, loss_error};
use raftwerk_channels::error::NodeError;
use raftwerk_core::Condition;
use raftwerk_disk::boot::OtherNodes;
use raftwerk_disk::data_dir::DataDir;
use raftwerk_disk::evidence::{Evidence, LOG_DELETED};
use raftwerk_disk::identity::{
    self, Identity, PORT_FILE, TLS_FLAGS_FILE, read_json, snapshot_dir_name,
};
use raftwerk_disk::older_versions;
use raftwerk_disk::recover::switch;
use raftwerk_disk::wal::{DirFiles, MAIN, Sizes, TornTail, Wal, WalError, free_reserve};
use raftwerk_node::admission::StartState;
use raftwerk_wire::frame::{PeerHello, initial_members_checksum};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::record::{FORMAT, FileIdentity};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;
use tracing::{info, warn};

/// The contents of a data directory.
pub struct Disk {
    /// The directory, locked.
    pub dir: DataDir,
    /// The node and the cluster it belongs to.
    pub identity: Identity,
    /// The write-ahead log, which all Raft groups of the node share.
    pub wal: Wal<DirFiles>,
    /// The stored state of the cluster-wide group `main`.
    pub main: GroupDisk,
    /// The URLs of the peers, from the options and from earlier runs.
    pub urls: BTreeMap<NodeId, PeerUrl>,
    /// The stored URL of each peer for which the options give a different one.
    pub moved: BTreeMap<NodeId, PeerUrl>,
    /// An earlier run learned that the node was removed from the cluster.
    pub removed: bool,
    /// Whether the node starts without Raft state. Such a node is either new or has lost its data,
    /// which only its peers can tell.
    pub start: StartState,
}

impl Disk {
    /// Opens the data directory.
    pub fn open(options: &NodeOptions, checked: &ValidOptions) -> Result<Disk, NodeError> {
        let dir = DataDir::lock(&options.data)?;
        // `raftwerk recover` replaces the files in this directory. If it was interrupted after
        // committing to the new files, finish switching to them.
        let finished = switch::finish(&options.data);
        finished.map_err(|error| data_error(&options.data, &error))?;
        let stored = dir.identity()?;
        let expected = bootstrap::identity(options, stored.as_ref())?;
        if let Some(stored) = &stored {
            dir.check(stored, &expected)?;
        }
        let (urls, moved) = merge_urls(&dir, checked)?;
        // Load the snapshot while the WAL is read. Until the WAL is accepted, a missing snapshot
        // directory is not created.
        let mut snapshot_dir = None;
        if stored.is_some() && options.data.join(snapshot_dir_name(MAIN)).is_dir() {
            let opened = GroupDisk::open_snapshots(options, MAIN)?;
            // After an error, `GroupDisk::load` tries again and reports it.
            let _ = opened.preload();
            snapshot_dir = Some(opened);
        }
        if stored.is_some() {
            info!("reading the WAL in {}", dir.log_path().display());
        }
        let OpenedLog {
            mut identity,
            mut wal,
            torn,
            was_corrupt,
        } = open_log(options, stored, expected, &dir)?;
        // If the log is corrupt, the repair must know whether another node could restore the lost
        // entries.
        let others = OtherNodes {
            me: options.id.main_replica(),
            recorded_membership: dir.members(),
            has_peer_addresses: urls.len() > 1,
        };
        let log = wal.group(MAIN).clone();
        let repair = |method| wal.repair(MAIN, method);
        let main = snapshot_dir
            .map_or_else(|| GroupDisk::open_snapshots(options, MAIN), Ok)
            .and_then(|dir| GroupDisk::load(options, MAIN, dir, log, torn, &others, repair));
        // Raise the directory's format version (layout) in `identity.json`. Without that, the first
        // Raftwerk release would report this log as corrupt, instead of as too new. Nothing else
        // depends on this write, so a failure, such as a full disk, must not prevent startup.
        if let Err(error) = dir.raise_layout(&mut identity, identity::FORMAT) {
            warn!("cannot record the log format in identity.json: {error}");
        }
        // A failed load is reported only now, so that the layout is recorded in that case too.
        let mut main = main?;
        if was_corrupt && main.loaded.durable.condition == Condition::Clean {
            warn!("log: {REPAIRED}");
            main.log_health = REPAIRED.to_string();
        }
        let mut start = StartState::of(options.id, &identity.initial_members, &main.loaded.durable);
        // `is_new` means that the node has never stored a term or a vote. If it was set up as an
        // initial member, its log already holds the initial membership, so it cannot join instead.
        if start.is_new
            && !options.join.is_empty()
            && identity.initial_members.contains(&options.id)
        {
            return Err(NodeError::Data(format!(
                "{} was initialized with --initial-cluster and contains no data: move it aside, then \
                 restart the node with --join",
                options.data.display()
            )));
        }
        // If a peer has reported that this node lost its data, the node only looks new, and must
        // not bootstrap a cluster.
        if start.is_new && dir.data_loss_reports()?.is_empty() {
            configure_bootstrap(options, &identity, &mut start)?;
        }
        record_hint(&dir, PORT_FILE, &options.listen.port());
        record_hint(&dir, TLS_FLAGS_FILE, &options.tls_flags());
        Ok(Disk {
            removed: dir.removed()?,
            start,
            dir,
            identity,
            wal,
            main,
            urls,
            moved,
        })
    }

    /// This node's handshake message. `boot` is a random ID for this run of the process.
    pub fn hello(&self, options: &NodeOptions, checked: &ValidOptions, boot: u64) -> PeerHello {
        PeerHello {
            cluster: options.cluster,
            node: options.id,
            boot,
            disk: self.identity.disk_id(),
            // The recipient is filled in for each connection.
            to: NodeId(0),
            initial_members_checksum: initial_members_checksum(
                self.identity.initial_members.iter().copied(),
            ),
            url: checked.urls[&options.id].to_string(),
        }
    }

    /// Logs a summary of the loaded state.
    pub fn log_summary(&self) {
        let durable = &self.main.loaded.durable;
        let term = durable.hard_state.term;
        let entries = durable.entries.len();
        let snapshot = match &durable.snapshot {
            Some(meta) => format!("a snapshot up to {}", meta.last),
            None => "no snapshot".to_string(),
        };
        info!(
            "raftwerk {}: {snapshot}, {entries} log entries, term {term}; log: {}",
            env!("CARGO_PKG_VERSION"),
            self.main.log_health
        );
        self.dir
            .permission_warning
            .iter()
            .for_each(|note| warn!("{note}"));
    }
}

/// Decides which peers a new initial member waits for before it takes part in Raft, and logs that.
/// By default it waits for all other initial members. `--bootstrap-members` narrows that to a
/// majority.
fn configure_bootstrap(
    options: &NodeOptions,
    identity: &Identity,
    start: &mut StartState,
) -> Result<(), NodeError> {
    let listed = &options.bootstrap_members;
    if !listed.is_empty() {
        let required = partial_bootstrap::required_peers(listed, identity)
            .map_err(|err| NodeError::Options(vec![err.to_string()]))?;
        if let Some(peers) = required {
            warn!(
                "bootstrapping a new cluster once the nodes in --bootstrap-members have connected"
            );
            start.required_peers = peers;
            return Ok(());
        }
        warn!("--bootstrap-members has no effect, because it does not list this data directory");
    }
    info!(
        "{}",
        bootstrap_message(&options.data, &start.required_peers)
    );
    // `--bootstrap-members` lists nodes by bootstrap ID: the node ID, and the random ID of its data
    // directory. The flag is useless with fewer than three members, where a majority is all of
    // them.
    if identity.initial_members.len() >= 3 {
        info!(
            "the bootstrap ID of this data directory is {}={}",
            identity.node, identity.disk
        );
    }
    Ok(())
}

/// Records a hint for `raftwerk recover`. A full disk must not prevent startup, and a missing file
/// stands for the default value.
fn record_hint<T>(dir: &DataDir, name: &str, value: &T)
where
    T: Default + PartialEq + Serialize + DeserializeOwned,
{
    let stored = read_json::<T>(&dir.path().join(name)).map(Option::unwrap_or_default);
    if stored.ok().as_ref() != Some(value)
        && let Err(err) = dir.write(name, value)
    {
        warn!("{err}");
    }
}

fn data_error(path: &Path, error: &dyn Display) -> NodeError {
    NodeError::Data(format!("{}: {error}", path.display()))
}

struct OpenedLog {
    identity: Identity,
    wal: Wal<DirFiles>,
    /// The torn tail that was truncated.
    torn: Option<TornTail>,
    was_corrupt: bool,
}

/// Opens the WAL. If it has lost data that no other voter can restore, fails without changing it.
/// `stored` is the content of `identity.json`. A new directory has none, and is initialized with
/// `expected`, the identity that the options describe.
fn open_log(
    options: &NodeOptions,
    stored: Option<Identity>,
    expected: Identity,
    dir: &DataDir,
) -> Result<OpenedLog, NodeError> {
    let path = dir.log_path();
    // An empty directory would be in the way of someone who puts the real one back.
    if stored.is_some() && !path.is_dir() && !older_versions::ranges::needs_conversion(dir.path()) {
        return Err(loss_error(dir.path(), &LOG_DELETED));
    }
    let files = DirFiles::new(&path).map_err(|error| data_error(&path, &error))?;
    let file_identity = FileIdentity {
        format: FORMAT,
        cluster: options.cluster,
        node: options.id,
    };
    let mut was_corrupt = false;
    let mut open = || -> Result<_, WalError> {
        if stored.is_some() && older_versions::ranges::convert(&options.data, file_identity)? {
            info!("converted the range log; older versions can no longer open this directory");
        }
        let evidence = Evidence::read(dir.path());
        let covered = |group| evidence.covered(group);
        Wal::open_checked(
            files.clone(),
            file_identity,
            Sizes::default(),
            Some(&covered),
            |logs, is_corrupt| {
                was_corrupt |= is_corrupt;
                stored
                    .as_ref()
                    .and_then(|_| evidence.fatal_loss(logs, is_corrupt))
            },
        )
    };
    let opened = match open() {
        // If the disk is full, release the space that the node reserved for that case, and retry.
        Err(error) if error.is_full() && free_reserve(&files) => open(),
        opened => opened,
    };
    let (mut wal, torn) = opened.map_err(|error| match error {
        WalError::Lost(_)
        | WalError::Unrecoverable { .. }
        | WalError::ForeignSuspectFile { .. } => loss_error(dir.path(), &error),
        _ => data_error(&path, &error),
    })?;
    let identity = match stored {
        Some(identity) => identity,
        None => {
            bootstrap_wal(options, &expected, &mut wal)?;
            // Write the identity after the log. An identity without a log then always means that
            // the log was deleted, and never that the first start was interrupted.
            dir.write_identity(&expected)?;
            expected
        }
    };
    Ok(OpenedLog {
        identity,
        wal,
        torn,
        was_corrupt,
    })
}

/// URLs by node id.
type Urls = BTreeMap<NodeId, PeerUrl>;

/// Merges the URLs from the options with those that earlier runs stored in `addresses.json`.
///
/// The first result has a URL for every known node, and prefers the options. The second has the
/// stored URL of each node for which the two sources disagree, because that node has moved.
fn merge_urls(dir: &DataDir, checked: &ValidOptions) -> Result<(Urls, Urls), NodeError> {
    let mut urls = checked.urls.clone();
    let mut moved = Urls::new();
    let cluster_uses_tls = urls.values().any(|url| url.tls);
    for (id, text) in dir.addresses()? {
        let mut url = PeerUrl::parse(&text).map_err(|err| {
            NodeError::Data(format!("addresses.json cannot be used: node {id}: {err}"))
        })?;
        // The URL may have been stored before the cluster switched to TLS.
        url.tls |= cluster_uses_tls;
        match urls.get(&id) {
            Some(configured) if *configured != url => drop(moved.insert(id, url)),
            Some(_) => {}
            None => drop(urls.insert(id, url)),
        }
    }
    Ok((urls, moved))
}
