//! `--leave`: a node that is stopped asks to be emptied and removed, and serves until then.

use crate::api::Server;
use crate::leadership;
use crate::limits::{LEAVE, RANGE_REPORTS, REQUEST};
use crate::logbook::Logbook;
use raftwerk_wire::ranges::{REPLICAS, RangesView};
use std::sync::atomic::Ordering::SeqCst;
use tokio::time::{sleep, timeout};

impl Server {
    /// Returns when this node has left, or will stop as a member.
    pub async fn leave(&self, log: &Logbook) {
        if !self.placer.options.leave {
            return;
        }
        self.placer.leaving.store(true, SeqCst);
        let removed = async {
            while self.peers.outside().is_none() {
                sleep(RANGE_REPORTS / 10).await;
            }
        };
        tokio::select! {
            biased;
            () = removed => {}
            why = timeout(LEAVE, self.ask_to_leave(log)) => {
                let why = why.unwrap_or("its replicas take too long to move");
                log.line(format!("stops without leaving the cluster: {why}"));
            }
        }
    }

    /// Returns only if the node cannot leave, with the reason.
    async fn ask_to_leave(&self, log: &Logbook) -> &'static str {
        let floor = self.placer.floor().unwrap_or(REPLICAS);
        let leave = |view: &RangesView| view.leave(self.id, floor);
        loop {
            if self
                .ranges_view()
                .await
                .is_ok_and(|view| leave(&view).is_none())
            {
                return "too few nodes would stay";
            }
            if timeout(REQUEST, leadership::any(&mut self.leader.clone()))
                .await
                .is_err()
            {
                return "there is no leader";
            }
            if !self.settings().ranges.label(self.id).leaving
                && let Ok(Some(_)) = self.change_map(|view| Ok(leave(view))).await
            {
                log.line("leaves the cluster as soon as its replicas have moved");
            }
            sleep(RANGE_REPORTS).await;
        }
    }
}
