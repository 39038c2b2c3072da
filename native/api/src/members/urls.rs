//! Adds a member, and decides which URL it has.
//!
//! A membership entry holds only IDs, so two additions of one ID are the same change to Raft. The URL is
//! therefore recorded in the settings right after that entry commits. The first record wins, and an
//! addition with another URL is rejected. A leader also runs its additions one at a time, so that two
//! IDs cannot get the same URL.

use super::{objection, submit};
use crate::group::{Group, Origin, Served};
use crate::limits::REQUEST;
use raftwerk_net::problem::ApiError;
use raftwerk_node::admission::joining::check_url;
use raftwerk_node::members::Objection;
use raftwerk_node::settings::Settings;
use raftwerk_wire::client::{ChangeRequest, MemberList};
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::problem::ErrorKind;
use tokio::time::timeout;

/// The URL of a new member. With TLS it is `https://`, however it was written.
pub fn parse(main: &Group, text: &str) -> Result<PeerUrl, ApiError> {
    let mut url = PeerUrl::parse(text).map_err(|err| ApiError::new(ErrorKind::BadUrl, err))?;
    url.tls |= main.node.own_url.tls;
    Ok(url)
}

/// Executes `request`, which adds node `id` at `url`.
pub async fn add(
    main: &Group,
    origin: Origin<'_>,
    request: &ChangeRequest,
    id: u64,
    url: &PeerUrl,
) -> Result<Served<MemberList>, ApiError> {
    let node = &main.node;
    let _addition = if main.leads() {
        let pending = |_| objection(Objection::Pending("another node is being added".into()));
        let locked = timeout(REQUEST / 2, node.addition.lock()).await;
        Some(locked.map_err(pending)?)
    } else {
        None
    };
    if let Some(known) = node.address(id).filter(|known| known != url) {
        return Err(id_in_use(id, &known.to_string()));
    }
    if check_unused(main, id, url).await.is_err() {
        // This node may not have applied the owner's removal yet.
        main.refresh_settings(true).await?;
        check_unused(main, id, url).await?;
    }
    let capacity = node.peers.links.has_room_for(id);
    capacity.map_err(|err| ApiError::new(ErrorKind::Overloaded, err))?;
    if main.leads() {
        prepare_settings(main, id).await?;
    }
    let mut added = submit(main, origin, request).await?;
    if added.node == node.id {
        record(main, id, url).await?;
    }
    // The new node also announces its address, so a full address table does not fail the addition.
    let _ = node.peers.learn(id, url);
    if let Some(member) = added
        .result
        .members
        .iter_mut()
        .find(|it| it.url.is_empty() && it.id == id)
    {
        member.trouble = None;
        node.fill_in(std::slice::from_mut(member));
    }
    Ok(added)
}

fn id_in_use(id: u64, url: &str) -> ApiError {
    let detail = format!(
        "node {id} already exists at {url}; a new node needs an ID that was never used. Nothing \
         was changed"
    );
    ApiError::new(ErrorKind::IdInUse, detail)
}

async fn check_unused(main: &Group, id: u64, url: &PeerUrl) -> Result<(), ApiError> {
    // With --expect, new nodes reuse the addresses of dead ones, which the leader then removes.
    if main.node.scales {
        return Ok(());
    }
    let members = main.status().await?.members;
    check_url(Some(id), &url.to_string(), &members)
        .map_err(|err| ApiError::new(ErrorKind::UrlInUse, format!("{err}. Nothing was changed")))
}

/// Ensures that the URL can be recorded once the member exists.
async fn prepare_settings(main: &Group, id: u64) -> Result<(), ApiError> {
    let settings = main.node.settings();
    // A member that has never connected counts as an old version, and would block the first settings.
    // A leftover record comes from the cluster that this one was recovered from.
    if settings.revision > 0 && !settings.member_urls.contains_key(&id) {
        return Ok(());
    }
    let prepare = |settings: &mut Settings| {
        remove_former_members(main, settings);
        settings.used_ids.add(main.node.peers.roster.used().0);
        Ok(())
    };
    match main.change_settings(prepare).await {
        Err(err) if rejects_settings(main, &err) => Ok(()),
        result => result,
    }
}

async fn record(main: &Group, id: u64, url: &PeerUrl) -> Result<(), ApiError> {
    let text = url.to_string();
    let record = |settings: &mut Settings| {
        remove_former_members(main, settings);
        // A member that has restarted at another address is known by that one.
        let has_moved_here = main.node.peers.links.url(id).as_ref() == Some(url);
        match settings.member_urls.insert(id, text.clone()) {
            Some(first) if first != text && !has_moved_here => Err(id_in_use(id, &first)),
            _ => Ok(()),
        }
    };
    match main.change_settings(record).await {
        Err(err) if rejects_settings(main, &err) => Ok(()),
        Err(err) if err.kind() != ErrorKind::IdInUse => Err(ApiError::change_unknown(
            "the node was added, but its URL may not have been recorded",
        )),
        result => result,
    }
}

/// A URL is recorded only after its member was committed, so current settings name no future member.
fn remove_former_members(main: &Group, settings: &mut Settings) {
    if let Some(members) = main.node.peers.roster.members() {
        settings.member_urls.retain(|id, _| members.contains(id));
    }
}

/// Whether the cluster cannot change its settings at all. It must still be able to add a member, whose URL
/// is then known only from the leader's address table.
fn rejects_settings(main: &Group, err: &ApiError) -> bool {
    matches!(err.kind(), ErrorKind::TooOld | ErrorKind::TooLarge)
        || (err.kind() != ErrorKind::IdInUse && main.local().inbox.progress().is_disk_full())
}
