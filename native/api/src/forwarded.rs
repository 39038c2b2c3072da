//! Serves the requests that other nodes forward. They take the same path as local requests, except that
//! they are never forwarded again.

use super::backup::pins::take_step;
use super::forwarding::{self, ForwardedRequest, Head, Operation, Reply};
use super::group::{Group, Origin, Served};
use super::groups::Groups;
use super::ranges::{middle, usage};
use super::{Api, browse, comparison, maintenance, members, older_versions};
use crate::limits::{FORWARDED_BATCH, FORWARDED_REPLY_BYTES, LIST_BYTES};
use crate::service::Lookup;
use futures_util::{StreamExt, stream};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use raftwerk_channels::call::Lane;
use raftwerk_channels::inbox::Query;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Answer, KeyValue, Lease, OperationAnswer, Range, RangeResult, Request};
use raftwerk_net::budget::response;
use raftwerk_net::limits::{BUDGET_SMALL, FORWARDED_REQUESTS};
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;
use raftwerk_node::access::Caller;
use raftwerk_wire::frame::MAX_FRAME_BYTES;
use raftwerk_wire::problem::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::pin::pin;

/// Serves the forwarded requests of another node until it or this one stops.
pub(super) async fn serve(api: &Api, upgrade: OnUpgrade) -> Option<()> {
    let (reader, mut writer) = tokio::io::split(TokioIo::new(upgrade.await.ok()?));
    let requests = forwarding::messages::<ForwardedRequest>(reader, MAX_FRAME_BYTES);
    let groups = &*api.groups;
    let mut requests = pin!(requests.peekable());
    // Release d4c2f89d opens a separate connection for its streams.
    let has_streams = tokio::select! {
        first = requests.as_mut().peek() => first?.step.is_some(),
        () = groups.main.closed() => false,
    };
    let replies = if has_streams {
        older_versions::replies(api, requests).left_stream()
    } else {
        requests
            .take_until(groups.main.closed())
            .map(|request| reply(groups, request))
            .buffer_unordered(FORWARDED_REQUESTS as usize)
            .right_stream()
    };
    let replies = replies.chain(stream::iter([Reply::default()]));
    let mut batches = pin!(replies.ready_chunks(FORWARDED_BATCH));
    loop {
        forwarding::write(&mut writer, &forwarding::encode(batches.next().await?)).await?;
    }
}

async fn reply(groups: &Groups, request: ForwardedRequest) -> Reply {
    let id = request.id;
    let error = match execute(groups, request).await {
        Ok(reply) if reply.answer.len() < FORWARDED_REPLY_BYTES / 2 => {
            return Reply { id, ..reply };
        }
        Ok(_) => too_large(),
        Err(error) if error.kind() == ErrorKind::StaleSettings => {
            ApiError::new(forwarding::STALE_SETTINGS, &error.problem().detail)
        }
        Err(error) => error,
    };
    Reply {
        id,
        problem: Some(error.json()),
        ..Reply::default()
    }
}

async fn execute(groups: &Groups, request: ForwardedRequest) -> Result<Reply, ApiError> {
    let group = match request.group {
        0 => groups.main.clone(),
        number => groups
            .with_replica(number)
            .ok_or_else(ApiError::not_leader)?,
    };
    let origin = Origin {
        forwarded: true,
        unconfirmed: request.settings,
        skips_confirmation: true,
        ..Origin::NODE
    };
    if !request.head.is_empty() {
        let (reply, part) =
            response::scope(Box::pin(perform(&groups.main, &group, origin, request))).await;
        let mut reply = Reply {
            performed: true,
            ..reply?
        };
        if part.is_counted() {
            reply.answer = part.hold(reply.answer);
        }
        return Ok(reply);
    }
    if request.anonymous {
        group.confirm_anonymous(&Caller::Anonymous).await?;
        groups.main.refresh_settings(false).await?;
        group.node.authorize(&Caller::Anonymous, |_| Ok(()))?;
    }
    if request.command.is_empty() {
        return Box::pin(time_to_live(&group, origin, request.lease, request.renew)).await;
    }
    decode(&request.command)?;
    let command = request.command[..].into();
    drop(request);
    written(&group.propose(origin, command, Lane::Small).await?)
}

/// Returns a lease's TTL. Only release d4c2f89d sets `renew`, after checking permissions itself.
async fn time_to_live(
    group: &Group,
    origin: Origin<'_>,
    lease: i64,
    renew: bool,
) -> Result<Reply, ApiError> {
    let found = if renew {
        let found = group
            .read(origin, Some(ReadPath::Leader), &Query::KeepAlive(lease))
            .await?;
        found.typed::<Option<Lease>>().map(|lease| {
            lease.map_or((None, false), |lease| {
                (Some(lease.seconds), lease.copies.is_some())
            })
        })
    } else {
        Lookup::time_to_live(lease)
            .at(group, origin)
            .await?
            .map(|ttl| (ttl.seconds, ttl.has_copies))
    };
    let (seconds, has_copies) = found.result;
    Ok(Reply {
        seconds,
        has_copies,
        ..found.reply(Vec::new())
    })
}

pub(super) fn head_of<O: DeserializeOwned>(
    main: &Group,
    request: &ForwardedRequest,
) -> Result<Head<O>, ApiError> {
    serde_json::from_slice(&request.head).map_err(|err| {
        let node = main.node.id;
        let message =
            format!("node {node} does not support this request ({err}). Nothing was done");
        ApiError::new(ErrorKind::TooOld, message)
    })
}

/// Waits until the local settings are as new as the sender's, in which users may have changed.
pub(super) async fn catch_up(main: &Group, sender_revision: Option<u64>) -> Result<(), ApiError> {
    let is_behind = match sender_revision {
        Some(revision) => revision > main.node.settings().revision,
        None => main.node.local_settings.may_need_users(),
    };
    main.refresh_settings(is_behind).await
}

/// Executes an operation with the same checks as for a local client.
async fn perform(
    main: &Group,
    group: &Group,
    origin: Origin<'_>,
    request: ForwardedRequest,
) -> Result<Reply, ApiError> {
    let head = head_of(main, &request)?;
    catch_up(main, head.settings).await?;
    let origin = Origin {
        caller: &head.caller,
        names_range: head.names_range,
        ticket: head.ticket.as_ref(),
        ..origin
    };
    let check_root = || {
        main.node
            .authorize(origin.caller, |permissions| permissions.root())
    };
    match head.operation {
        Operation::Write { paged } => write(group, origin, &request.payload, paged).await,
        Operation::Range { path, range, large } => read(group, origin, path, range, large).await,
        Operation::KeepAlive(id) => {
            lease(group, origin, Some(ReadPath::Leader), Query::KeepAlive(id)).await
        }
        Operation::LeaseToChange(id) => {
            lease(
                group,
                origin,
                Some(ReadPath::Leader),
                Query::LeaseToChange(id),
            )
            .await
        }
        Operation::StaleLease(id) => lease(group, origin, None, Query::LeaseToChange(id)).await,
        Operation::Lease(id) => lease_with_keys(group, origin, id).await,
        Operation::LeasesAfter(after) => json(Lookup::leases(after).at(group, origin).await?).await,
        Operation::Browse(query) => json(browse::page(group, origin, query).await?).await,
        Operation::Versions(query) => json(browse::versions_of(group, origin, query).await?).await,
        Operation::Change(requested) => {
            check_root()?;
            json(members::make_change(main, origin, &requested).await?).await
        }
        Operation::Backup(id, step) => {
            check_root()?;
            let answer = take_step(group, origin, id, step).await?;
            Ok(Reply {
                answer,
                ..Reply::default()
            })
        }
        Operation::Digest(request) => {
            check_root()?;
            let digest = comparison::digest(main, request).await?;
            Ok(Reply {
                answer: serde_json::to_vec(&digest).expect("only numbers").into(),
                ..Reply::default()
            })
        }
        Operation::Middle(keys) => {
            check_root()?;
            json(middle(group, origin, keys).await?).await
        }
        Operation::Usage(parts) => {
            check_root()?;
            json(usage(group, origin, parts).await?).await
        }
        Operation::CompactionSteps(revision) => {
            check_root()?;
            json(maintenance::compaction_steps(group, origin, revision).await?).await
        }
        Operation::Transfer(to) => {
            check_root()?;
            json(members::transfer_leadership(group, origin, to).await?).await
        }
    }
}

/// Validates a request before it is proposed, because an undecodable entry would stop every member.
fn decode(request: &[u8]) -> Result<Request, ApiError> {
    Request::decode(request).map_err(|err| {
        let message = format!("the leader cannot decode this request: {err}. Nothing was done");
        ApiError::new(ErrorKind::Damaged, message)
    })
}

fn too_large() -> ApiError {
    ApiError::outcome_unknown("the response is too large to forward")
}

/// The sender has reserved memory for a large response, which also bounds how many exist here.
fn written(applied: &AppliedWrite) -> Result<Reply, ApiError> {
    if applied.answer.value_bytes() >= FORWARDED_REPLY_BYTES as u64 / 2 {
        return Err(too_large());
    }
    Ok(Reply {
        answer: applied.answer.encode().into(),
        term: applied.term,
        index: applied.index,
        ..Reply::default()
    })
}

async fn write(
    group: &Group,
    origin: Origin<'_>,
    request: &[u8],
    paged: bool,
) -> Result<Reply, ApiError> {
    let command = decode(request)?.command;
    group.check_command(origin.caller, &command)?;
    let write = group.write_command(origin, &command, request.into(), Lane::Small);
    let mut applied = write.await?;
    if paged {
        let max_bytes =
            crate::txn::page_bytes(truncate_reads(&mut applied.answer, LIST_BYTES)).await;
        truncate_reads(&mut applied.answer, max_bytes);
    }
    written(&applied)
}

async fn read(
    group: &Group,
    origin: Origin<'_>,
    path: Option<ReadPath>,
    range: Range,
    large: bool,
) -> Result<Reply, ApiError> {
    let (found, served) = Lookup::page(path, range).at(group, origin).await?.split();
    let mut answer = found.map_or_else(Answer::Refused, |found| result_of(found, served.revision));
    if !large && truncate_reads(&mut answer, LIST_BYTES) > BUDGET_SMALL {
        let message = "the response requires the large-message connection";
        return Err(ApiError::new(ErrorKind::AnswerTooLarge, message));
    }
    encoded(served.with(answer), LIST_BYTES).await
}

/// Wraps a range result in a transaction result, which is the form that the store can encode.
fn result_of(found: RangeResult, revision: u64) -> Answer {
    Answer::Transaction {
        succeeded: true,
        revision,
        answers: vec![OperationAnswer::Range { revision, found }],
    }
}

/// Encodes a store result, truncated to about `max_bytes`.
async fn encoded(mut served: Served<Answer>, max_bytes: usize) -> Result<Reply, ApiError> {
    response::reserve(truncate_reads(&mut served.result, max_bytes)).await?;
    Ok(served.reply(served.result.encode()))
}

async fn lease(
    group: &Group,
    origin: Origin<'_>,
    path: Option<ReadPath>,
    query: Query,
) -> Result<Reply, ApiError> {
    json(
        group
            .read_checked(origin, path, query)
            .await?
            .typed::<Option<Lease>>(),
    )
    .await
}

async fn lease_with_keys(group: &Group, origin: Origin<'_>, id: i64) -> Result<Reply, ApiError> {
    let (state, served) = Lookup::lease(id).at(group, origin).await?.split();
    let Some(state) = state else {
        return Ok(served.reply(Vec::new()));
    };
    let mut items = state.items;
    // One key beyond the page shows that there are more.
    items.truncate(count_fitting(&items, &mut 0, LIST_BYTES) + 1);
    let answer = result_of(
        RangeResult {
            count: items.len() as u64,
            more: false,
            items,
        },
        served.revision,
    );
    Ok(Reply {
        seconds: Some(state.seconds_left),
        granted_seconds: state.lease.seconds,
        ..encoded(served.with(answer), usize::MAX).await?
    })
}

/// The reply with a result in JSON.
async fn json<T: Serialize>(served: Served<T>) -> Result<Reply, ApiError> {
    let text = serde_json::to_vec(&served.result).expect("all map keys are strings");
    // A membership change has been executed by now, so it can no longer be rejected.
    response::wait(text.len()).await;
    Ok(served.reply(text))
}

/// Truncates a transaction's reads to about `max_bytes`. Returns the remaining size.
fn truncate_reads(answer: &mut Answer, max_bytes: usize) -> usize {
    fn truncate_all(answers: &mut [OperationAnswer], bytes: &mut usize, max_bytes: usize) {
        for answer in answers {
            match answer {
                OperationAnswer::Range { found, .. } => {
                    let fit = count_fitting(&found.items, bytes, max_bytes);
                    found.more |= fit < found.items.len();
                    found.items.truncate(fit);
                }
                OperationAnswer::Transaction { answers, .. } => {
                    truncate_all(answers, bytes, max_bytes)
                }
                OperationAnswer::Put { .. } | OperationAnswer::Deleted { .. } => {}
            }
        }
    }
    let mut bytes = 0;
    if let Answer::Transaction { answers, .. } = answer {
        truncate_all(answers, &mut bytes, max_bytes);
    }
    bytes
}

/// The number of items that start before `bytes` reaches `max_bytes`. Adds their sizes to `bytes`.
fn count_fitting(items: &[KeyValue], bytes: &mut usize, max_bytes: usize) -> usize {
    let mut count = 0;
    while *bytes < max_bytes
        && let Some(item) = items.get(count)
    {
        // 32 bytes allow for the key's revisions, version and lease.
        *bytes += item.key.len() + item.value.len() + 32;
        count += 1;
    }
    count
}
