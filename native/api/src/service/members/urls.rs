//! Adds a member, and decides which URL it has.
//!
//! A membership entry holds only IDs, so Raft cannot tell two additions of one ID apart, and does not notice
//! two IDs with one URL. Each addition therefore first reserves its ID and URL in the settings. That
//! compare-and-swap orders conflicting additions, whichever nodes serve them.
//!
//! | The ID of an entry in `member_urls` | The entry is |
//! |---|---|
//! | was never used | a reservation. A rejected addition releases it, and the leader expires an abandoned one. |
//! | is a member | the URL with which it was added |
//! | was removed | obsolete |

use super::{rejection_error, submit};
use crate::limits::REQUEST_TIMEOUT;
use crate::problems;
use crate::service::group::{GroupHandle, RequestContext, Served};
use crate::service::local_node::LocalNode;
use raftwerk_net::problem::ApiError;
use raftwerk_node::admission::UsedIds;
use raftwerk_node::admission::joining::check_url;
use raftwerk_node::members::MembershipError;
use raftwerk_node::settings::Settings;
use raftwerk_wire::client::{ChangeRequest, MemberList, MemberStatus};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::problem::ErrorKind;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long an addition waits for a conflicting one to end, and how often it checks.
const CONFLICT_WAIT: Duration = Duration::from_secs(2);
const CONFLICT_CHECK: Duration = Duration::from_millis(50);

/// The time limit for deleting a failed addition's reservation. After that, the leader expires it.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// No request lasts this long, so an older reservation is abandoned.
const RESERVATION_TTL: Duration = REQUEST_TIMEOUT.saturating_mul(2);

/// The URL of a new member. With TLS it is `https://`, however it was written.
pub fn parse(main: &GroupHandle, text: &str) -> Result<PeerUrl, ApiError> {
    let mut url =
        PeerUrl::parse(text).map_err(|err| ApiError::new(ErrorKind::BadUrl, err.to_string()))?;
    url.tls |= main.node.own_url.tls;
    Ok(url)
}

/// Executes `request`, which adds node `id` at `url`.
pub async fn add(
    main: &GroupHandle,
    origin: RequestContext<'_>,
    request: &ChangeRequest,
    id: NodeId,
    url: &PeerUrl,
) -> Result<Served<MemberList>, ApiError> {
    let node = &main.node;
    if let Some(known) = node
        .published_url(id)
        .filter(|known| *known != url.to_string())
    {
        return Err(id_in_use(id, &known));
    }
    let capacity = node.peers.links.check_capacity_for(id);
    capacity.map_err(|err| ApiError::new(ErrorKind::Overloaded, err.to_string()))?;
    reserve(main, id, url).await?;
    let url_text = url.to_string();
    let mut added = match submit(main, origin, request).await {
        Ok(added) => added,
        Err(err) => {
            // Release the reservation only if the addition has failed for good. Otherwise it may
            // have committed, or the next leader may be executing a retry that relies on the
            // reservation.
            if !err.kind().may_have_executed() && !err.kind().is_retryable_at_next_leader() {
                let _ = timeout(RELEASE_TIMEOUT, Box::pin(release(main, id, &url_text))).await;
            }
            return Err(err);
        }
    };
    // If this node executed the addition, make sure that the URL is still in the settings. The
    // reservation may have expired while this node was stalled, or a duplicate of this request may
    // have failed and released it.
    let was_executed_here = added.node == node.id;
    if was_executed_here
        && node.settings().member_urls.get(&id) != Some(&url_text)
        && let Err(err) = reserve(main, id, url).await
    {
        return Err(problems::change_unknown(&format!(
            "node {id} was added, but its URL may not have been recorded ({})",
            err.problem().kind
        )));
    }
    // The new node also announces its address, so a full address table does not fail the addition.
    let _ = node.peers.add_peer(id, url);
    // The member list was built before this node knew the new member's URL, so fill it in.
    if let Some(member) = added
        .result
        .members
        .iter_mut()
        .find(|member| member.url.is_empty() && member.id == id)
    {
        member.last_error = None;
        node.add_peer_status(std::slice::from_mut(member));
    }
    Ok(added)
}

fn id_in_use(id: NodeId, url: &str) -> ApiError {
    let detail = format!(
        "node {id} already exists at {url}; a new node needs an ID that was never used. Nothing \
         was changed"
    );
    ApiError::new(ErrorKind::IdInUse, detail)
}

/// Reserves `id` and `url`, waiting briefly for a conflicting addition to succeed or fail.
async fn reserve(main: &GroupHandle, id: NodeId, url: &PeerUrl) -> Result<(), ApiError> {
    let deadline = Instant::now() + CONFLICT_WAIT;
    let mut is_first_attempt = true;
    loop {
        // `try_reserve` treats an ID that is used, but not a member, as removed. So read the used
        // IDs first, before `update_settings` catches up with the leader. The member list is then
        // at least as new, and a member that was just added cannot look removed.
        let used = main.node.peers.roster.used_ids();
        // The result of `try_reserve` on the newest settings. The update may run it several times.
        let mut decision = Err(problems::no_leader());
        let mut update = |settings: &mut Settings| {
            decision = try_reserve(&main.node, &used, settings, id, url);
            decision.is_ok()
        };
        let written = main.update_settings(&mut update).await;
        match written {
            // The cluster cannot write its settings, so continue without a reservation.
            Err(err) if rejects_settings(main, &err) => {}
            // Only the reservation is in doubt, and the members have not changed. So return an
            // error that tells the client that it is safe to retry.
            Err(err) if err.kind().may_have_executed() => return Err(problems::no_leader()),
            written => written?,
        }
        match decision {
            // Another addition holds a conflicting reservation, so wait for its outcome.
            Err(err) if err.kind() == ErrorKind::ChangePending && Instant::now() < deadline => {}
            // Retry any conflict once, because the member list may have been slightly older than
            // the settings.
            Err(_) if is_first_attempt => {}
            decision => return decision,
        }
        is_first_attempt = false;
        sleep(CONFLICT_CHECK).await;
    }
}

/// Reserves `id` and `url` in `settings.member_urls`, unless a member or another reservation
/// conflicts with them. Also drops the entries of removed members.
fn try_reserve(
    node: &LocalNode,
    used: &UsedIds,
    settings: &mut Settings,
    id: NodeId,
    url: &PeerUrl,
) -> Result<(), ApiError> {
    let members = node
        .peers
        .roster
        .members()
        .ok_or_else(problems::no_leader)?;
    let is_removed = |id: NodeId| used.contains(id.0) && !members.contains(&id);
    if is_removed(id) {
        return Err(rejection_error(MembershipError::UsedId(id)));
    }
    let urls = &mut settings.member_urls;
    let url_text = url.to_string();
    urls.retain(|id, _| !is_removed(*id));
    let pending = |id: NodeId, url: &str| {
        let change = format!("node {id} is being added at {url}");
        rejection_error(MembershipError::Pending(change))
    };
    // The ID must not be recorded with another URL. The exception is a member that has since
    // restarted at `url`, which makes its recorded URL outdated.
    let has_moved_here =
        members.contains(&id) && node.published_url(id).as_ref() == Some(&url_text);
    if let Some(recorded_url) = urls
        .get(&id)
        .filter(|reserved| **reserved != url_text && !has_moved_here)
    {
        return Err(match members.contains(&id) {
            true => id_in_use(id, recorded_url),
            false => pending(id, recorded_url),
        });
    }
    // Reject a URL that another member or reservation has. A cluster that manages its own members
    // allows this: new nodes reuse the addresses of dead ones, which the leader then removes.
    if !node.autoscales() {
        let entry = |id: NodeId, url: String| MemberStatus {
            id,
            url,
            ..MemberStatus::default()
        };
        let current = members
            .iter()
            .map(|id| entry(*id, node.published_url(*id).unwrap_or_default()));
        check_url(Some(id), &url_text, &Vec::from_iter(current)).map_err(|err| {
            ApiError::new(ErrorKind::UrlInUse, format!("{err}. Nothing was changed"))
        })?;
        let reserved = urls.iter().filter(|(id, _)| !members.contains(*id));
        let reserved = Vec::from_iter(reserved.map(|(id, url)| entry(*id, url.clone())));
        check_url(Some(id), &url_text, &reserved).map_err(|err| pending(err.owner, &err.url))?;
    }
    urls.insert(id, url_text);
    Ok(())
}

/// Deletes the reservation of `id` and `url` from the settings, unless that ID has become a member.
async fn release(main: &GroupHandle, id: NodeId, url: &str) -> Result<(), ApiError> {
    let release = |settings: &mut Settings| {
        let members = main.node.peers.roster.members();
        if members.is_some_and(|members| !members.contains(&id)) {
            let urls = &mut settings.member_urls;
            urls.retain(|other, reserved| *other != id || reserved.as_str() != url);
        }
        Ok(())
    };
    main.change_settings(release).await
}

/// When this node first saw each reservation: an ID and URL in the settings whose ID is not a
/// member.
#[derive(Default)]
pub struct Reservations(BTreeMap<(NodeId, String), Instant>);

impl Reservations {
    /// Called periodically. Every node tracks the age of each reservation, and the leader releases
    /// those older than [`RESERVATION_TTL`].
    pub async fn expire(&mut self, main: &GroupHandle) {
        let members = main.node.peers.roster.members().unwrap_or_default();
        let mut reservations = main.node.settings().member_urls.clone();
        reservations.retain(|id, _| !members.contains(id));
        let first_seen = &mut self.0;
        first_seen.retain(|(id, url), _| reservations.get(id) == Some(url));
        for (id, url) in reservations {
            let age = first_seen
                .entry((id, url.clone()))
                .or_insert_with(Instant::now)
                .elapsed();
            if main.is_leader() && age > RESERVATION_TTL {
                let _ = release(main, id, &url).await;
            }
        }
    }
}

/// Whether the cluster cannot change its settings at all. It must still be able to add a member, whose URL
/// is then checked but not reserved.
fn rejects_settings(main: &GroupHandle, err: &ApiError) -> bool {
    matches!(err.kind(), ErrorKind::TooLarge | ErrorKind::NoSpace)
        || main.local().inbox.progress().is_disk_full()
}
