//! How a node appears in etcd's member list, and the task that keeps that list up to date.
//!
//! A node without a name or client URLs of its own needs no entry in the settings. So a cluster in
//! which no node has either writes nothing.

use crate::options::{ApiOptions, NodeInfo};
use crate::service::group::{GroupHandle, RequestContext};
use crate::service::members::ids::sync_used_ids;
use crate::service::members::{Reservations, make_change};
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::{Member, MemberAction, Settings};
use raftwerk_wire::client::{ChangeRequest, MemberChange};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tracing::info;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The name and the client URLs of this node.
pub struct Profile {
    name: String,
    /// If empty, the node's own URL is used.
    client_urls: Vec<String>,
}

impl Profile {
    pub fn new(options: &ApiOptions, info: &NodeInfo) -> Profile {
        let name = options.name.clone().filter(|name| !name.is_empty());
        Profile {
            name: name.unwrap_or_else(|| Member::unnamed(info.id).name),
            client_urls: info.client_urls.clone(),
        }
    }

    fn matches(&self, member: &Member) -> bool {
        member.name == self.name && member.client_urls == self.client_urls
    }
}

/// Maintains the member list. Never returns. Failures are retried in the next round.
pub(crate) async fn maintain_member_list(main: &GroupHandle, profile: &Profile) {
    let mut leaders = main.leader.clone();
    let mut logged = false;
    let mut reservations = Reservations::default();
    loop {
        let leader = leaders.borrow_and_update().leader;
        // Publish in every round, but log only the first success.
        if leader.is_some() && matches!(publish(main, profile).await, Ok(true)) && !logged {
            logged = true;
            info!("published to the etcd member list as {:?}", profile.name);
        }
        // Release the IDs and URLs that were reserved for new members, but never added.
        reservations.expire(main).await;
        if leader == Some(main.node.id) {
            sync_used_ids(main).await;
            let _ = apply_pending_actions(main).await;
        }
        // Wait for the next round, or for a change of leader. A closed channel returns at once, so
        // sleep in that case.
        if let Ok(Err(_ended)) = timeout(POLL_INTERVAL, leaders.changed()).await {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Writes this node's name and client URLs to etcd's member list in the settings, if they differ.
/// Returns whether the node is listed. A node with the default profile needs no entry.
async fn publish(main: &GroupHandle, profile: &Profile) -> Result<bool, ApiError> {
    let settings = main.node.settings();
    let default_entry = Member::unnamed(main.node.id);
    let listed = settings
        .members
        .get(&main.node.id)
        .unwrap_or(&default_entry);
    if profile.matches(listed) {
        return Ok(settings.members.contains_key(&main.node.id));
    }
    main.change_settings(|settings: &mut Settings| {
        let member = settings.members.entry(main.node.id).or_default();
        member.name.clone_from(&profile.name);
        member.client_urls.clone_from(&profile.client_urls);
        Ok(true)
    })
    .await
}

/// Runs on the leader. Deletes removed members from the etcd member list in the settings, and
/// promotes the learners that a client asked to add as voters.
async fn apply_pending_actions(main: &GroupHandle) -> Result<(), ApiError> {
    // Read etcd's member list before the Raft membership. A new node enters the membership first
    // and the list second. So in this order, a listed node that is not in the membership has really
    // been removed.
    let listed = main.node.settings();
    if listed.members.is_empty() {
        return Ok(());
    }
    let members = main.status().await?.members;
    for (&id, entry) in &listed.members {
        let member = members.iter().find(|member| member.id == id);
        // This is `None` if the node has been removed from the Raft membership.
        let is_connected = member.map(|member| member.connected);
        let Some(action) = entry.pending_action(is_connected) else {
            continue;
        };
        if action == MemberAction::Promote {
            let request = ChangeRequest {
                change: MemberChange::Promote { id },
                force: false,
            };
            make_change(main, RequestContext::NODE, &request).await?;
        }
        main.change_settings(|settings: &mut Settings| {
            // After a promotion, clear the request for it. Otherwise the member is gone, so delete
            // its entry.
            match settings.members.get_mut(&id) {
                Some(entry) if action == MemberAction::Promote => entry.promote = false,
                _ => drop(settings.members.remove(&id)),
            }
            Ok::<_, ApiError>(())
        })
        .await?;
    }
    Ok(())
}
