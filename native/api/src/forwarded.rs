//! Serves the connection over which another node sends writes and questions about leases.

use super::group::Attempt;
use super::groups::Groups;
use futures_util::{StreamExt, stream};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use raftwerk_net::forwarding;
use raftwerk_net::forwarding::{ForwardedRequest, Reply};
use raftwerk_net::limits::{FORWARDED_BATCH, FORWARDED_REPLY_BYTES, FORWARDED_REQUESTS};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::frame::MAX_FRAME_BYTES;
use std::pin::pin;

/// Serves the forwarded requests of another node until it or this one stops.
pub(super) async fn serve(groups: &Groups, upgrade: OnUpgrade) -> Option<()> {
    let (reader, mut writer) = tokio::io::split(TokioIo::new(upgrade.await.ok()?));
    let replies = forwarding::messages(reader, MAX_FRAME_BYTES)
        .take_until(groups.main.closed())
        .map(|request| reply(groups, request))
        .buffer_unordered(FORWARDED_REQUESTS as usize)
        .chain(stream::iter([Reply::default()]));
    let mut batches = pin!(replies.ready_chunks(FORWARDED_BATCH));
    loop {
        forwarding::write(&mut writer, &forwarding::encode(batches.next().await?)).await?;
    }
}

async fn reply(groups: &Groups, request: ForwardedRequest) -> Reply {
    let id = request.id;
    let attempt = match request.group {
        0 => groups.main.run(request).await,
        number => match groups.with_replica(number) {
            Some(group) => group.run(request).await,
            None => Attempt::NotExecuted(ApiError::not_leader()),
        },
    };
    let error = match attempt {
        Attempt::Answered(Ok(reply)) if reply.answer.len() < FORWARDED_REPLY_BYTES / 2 => {
            return Reply { id, ..reply };
        }
        Attempt::Answered(Ok(_)) => {
            ApiError::outcome_unknown("the answer is too large to be passed on")
        }
        Attempt::NotLeader { .. } => ApiError::not_leader(),
        Attempt::Answered(Err(error)) | Attempt::NotExecuted(error) | Attempt::Unknown(error) => {
            error
        }
    };
    Reply {
        id,
        problem: Some(error.json()),
        ..Reply::default()
    }
}
