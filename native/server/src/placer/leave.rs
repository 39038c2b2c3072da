//! `--leave`: a node that is stopped asks to be emptied and removed, and serves until then.

use super::Placer;
use crate::limits::{LEAVE, LEAVE_BLOCKED};
use raftwerk_peers::limits::RANGE_REPORTS;
use raftwerk_wire::ranges::REPLICAS;
use std::sync::atomic::Ordering::SeqCst;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

impl Placer {
    /// Returns when this node has left, or will stop as a member.
    pub async fn leave(&self) {
        self.leaving.store(true, SeqCst);
        let removed = async {
            while self.peers.outside().is_none() {
                sleep(RANGE_REPORTS / 10).await;
            }
        };
        tokio::select! {
            biased;
            () = removed => {}
            why = self.ask_to_leave() => warn!("stops without leaving the cluster: {why}"),
        }
    }

    /// Returns only if the node cannot leave, with the reason. It is patient, since whoever stopped it may
    /// delete its disk next, and that of another node with the same ranges.
    async fn ask_to_leave(&self) -> &'static str {
        let floor = self.floor().unwrap_or(REPLICAS);
        let (mut generation, mut progress, mut hopeful) = (0, Instant::now(), Instant::now());
        loop {
            if let Ok(view) = self.ranges.view().await {
                // Above the floor, a node that may not leave still serves until the others have left.
                if view.nodes.len() <= floor && !view.map.label(self.id).leaving {
                    return "too few nodes would stay";
                }
                if std::mem::replace(&mut generation, view.map.generation) != generation {
                    progress = Instant::now();
                }
                if view.leader.is_some() && view.map.labels.iter().any(|label| label.leaving) {
                    hopeful = Instant::now();
                }
                if !view.map.label(self.id).leaving
                    && let Ok(Some(_)) = self
                        .ranges
                        .change_map(|view| Ok(view.leave(self.id, floor)))
                        .await
                {
                    info!("leaves the cluster as soon as its replicas have moved");
                }
            }
            if hopeful.elapsed() > LEAVE_BLOCKED {
                return "too few of the other nodes answer";
            }
            if progress.elapsed() > LEAVE {
                return "a replica takes too long to move";
            }
            sleep(RANGE_REPORTS).await;
        }
    }
}
