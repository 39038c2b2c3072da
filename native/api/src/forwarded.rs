//! Serves the connection over which another node forwards requests (`forwarding`). Each is tried once,
//! at the replica on this node.

use super::backup::pins::take_step;
use super::forwarding::{self, ForwardedRequest, Head, Operation, Reply};
use super::group::{Attempt, Failure, Group, Origin, Served, TimeLimits, store_of};
use super::groups::Groups;
use super::ranges::{middle, usage};
use super::{Api, browse, maintenance, members, older_versions, room};
use crate::limits::{
    EXECUTED_WAIT, FORWARDED_BATCH, FORWARDED_QUEUE_WAIT, FORWARDED_REPLY_BYTES, LIST_BYTES,
    LIST_DEFAULT, REQUEST,
};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use raftwerk_channels::inbox::Query;
use raftwerk_channels::inbox::answer::QueryResult;
use raftwerk_core::ReadPath;
use raftwerk_kv::{Answer, KeyValue, Keys, OperationAnswer, Range, RangeResult, Request, Store};
use raftwerk_net::background;
use raftwerk_net::budget::ANSWERS;
use raftwerk_net::limits::{BUDGET_SMALL, FORWARDED_REQUESTS};
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;
use raftwerk_node::access::Caller;
use raftwerk_node::forward::Outcome;
use raftwerk_wire::access::Right;
use raftwerk_wire::frame::MAX_FRAME_BYTES;
use raftwerk_wire::problem::ErrorKind;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::pin::pin;
use tokio::time::timeout;

/// Serves the forwarded requests of another node until it or this one stops.
pub(super) async fn serve(api: &Api, upgrade: OnUpgrade) -> Option<()> {
    let (reader, mut writer) = tokio::io::split(TokioIo::new(upgrade.await.ok()?));
    let requests = forwarding::messages::<ForwardedRequest>(reader, MAX_FRAME_BYTES);
    let (groups, mut requests) = (&*api.groups, pin!(requests.peekable()));
    // d4c2f89d opens a separate connection for its streams.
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
    let attempt = match request.group {
        0 => execute(groups, &groups.main, request).await,
        number => match groups.with_replica(number) {
            Some(group) => execute(groups, &group, request).await,
            None => Err(ApiError::not_leader().into()),
        },
    };
    let error = match attempt {
        Ok(reply) if reply.answer.len() < FORWARDED_REPLY_BYTES / 2 => {
            return Reply { id, ..reply };
        }
        Ok(_) => too_large(),
        Err(Failure { outcome, error }) => match outcome {
            Outcome::NotLeader(_) => ApiError::not_leader(),
            _ => *error,
        },
    };
    Reply {
        id,
        problem: Some(error.json()),
        ..Reply::default()
    }
}

async fn execute(groups: &Groups, group: &Group, request: ForwardedRequest) -> Attempt<Reply> {
    if !request.head.is_empty() {
        let reply = Box::pin(perform(&groups.main, group, request)).await?;
        let performed = true;
        return Ok(Reply { performed, ..reply });
    }
    let limits = TimeLimits::new(FORWARDED_QUEUE_WAIT, REQUEST);
    if request.anonymous {
        let admitted = group.node.authorize(&Caller::Anonymous, |_| Ok(()));
        admitted.map_err(ApiError::from)?;
    }
    if request.command.is_empty() {
        let counted = group.lease_time_here(request.lease, request.renew, limits);
        let time = Box::pin(counted).await?;
        return Ok(Reply {
            seconds: time.seconds,
            revision: time.revision,
            has_copies: time.has_copies,
            ..Reply::default()
        });
    }
    decode(&request.command)?;
    let command = request.command[..].into();
    drop(request);
    Ok(written(&group.propose(command, limits).await?)?)
}

pub(super) fn head_of<O: DeserializeOwned>(
    main: &Group,
    request: &ForwardedRequest,
) -> Result<Head<O>, ApiError> {
    serde_json::from_slice(&request.head).map_err(|why| {
        let node = main.node.id;
        let why = format!("node {node} does not support this request ({why}). Nothing was done");
        ApiError::new(ErrorKind::TooOld, why)
    })
}

/// Waits for settings that are as new as those of the sender, which may have seen users change, or be
/// disabled.
pub(super) async fn catch_up(main: &Group, theirs: Option<u64>) -> Result<(), ApiError> {
    let is_behind = match theirs {
        Some(revision) => revision > main.node.settings().revision,
        None => main.node.local_settings.may_need_users(),
    };
    main.refresh_settings(is_behind).await
}

/// Executes an operation with the checks that a client of this node would meet.
async fn perform(
    main: &Group,
    group: &Group,
    request: ForwardedRequest,
) -> Result<Reply, ApiError> {
    let head = head_of(main, &request)?;
    catch_up(main, head.settings).await?;
    let origin = Origin {
        caller: &head.caller,
        forwarded: true,
        names_range: head.names_range,
        ..Origin::NODE
    };
    let check_root = || main.node.authorize(origin.caller, |rights| rights.root());
    match head.operation {
        Operation::Write { paged } => write(group, origin, &request.payload, paged).await,
        Operation::Range { path, range, long } => read(group, origin, path, range, long).await,
        Operation::KeepAlive(id) => leases(group, origin, Query::KeepAlive(id)).await,
        Operation::LeaseToChange(id) => leases(group, origin, Query::LeaseToChange(id)).await,
        Operation::StaleLease(id) => {
            let found = group.read_checked(origin, None, Query::LeaseToChange(id));
            match found.await?.split() {
                (QueryResult::Kept(lease), served) => json(served.with(lease)).await,
                _ => Err(ApiError::wrong_result()),
            }
        }
        Operation::Lease(id) => leases(group, origin, Query::Lease(id)).await,
        Operation::LeasesAfter(after) => leases(group, origin, Query::LeasesAfter(after)).await,
        Operation::Browse(asked) => json(browse::page(group, origin, asked).await?).await,
        Operation::Versions(asked) => json(browse::versions_of(group, origin, asked).await?).await,
        Operation::Change(wish) => {
            check_root()?;
            json(members::make_change(main, origin, &wish).await?).await
        }
        Operation::Backup(id, step) => {
            check_root()?;
            let answer = take_step(group, origin, id, step).await?;
            Ok(Reply {
                answer,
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
            json(members::hand_over(group, origin, to).await?).await
        }
    }
}

/// An entry that the members cannot read would stop them all.
fn decode(request: &[u8]) -> Result<Request, ApiError> {
    Request::decode(request).map_err(|why| {
        let why = format!("the leader cannot decode this request: {why}. Nothing was done");
        ApiError::new(ErrorKind::Damaged, why)
    })
}

fn too_large() -> ApiError {
    ApiError::outcome_unknown("the response is too large to forward")
}

/// The sender has counted the memory of a long answer, and so bounds those that are here at a time.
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
    let checked = group.check_command::<ApiError>(origin.caller, &command);
    checked.await?;
    let mut applied = group.write(origin, request.into()).await?;
    if !paged {
        return written(&applied);
    }
    // It is too late to refuse the transaction for lack of memory.
    let part = ANSWERS.wait(cut(&mut applied.answer, LIST_BYTES));
    let part = timeout(EXECUTED_WAIT, part).await.ok();
    if part.is_none() {
        cut(&mut applied.answer, 0);
    }
    let reply = written(&applied)?;
    let answer = part.unwrap_or_default().hold(reply.answer);
    Ok(Reply { answer, ..reply })
}

async fn read(
    group: &Group,
    origin: Origin<'_>,
    path: Option<ReadPath>,
    range: Range,
    long: bool,
) -> Result<Reply, ApiError> {
    let found = group.read(origin, path, Query::All).await?;
    let (store, served) = found.try_map(store_of)?.split();
    // Rights and map are now at least as new as what is read.
    let node = &group.node;
    node.authorize(origin.caller, |rights| {
        rights.keys(Right::Read, &range.keys)
    })?;
    group.check_store(origin, &store, &range.keys)?;
    let found = if is_quick(&store, &range) {
        store.read(&range)
    } else {
        let found = background::run(move || store.read(&range)).await;
        found.map_err(|_| ApiError::stopping())?
    };
    let mut answer = found.map_or_else(Answer::Refused, |found| answer_of(found, served.revision));
    if !long && cut(&mut answer, LIST_BYTES) > BUDGET_SMALL {
        let why = "the response requires the large-message connection";
        return Err(ApiError::new(ErrorKind::AnswerTooLarge, why));
    }
    encoded(served.with(answer), LIST_BYTES).await
}

/// Whether a read takes less time than handing it to another thread.
fn is_quick(store: &Store, range: &Range) -> bool {
    matches!(range.keys, Keys::One(_))
        || (range.revision == 0 && store.keys_read(&Range::of(range.keys.clone())) <= LIST_DEFAULT)
}

/// Keys in the form that the store can encode.
fn answer_of(found: RangeResult, revision: u64) -> Answer {
    Answer::Transaction {
        succeeded: true,
        revision,
        answers: vec![OperationAnswer::Range { revision, found }],
    }
}

/// The reply with an answer of the store, cut after so many bytes.
async fn encoded(mut served: Served<Answer>, most: usize) -> Result<Reply, ApiError> {
    let part = room(cut(&mut served.result, most)).await?;
    Ok(Reply::of(&served, part.hold(served.result.encode())))
}

async fn leases(group: &Group, origin: Origin<'_>, what: Query) -> Result<Reply, ApiError> {
    let found = group.read_checked(origin, Some(ReadPath::Leader), what);
    let (result, served) = found.await?.split();
    match result {
        QueryResult::Kept(lease) => json(served.with(lease)).await,
        QueryResult::Leases(list) => json(served.with(list)).await,
        QueryResult::Lease(None) => Ok(Reply::of(&served, Bytes::new())),
        QueryResult::Lease(Some(state)) => {
            let mut items = state.items;
            // The last one does not fit into the page, and so shows that there are more.
            items.truncate(fitting(&items, &mut 0, LIST_BYTES) + 1);
            let found = RangeResult {
                count: items.len() as u64,
                more: false,
                items,
            };
            let answer = answer_of(found, served.revision);
            Ok(Reply {
                seconds: Some(state.seconds_left),
                granted_seconds: state.lease.seconds,
                ..encoded(served.with(answer), usize::MAX).await?
            })
        }
        _ => Err(ApiError::wrong_result()),
    }
}

/// The reply with a result in JSON.
async fn json<T: Serialize>(served: Served<T>) -> Result<Reply, ApiError> {
    let text = serde_json::to_vec(&served.result).expect("all keys are texts");
    Ok(Reply::of(&served, room(text.len()).await?.hold(text)))
}

/// Leaves out what a transaction has read after so many bytes. Returns the bytes that it keeps.
fn cut(answer: &mut Answer, most: usize) -> usize {
    fn cut_all(answers: &mut [OperationAnswer], bytes: &mut usize, most: usize) {
        for answer in answers {
            match answer {
                OperationAnswer::Range { found, .. } => {
                    let fit = fitting(&found.items, bytes, most);
                    found.more |= fit < found.items.len();
                    found.items.truncate(fit);
                }
                OperationAnswer::Transaction { answers, .. } => cut_all(answers, bytes, most),
                OperationAnswer::Put { .. } | OperationAnswer::Deleted { .. } => {}
            }
        }
    }
    let mut bytes = 0;
    if let Answer::Transaction { answers, .. } = answer {
        cut_all(answers, &mut bytes, most);
    }
    bytes
}

/// How many of these begin before `bytes` has reached `most`. Adds their lengths.
fn fitting(items: &[KeyValue], bytes: &mut usize, most: usize) -> usize {
    let mut count = 0;
    while *bytes < most
        && let Some(item) = items.get(count)
    {
        // The numbers of a key take room, too.
        *bytes += item.key.len() + item.value.len() + 32;
        count += 1;
    }
    count
}
