//! Performs the network and disk I/O for a running node's [`Monitor`].

use super::{archive, discovery, record};
use crate::options::NodeOptions;
use axum::http::Method;
use futures_util::future::join;
use raftwerk_channels::clock;
use raftwerk_channels::error::NodeError;
use raftwerk_channels::inbox::{Inbox, PriorityEvent};
use raftwerk_net::client::Client;
use raftwerk_node::admission::joining::{is_committed, referrals};
use raftwerk_node::admission::{Monitor, REMOVED};
use raftwerk_peers::Peers;
use raftwerk_peers::seeds::Seed;
use raftwerk_wire::client::Status;
use raftwerk_wire::client::health::Severity;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::warn;

const POLL_INTERVAL: Duration = Duration::from_micros(Monitor::INTERVAL.0);

/// Returns once this node has lost its ID, and its next start will join as a new node.
///
/// # Errors
/// The data directory is a copy, or cannot be written.
pub async fn run(
    options: NodeOptions,
    peers: Arc<Peers>,
    inbox: Arc<Inbox>,
) -> Result<(), NodeError> {
    let leader = tokio::select! {
        () = peers.copy_detected.notified() => {
            // The next start looks for a leader.
            let may_rejoin = options.names.flags.allow_new_id() && peers.is_at_original_address();
            return if may_rejoin { Ok(()) } else { Err(super::moved::copied(&options)) };
        }
        leader = wait_for_removal(&options, &peers, &inbox) => leader,
    };
    if !options.names.flags.rejoins() {
        if peers.records.not_admitted().is_none() {
            warn!("{REMOVED}");
        }
        let problem = Severity::Degraded.problem("not_participating", REMOVED, "");
        peers.problem.send_replace(Some(problem.on(options.id)));
        return std::future::pending().await;
    }
    prepare_rejoin(&options, peers.known_addresses(), leader)
}

/// Stores where to rejoin, and makes the next start archive the data.
pub(super) fn prepare_rejoin(
    options: &NodeOptions,
    known: Vec<String>,
    leader: Status,
) -> Result<(), NodeError> {
    let mut state = record::read(&options.data)?.unwrap_or_default();
    state.remember(known);
    state.remember(
        leader
            .members
            .into_iter()
            .map(|member| member.url)
            .collect(),
    );
    record::write(&state, &options.data)?;
    archive::schedule(&options.data)
}

/// Waits until the leader confirms that this node's removal is committed, and returns its status.
async fn wait_for_removal(options: &NodeOptions, peers: &Peers, inbox: &Inbox) -> Status {
    let client = &peers.client;
    let mut monitor = Monitor::default();
    loop {
        sleep(POLL_INTERVAL).await;
        let Some(local) = local_status(peers, inbox).await else {
            continue;
        };
        // Such a node already says what to do.
        if peers.records.has_lost_data() || (local.removed && !options.names.flags.rejoins()) {
            peers.problem.send_replace(None);
            continue;
        }
        let known = peers.known_addresses();
        if let Some((join_urls, mut others)) =
            monitor.addresses(clock::now(), &local, &options.names.join_flag, known)
        {
            others.retain(|url| !join_urls.contains(url));
            let survey = |urls| discovery::survey(options, client, urls);
            let (at_join, mut all) = join(survey(&join_urls), survey(&others)).await;
            all.seeds.extend(at_join.seeds);
            all.round.members.extend_from_slice(&at_join.round.members);
            let responses = all.round.members.iter();
            let next = referrals(responses.filter(|status| status.cluster == local.cluster));
            all.follow(options, client, next).await;
            let mut statuses = all.round.members;
            if let Some(index) = monitor.on_round(&local, &at_join.round.members, &statuses)
                && is_removal_committed(&all.seeds[index], client, &statuses[index]).await
            {
                return statuses.swap_remove(index);
            }
        }
        peers
            .problem
            .send_replace(monitor.problem(clock::now(), &local));
    }
}

async fn local_status(peers: &Peers, inbox: &Inbox) -> Option<Status> {
    let (reply, response) = oneshot::channel();
    inbox.push_event(PriorityEvent::Status(reply));
    let mut status = *response.await.ok()?;
    for member in &mut status.members {
        let url = peers.address(member.id);
        member.url = url.map(|url| url.to_string()).unwrap_or_default();
    }
    Some(status)
}

/// Whether `leader` still has a quorum, and has committed the removal. Its status `before` shows
/// the removal but not the index of that entry, so the whole log as of `before` must be committed.
pub(super) async fn is_removal_committed(leader: &Seed, client: &Client, before: &Status) -> bool {
    let ready = leader.request(client, Method::GET, "/readyz", &[]).await;
    if !ready.is_ok_and(|response| response.status.is_success()) {
        return false;
    }
    // Under load, the commit index always trails the last index. So give the leader time to commit,
    // and compare its new commit index with the earlier last index.
    sleep(POLL_INTERVAL / 4).await;
    let now = leader.status(client).await;
    now.is_ok_and(|now| is_committed(before, &now))
}
