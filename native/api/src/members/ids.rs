//! `POST /v1/cluster/ids`: reserves an id for a node that joins without one.
//!
//! The counter is replicated, so no id is given twice. A node that dies before it has stored its id
//! leaves only a gap: it becomes a member by a second request.

use crate::group::Group;
use crate::limits::MAX_NODE_ID;
use crate::{Answer, json};
use axum::extract::State;
use axum::http::StatusCode;
use raftwerk_net::problem::ApiError;
use raftwerk_node::settings::Settings;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;

/// Answers with the id.
pub async fn reserve(State(main): State<Arc<Group>>) -> Answer {
    let members = main.status_with_members().await?.members;
    let next = |settings: &mut Settings| {
        let (links, roster) = (&main.node.peers.links, &main.node.peers.roster);
        let known = members.iter().map(|member| member.id).chain(links.ids());
        settings.last_id = roster.used().next_free(known, settings.last_id);
        if settings.last_id > MAX_NODE_ID {
            return Err(ApiError::new(
                ErrorKind::NotPossible,
                "no unused node IDs remain",
            ));
        }
        Ok(settings.last_id)
    };
    Ok(json(StatusCode::OK, &main.change_settings(next).await?))
}
