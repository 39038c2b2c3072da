//! The leader known to this node. The event loop publishes it for request forwarding.

pub use raftwerk_node::forward::Leadership;
use tokio::sync::watch;

/// Receives leadership changes.
pub type LeadershipReceiver = watch::Receiver<Leadership>;

/// Waits until a leader of a term after `term` is known. Never returns if the event loop has ended.
pub async fn wait_for_leader_after(updates: &mut LeadershipReceiver, term: u64) -> Leadership {
    wait(updates, |known| known.is_after(term)).await
}

/// Waits until any leader is known. Never returns if the event loop has ended.
pub async fn wait_for_leader(updates: &mut LeadershipReceiver) -> Leadership {
    wait(updates, |known| known.leader.is_some()).await
}

async fn wait(
    updates: &mut LeadershipReceiver,
    predicate: impl FnMut(&Leadership) -> bool,
) -> Leadership {
    let found = updates.wait_for(predicate).await.map(|known| *known);
    match found {
        Ok(known) => known,
        // The event loop has ended, so no leader will be known any more.
        Err(_) => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::ids::NodeId;
    use std::time::Duration;
    use tokio::time::timeout;

    #[tokio::test]
    async fn waits_for_leader_of_later_term() {
        let known = |term, leader| Leadership { term, leader };
        let (sender, mut updates) = watch::channel(known(3, Some(NodeId(1))));
        let brief = Duration::from_millis(1);
        for not_yet in [known(3, Some(NodeId(1))), known(3, None), known(4, None)] {
            sender.send_replace(not_yet);
            let waited = timeout(brief, wait_for_leader_after(&mut updates, 3)).await;
            assert!(waited.is_err(), "{not_yet:?}");
        }
        assert!(timeout(brief, wait_for_leader(&mut updates)).await.is_err());
        sender.send_replace(known(4, Some(NodeId(2))));
        assert_eq!(
            wait_for_leader(&mut updates).await,
            known(4, Some(NodeId(2)))
        );
        assert_eq!(
            wait_for_leader_after(&mut updates, 3).await,
            known(4, Some(NodeId(2)))
        );
        drop(sender);
        assert!(
            timeout(brief, wait_for_leader_after(&mut updates, 4))
                .await
                .is_err()
        );
    }
}
