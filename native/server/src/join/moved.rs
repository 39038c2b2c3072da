//! Performs the I/O for a [`MoveCheck`], before a node starts at a new address or as a rejected copy.

use super::{address, discovery, monitor};
use crate::limits::JOIN_RETRY_DELAY;
use crate::options::NodeOptions;
use crate::{ExitReason, logging, systemd};
use raftwerk_channels::clock;
use raftwerk_channels::error::NodeError;
use raftwerk_disk::data_dir::DataDir;
use raftwerk_disk::identity::LOCATIONS_FILE;
use raftwerk_net::client::Client;
use raftwerk_node::admission::{Locations, MoveCheck, MoveVerdict, REMOVED};
use std::net::TcpListener;
use tokio::time::sleep;
use tracing::warn;

/// The error with which a copy exits.
pub fn copied(options: &NodeOptions) -> NodeError {
    let members = address::stored_urls(&options.data).join(",");
    let members = if members.is_empty() {
        "MEMBER_URL"
    } else {
        &members
    };
    NodeError::Data(format!(
        "{}. To add this node to the cluster, {}",
        describe_copy(options),
        options.names.flags.replacement_advice(members)
    ))
}

fn describe_copy(options: &NodeOptions) -> String {
    format!(
        "{}: this data directory was copied, and another copy has run as node {} of cluster {}, so \
         this one cannot use that ID",
        options.data.display(),
        options.id,
        options.cluster
    )
}

/// Fails if the data directory is a copy, and returns a reason if the process must restart.
/// Meanwhile, a temporary server responds on `socket`.
pub async fn check(
    options: &NodeOptions,
    socket: &TcpListener,
) -> Result<Option<ExitReason>, NodeError> {
    if !options.data.join("identity.json").exists() {
        return Ok(None);
    }
    let span = logging::node(options.id);
    let checked = options.check().map_err(NodeError::Options)?;
    let dir = DataDir::lock(&options.data)?;
    if let Some(note) = &dir.permission_warning {
        warn!(parent: &span, "{note}");
    }
    // A wrong `--id` or `--cluster` is reported later, and must not mark the directory.
    let identity = dir.identity()?;
    let stored = identity.and_then(|identity| Some((identity.node, identity.cluster_id()?)));
    let Some(stored) = stored.filter(|stored| *stored == (options.id, options.cluster)) else {
        return Ok(None);
    };
    let mut locations: Locations = dir.read(LOCATIONS_FILE)?.unwrap_or_default();
    let url = checked.urls[&options.id].to_string();
    let may_rejoin = options.names.flags.allow_new_id() && locations.is_original_address(&url);
    if locations.is_copy && !may_rejoin {
        return Err(copied(options));
    }
    // A node that knows of its removal connects to no peer.
    if dir.removed()? {
        return Ok(None);
    }
    let mut peers = address::stored_urls(&options.data);
    if locations.is_copy {
        peers.extend_from_slice(&options.names.join_flag);
        warn!(parent: &span, "{}. It waits for a leader, to rejoin under a new ID. If the cluster \
                              has permanently lost its quorum, it needs `raftwerk recover`", describe_copy(options));
        // The other members may be started only after this one.
        systemd::notify_ready(&span);
    }
    let Some(mut check) = MoveCheck::new(clock::now(), stored, &url, &locations, peers) else {
        return Ok(None);
    };
    let (tls, probes) = discovery::open(&span, options, &checked)?;
    let client = Client::for_node(tls.clone());
    let search = async {
        loop {
            let survey = discovery::survey(options, &client, &check.addresses).await;
            let mut statuses = survey.round.members;
            match check.on_round(clock::now(), &statuses) {
                MoveVerdict::Moved => return Ok(None),
                MoveVerdict::Copy => {
                    locations.is_copy = true;
                    dir.write(LOCATIONS_FILE, &locations)?;
                    return Err(copied(options));
                }
                MoveVerdict::Removed(index) => {
                    let leader = statuses.swap_remove(index);
                    if monitor::is_removal_committed(&survey.seeds[index], &client, &leader).await {
                        return Ok(Some(leader));
                    }
                }
                MoveVerdict::Wait => {}
            }
            sleep(JOIN_RETRY_DELAY).await;
        }
    };
    let remover = discovery::serve(socket, tls, probes, None, search).await;
    match remover.map_err(|err| NodeError::Listen(format!("cannot listen: {err}")))?? {
        None => Ok(None),
        Some(leader) if locations.is_copy || options.names.flags.rejoins() => {
            monitor::prepare_rejoin(options, check.addresses, leader)?;
            Ok(Some(ExitReason::Removed))
        }
        Some(_) => Err(NodeError::Data(REMOVED.to_string())),
    }
}
