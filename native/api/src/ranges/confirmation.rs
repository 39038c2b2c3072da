//! Has `main` confirm the map again and again, since the replicas on this node pause without that
//! (`raftwerk_node::Replica::confirm_map`). A cluster that has no use for the map sends nothing for it.

use crate::group::Group;
use raftwerk_channels::clock;
use raftwerk_core::{Span, Time};
use std::time::Duration;
use tokio::time::sleep;
use tracing::{info, warn};

/// A confirmation counts for this long, or for so many election timeouts if that is longer: a change of
/// the leader of `main` must not stop the ranges.
const LIFETIME: Span = Span::millis(10_000);
const ELECTIONS: u64 = 10;

/// Pause after a confirmation, and after an attempt that has failed.
const RENEW: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_millis(50);

/// Runs as long as the node does.
pub async fn keep_map_confirmed(main: &Group, election_max: Span) {
    let lifetime = LIFETIME.max(Span(election_max.0.saturating_mul(ELECTIONS)));
    let settings = &main.node.local_settings;
    let (mut changes, mut has_warned) = (settings.changes(), false);
    loop {
        let has_map = changes.wait_for(|now| !now.ranges.is_unused());
        has_map.await.map(drop).expect("the node has the sender");
        // The map may change while the answer is on its way.
        let asked = clock::now();
        if main.store(true).await.is_ok() {
            main.local().metrics.console_reads.inc();
            settings.note_confirmed(asked + lifetime);
            if std::mem::take(&mut has_warned) {
                info!("main has confirmed the map of ranges again, so the replicas go on");
            }
            sleep(RENEW).await;
            continue;
        }
        let until = settings.confirmed_until();
        let has_ended = until > Time(0) && clock::now() >= until;
        let has_replicas = main.node.peers.groups.replicas().next().is_some();
        if has_ended && has_replicas && !std::mem::replace(&mut has_warned, true) {
            warn!(
                "the replicas of ranges pause: this node has not reached a leader of main lately"
            );
        }
        sleep(RETRY).await;
    }
}
