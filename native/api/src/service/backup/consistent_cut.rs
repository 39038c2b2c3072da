//! A consistent backup of all groups. [`BackupRounds`] has the algorithm that finds a consistent cut. This
//! module asks each group's leader to pin a copy of its store (`pins`), and then fetches the copies.

use super::base_header;
use super::pins::{BackupStep, COORDINATOR_TIMEOUT, MAX_WRITE_PAUSE, Size, execute_step, pin};
use crate::forwarding::Forwarder;
use crate::problems;
use crate::service::group::{GroupHandle, RequestContext};
use crate::service::groups::{GroupRouter, old_map};
use crate::service::messages::ForwardedOperation;
use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use raftwerk_channels::clock;
use raftwerk_core::Span;
use raftwerk_disk::backup::{BackupHeader, SavedRange, min_revision};
use raftwerk_disk::identity::generate_id;
use raftwerk_net::problem::ApiError;
use raftwerk_node::backup::{BackupRounds, RoundStep};
use raftwerk_node::forward::REQUEST_TIMEOUT;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::ranges::RangeMap;
use serde::de::DeserializeOwned;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, oneshot};
use tokio::time::{sleep, timeout};

/// The timeout for one step at another node.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// A consistent cut: one copy of each group's store, which its leader retains until this is dropped.
pub struct ConsistentCut {
    /// Length of the backup in bytes.
    pub length: u64,
    /// The revision of each group, starting with `main`.
    pub revisions: Vec<u64>,
    pins: Vec<Pin>,
    coordinator: Coordinator,
    _keep_alive: oneshot::Sender<()>,
}

/// The copy of one group, and the node that has it.
#[derive(Clone, Copy)]
struct Pin {
    group: GroupId,
    node: NodeId,
    revision: u64,
}

/// Sends the steps of one backup to the nodes that take part in it.
#[derive(Clone)]
struct Coordinator {
    id: u64,
    main: Arc<GroupHandle>,
    /// Dedicated connections, so that a backup delays no client request.
    forwarder: Arc<Mutex<Forwarder>>,
}

impl ConsistentCut {
    /// Finds a consistent cut, pins each group's copy and measures the backup.
    pub async fn take(groups: &GroupRouter) -> Result<ConsistentCut, ApiError> {
        let settings = groups.node.settings();
        let map = &settings.ranges;
        let ranges = &map.ranges;
        let coordinator = Coordinator {
            id: generate_id().map_err(|err| ApiError::new(ErrorKind::Internal, err.to_string()))?,
            main: Arc::clone(&groups.main),
            forwarder: Arc::new(Mutex::new(Forwarder::new(
                &groups.node.peers,
                &groups.node.handle.inbox,
            ))),
        };
        // Dropping `_keep_alive` ends the keep-alives, and releases the pinned copies.
        let (_keep_alive, dropped) = oneshot::channel();
        tokio::spawn(coordinator.clone().send_keep_alives(dropped));
        let mut all_groups = vec![Arc::clone(&groups.main)];
        all_groups.extend(
            ranges
                .iter()
                .map(|range| groups.for_range(range, /* forwarded */ false)),
        );
        let max_write_pause = Span(MAX_WRITE_PAUSE.as_micros() as u64);
        let deadline = clock::now() + REQUEST_TIMEOUT;
        let mut rounds = BackupRounds::new(map.clone(), max_write_pause, deadline);
        let pins = coordinator.find_cut(&mut rounds, &all_groups).await?;
        // The cut is valid only if the ranges have not changed meanwhile.
        groups.main.fetch_latest_settings().await?;
        if !rounds.is_valid_for(&groups.node.settings().ranges) {
            return Err(old_map());
        }

        // Prepare the ranges first, because the header of `main` lists their revisions and key
        // counts. `main` is the first group, so skip it.
        let range_downloads = pins.iter().zip(&all_groups).skip(1);
        let range_downloads = range_downloads.map(|(pin, group)| {
            coordinator.prepare_download(*pin, base_header(group), &rounds, map)
        });
        let mut sizes = try_join_all(Vec::from_iter(range_downloads)).await?;
        let head = BackupHeader {
            ranges: ranges
                .iter()
                .zip(&sizes)
                .map(|(range, size)| SavedRange::new(map, range, size.revision, size.keys))
                .collect(),
            ..base_header(&groups.main)
        };
        let main_pin = pins[0];
        let main_size = coordinator
            .prepare_download(main_pin, head, &rounds, map)
            .await?;
        sizes.insert(0, main_size);
        Ok(ConsistentCut {
            length: sizes.iter().map(|size| size.length).sum(),
            revisions: sizes.iter().map(|size| size.revision).collect(),
            pins,
            coordinator,
            _keep_alive,
        })
    }

    /// Fetches the backup and writes it. Must run on a blocking thread.
    pub fn write(&self, output: &mut dyn Write) -> io::Result<()> {
        let runtime = Handle::current();
        for pin in &self.pins {
            loop {
                let chunk = runtime.block_on(
                    self.coordinator
                        .send_step(pin.node, BackupStep::Read(pin.group)),
                );
                let chunk = chunk.map_err(|err| io::Error::other(err.problem().detail.clone()))?;
                if chunk.is_empty() {
                    break;
                }
                output.write_all(&chunk)?;
            }
        }
        output.flush()
    }
}

impl Coordinator {
    /// Makes every group's leader keep (pin) a copy of its store, round after round. Once two
    /// consecutive rounds see the same revisions, all groups were at those revisions at the same
    /// time, so the copies form a consistent cut.
    async fn find_cut(
        &self,
        rounds: &mut BackupRounds,
        groups: &[Arc<GroupHandle>],
    ) -> Result<Vec<Pin>, ApiError> {
        let mut next = RoundStep::FIRST;
        let mut pins = Vec::new();
        loop {
            match next {
                RoundStep::Round {
                    pause: delay,
                    pauses_writes,
                } => {
                    if delay > Span(0) {
                        sleep(Duration::from_micros(delay.0)).await;
                    }
                    pins = self.pin_all(groups, pauses_writes).await?;
                    let revisions = pins.iter().map(|pin| pin.revision).collect();
                    next = rounds.after_round(clock::now(), revisions);
                }
                // Two rounds agree, so writes may resume. The caller confirms that the range map
                // has not changed.
                RoundStep::Confirm => {
                    tokio::spawn(self.clone().broadcast(BackupStep::Resume));
                    return Ok(pins);
                }
                RoundStep::TimedOut => {
                    let message = "cannot take a consistent backup because the ranges kept changing. \
                               Try again, or back up each range with --range";
                    return Err(ApiError::new(ErrorKind::Overloaded, message));
                }
            }
        }
    }

    /// Pins a copy of every group's store concurrently.
    async fn pin_all(
        &self,
        groups: &[Arc<GroupHandle>],
        pause_writes: bool,
    ) -> Result<Vec<Pin>, ApiError> {
        let pins = groups.iter().map(|group| self.pin(group, pause_writes));
        try_join_all(Vec::from_iter(pins)).await
    }

    async fn pin(&self, group: &GroupHandle, pause_writes: bool) -> Result<Pin, ApiError> {
        let pinned = pin(group, RequestContext::NODE, self.id, pause_writes).await?;
        Ok(Pin {
            group: group.number(),
            node: pinned.node,
            revision: pinned.result,
        })
    }

    /// Asks the node with a pinned copy to prepare it for download. Returns its size.
    async fn prepare_download(
        &self,
        pin: Pin,
        mut head: BackupHeader,
        rounds: &BackupRounds,
        map: &RangeMap,
    ) -> Result<Size, ApiError> {
        head.revision = pin.revision;
        let step = BackupStep::Prepare {
            group: pin.group,
            head: head.into(),
            // During a key migration, both groups may hold the moving ("staged") keys. Only the
            // current owner saves them.
            owns_staged: rounds.owns_staged_keys(pin.group),
            // Clients have seen the moving keys at the source group's revisions, which may be far
            // higher than the target's. The target's backup must not have a lower revision.
            least_revision: min_revision(map, pin.group),
        };
        decode_reply(&self.send_step(pin.node, step).await?)
    }

    /// Keeps the pinned copies alive until the cut is dropped, and then releases them.
    async fn send_keep_alives(self, mut dropped: oneshot::Receiver<()>) {
        while timeout(COORDINATOR_TIMEOUT / 4, &mut dropped)
            .await
            .is_err()
        {
            tokio::spawn(self.clone().broadcast(BackupStep::KeepAlive));
        }
        self.broadcast(BackupStep::Release).await;
    }

    /// Sends a step to every node, since any may have led a group in some round. A node that misses
    /// it releases its pins after a timeout.
    async fn broadcast(self, step: BackupStep) {
        let nodes = self.main.node.known_nodes().into_iter();
        let requests = nodes.map(|(node, _)| self.send_step(node, step.clone()));
        join_all(Vec::from_iter(requests)).await;
    }

    /// Executes a step on a node, even if that node no longer has the replica.
    async fn send_step(&self, node: NodeId, step: BackupStep) -> Result<Bytes, ApiError> {
        let response = async {
            if node == self.main.node.id {
                return execute_step(&self.main, RequestContext::NODE, self.id, step).await;
            }
            let envelope = self.main.envelope(
                RequestContext::NODE,
                ForwardedOperation::Backup(self.id, step),
            );
            let response = self.forwarder.lock().await.send_to_node(node, envelope);
            response.await
        };
        timeout(STEP_TIMEOUT, response)
            .await
            .map_err(|_| problems::read_timeout())?
    }
}

fn decode_reply<T: DeserializeOwned>(reply: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(reply).map_err(|_| problems::unexpected_result())
}
