//! The lifecycle of a process that runs no node yet. It completes the options, so that the node then
//! starts as if its ID, cluster and members had been given as flags.

use super::network::Sockets;
use super::{Process, lifecycle, record, temporary_server};
use crate::options::{ClusterInfo, NodeOptions};
use crate::{ExitReason, logging, systemd};
use raftwerk_channels::clock;
use raftwerk_channels::error::NodeError;
use raftwerk_core::{ClusterId, Time};
use raftwerk_disk::data_dir::DataDir;
use raftwerk_disk::identity::{LOCATIONS_FILE, generate_id};
use raftwerk_net::client::Client;
use raftwerk_node::admission::joining::{Assignment, Discovery};
use raftwerk_node::admission::lifecycle::driver::Starting;
use raftwerk_node::admission::lifecycle::{Start, Stored};
use raftwerk_node::admission::{Introduction, Locations};
use raftwerk_wire::ids::NodeId;
use std::net::TcpListener;
use std::time::UNIX_EPOCH;
use tokio::sync::watch;
use tracing::{info, warn};

struct Preparing<'a> {
    socket: &'a TcpListener,
    /// A first start with `--id` leaves the directory alone until its flags have proved valid.
    dir: Option<DataDir>,
    /// The temporary server's copy. It has only durable state, and collects the claims.
    published: watch::Sender<Option<Discovery>>,
}

/// Returns a reason if the process must restart instead of running a node.
///
/// # Errors
/// The data directory cannot be used, or the node cannot join its cluster.
pub async fn run(
    options: &mut NodeOptions,
    socket: &TcpListener,
) -> Result<Option<ExitReason>, NodeError> {
    let has_run = options.data.join("identity.json").exists();
    let mut url = options.advertise.clone().unwrap_or_default();
    if has_run {
        // `raftwerk recover` may have created a new cluster from the data.
        if options.names.cluster_assigns_id
            && let Some(state) = record::read(&options.data)?
            && let Some(assignment) = state.assignment
            && assignment.applies_to(options.cluster)
        {
            apply(options, assignment);
        }
        url = options.check().map_err(NodeError::Options)?.urls[&options.id].to_string();
    }
    let (dir, stored) = match has_run || options.names.cluster_assigns_id {
        true => open(options).map(|(dir, stored)| (Some(dir), stored))?,
        false => (None, None),
    };
    let process = Process {
        options: options.clone(),
        phase: Preparing {
            socket,
            dir,
            published: watch::Sender::default(),
        },
    };
    match lifecycle(options, url).start(stored, &process).await? {
        Start::Run => {}
        Start::Rejoin => return Ok(Some(ExitReason::Removed)),
        Start::Initialize(assignment) => {
            let has_discovered = process.phase.published.borrow().is_some();
            if has_discovered {
                let span = logging::node(assignment.id);
                info!(parent: &span, "assigned a node ID by cluster {}", assignment.cluster);
            }
            let cluster = &assignment.cluster;
            let number = u128::from_str_radix(cluster, 16)
                .map_err(|_| NodeError::Data(format!("{cluster:?} is not a valid cluster ID")))?;
            options.id = assignment.id;
            options.cluster = ClusterId(number);
            apply(options, assignment);
        }
    }
    let state = record::read(&options.data).ok().flatten();
    options.names.created_cluster = state.is_some_and(|state| state.has_created(options.cluster));
    Ok(None)
}

/// Locks the data directory, and reads what it says about an earlier run.
fn open(options: &NodeOptions) -> Result<(DataDir, Option<Stored>), NodeError> {
    let dir = DataDir::lock(&options.data)?;
    if let Some(note) = &dir.permission_warning {
        warn!(parent: &logging::node(options.id), "{note}");
    }
    let Some(identity) = dir.identity()? else {
        return Ok((dir, None));
    };
    let stored = Stored {
        // Opening the log reports an invalid cluster ID.
        identity: (identity.node, identity.cluster_id().unwrap_or(ClusterId(0))),
        locations: dir.read(LOCATIONS_FILE)?.unwrap_or_default(),
        is_removed: dir.removed()?,
    };
    Ok((dir, Some(stored)))
}

fn apply(options: &mut NodeOptions, assignment: Assignment) {
    if options.names.cluster_assigns_id && !assignment.must_join() {
        options.join.clear();
    }
    options.names.absent = assignment.absent;
    // Any URLs in `addresses.json` are newer than those in the assignment, so they take precedence.
    let has_stored_urls = options.data.join("addresses.json").exists();
    options.cluster_info = Some(ClusterInfo {
        initial_members: assignment.initial_members,
        urls: if has_stored_urls {
            Vec::new()
        } else {
            assignment.urls
        },
    });
}

impl Starting for Process<Preparing<'_>> {
    type Network = Sockets;

    fn clocks(&self) -> (Time, u64) {
        let unix_millis = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        (clock::now(), unix_millis)
    }

    fn random(&self) -> Result<u64, NodeError> {
        Ok(generate_id()?)
    }

    fn store_locations(&self, locations: &Locations) -> Result<(), NodeError> {
        let dir = self
            .phase
            .dir
            .as_ref()
            .expect("a directory with locations is locked");
        Ok(dir.write(LOCATIONS_FILE, locations)?)
    }

    async fn search<T>(
        &self,
        search: impl AsyncFnOnce(&Sockets) -> Result<T, NodeError>,
    ) -> Result<T, NodeError> {
        // Checking the options and loading the certificates both need a node ID. A placeholder is
        // enough, because a certificate names the node's address and not its ID.
        let with_id = NodeOptions {
            id: self.options.id.max(NodeId(1)),
            ..self.options.clone()
        };
        let checked = with_id.check().map_err(NodeError::Options)?;
        let span = logging::node(self.options.id);
        let (tls, probes) = temporary_server::open(&span, &with_id, &checked)?;
        let sockets = Sockets::new(&self.options, Client::for_node(tls.clone()));
        // The certificates may be needed only for other listeners, while `--listen` is plaintext.
        let tls = tls.filter(|_| self.options.listen_tls);
        let published = self.phase.published.clone();
        temporary_server::serve(self.phase.socket, tls, probes, published, search(&sockets))
            .await
            .map_err(|err| NodeError::Listen(format!("cannot listen: {err}")))?
    }

    fn publish(&self, discovery: &Discovery) {
        self.phase.published.send_replace(Some(discovery.clone()));
    }

    fn claim(&self) -> Option<Introduction> {
        self.phase.published.borrow().as_ref()?.claim.clone()
    }

    fn notify_ready(&self) {
        systemd::notify_ready(&logging::node(self.options.id));
    }

    fn notify_waiting(&self, reason: &str) {
        systemd::notify_status(&logging::node(self.options.id), reason);
    }
}
