//! Serves the requests that other nodes forward. They take the same path as local requests, except that
//! they are never routed again. Only a request that names its next hop is passed on (`relay`).

use crate::forwarding;
use crate::forwarding::{ForwardedRequest, ForwardedResponse};
use crate::limits::{FORWARD_TIMEOUT, FORWARDED_BATCH, FORWARDED_REPLY_BYTES, LIST_BYTES};
use crate::problems;
use crate::service::backup::pins::execute_step;
use crate::service::compaction::compaction_steps;
use crate::service::digest::digest;
use crate::service::group::{GroupHandle, RequestContext, Served};
use crate::service::groups::GroupRouter;
use crate::service::messages::{ForwardedHead, ForwardedOperation};
use crate::service::ranges::{midpoint, usage};
use crate::service::relay::Relayer;
use crate::service::{Lookup, browse, folders, members, page_bytes, relay};
use futures_util::{StreamExt, stream};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use raftwerk_channels::call::TrafficClass;
use raftwerk_channels::inbox::ReadQuery;
use raftwerk_core::ReadPath;
use raftwerk_kv::{
    Command, CommandResult, KeyValue, Lease, OperationResult, Range, RangeResult, Request,
};
use raftwerk_net::background;
use raftwerk_net::budget::response;
use raftwerk_net::limits::{BUDGET_SMALL, FORWARDED_REQUESTS};
use raftwerk_net::problem::ApiError;
use raftwerk_node::AppliedWrite;
use raftwerk_node::access::Caller;
use raftwerk_node::admission::node_key::{Proof, Response, Stance, Tag};
use raftwerk_peers::proofs::Pending;
use raftwerk_wire::frame::MAX_FRAME_BYTES;
use raftwerk_wire::ids::{GroupId, NodeId};
use raftwerk_wire::problem::ErrorKind;
use serde::Serialize;
use std::future::ready;
use std::pin::pin;
use tokio::io::AsyncReadExt;
use tokio::time::timeout;

/// Serves the forwarded requests of another node until it or this one stops.
pub(crate) async fn serve(
    groups: &GroupRouter,
    pending: Pending,
    upgrade: OnUpgrade,
) -> Option<()> {
    let (mut reader, mut writer) = tokio::io::split(TokioIo::new(upgrade.await.ok()?));
    let peers = &groups.node.peers;
    let is_proven = match pending {
        Pending::Certified => true,
        Pending::Unproven => false,
        Pending::Challenged(exchange) => {
            let proof = timeout(FORWARD_TIMEOUT, reader.read_u128())
                .await
                .ok()?
                .ok()?;
            peers.verify(&exchange, Response::with_proof(Tag(proof))) == Proof::Connection
        }
    };
    if !is_proven && !peers.stance().accepts_unproven() {
        return forwarding::write(
            &mut writer,
            &forwarding::encode([ForwardedResponse::default()]),
        )
        .await;
    }
    let requests = forwarding::messages::<ForwardedRequest>(reader, MAX_FRAME_BYTES);
    let relayer = Relayer::new(&groups.node);
    let replies = requests
        .take_until(groups.main.closed())
        // Authentication may have been enabled since the connection was opened.
        .take_while(|_| ready(is_proven || peers.stance() != Stance::Strict))
        .map(|request| reply(groups, (&relayer, is_proven), request))
        .buffer_unordered(FORWARDED_REQUESTS as usize);
    // The last response has the default ID, 0. It tells the peer that the requests that are still
    // without a response were not executed.
    let replies = replies.chain(stream::iter([ForwardedResponse::default()]));
    let mut batches = pin!(replies.ready_chunks(FORWARDED_BATCH));
    loop {
        forwarding::write(&mut writer, &forwarding::encode(batches.next().await?)).await?;
    }
}

/// A result may use half of the largest reply.
const MAX_RESULT_BYTES: usize = FORWARDED_REPLY_BYTES / 2;

/// Executes a request, and returns its result or error as a response with the request's ID.
async fn reply(
    groups: &GroupRouter,
    (relayer, is_proven): (&Relayer, bool),
    mut request: ForwardedRequest,
) -> ForwardedResponse {
    let id = request.id;
    let result = match request.relay_to.take() {
        Some(node) => {
            let relay = async {
                if !is_proven {
                    check_unproven_relay(groups).await?;
                }
                relayer.pass_on(NodeId(node), request).await
            };
            Box::pin(relay).await
        }
        None => execute(groups, request).await,
    };
    let error = match result {
        Ok(reply) if reply.result.len() < MAX_RESULT_BYTES => {
            return ForwardedResponse { id, ..reply };
        }
        Ok(_) => too_large(),
        Err(error) if error.kind() == ErrorKind::StaleSettings => {
            ApiError::new(forwarding::STALE_SETTINGS_ON_WIRE, &error.problem().detail)
        }
        // The sender retries after this kind, and by then knows to choose another replica.
        Err(error) if error.kind() == ErrorKind::Diverged => {
            ApiError::new(ErrorKind::NoLeader, &error.problem().detail)
        }
        Err(error) => error,
    };
    ForwardedResponse {
        id,
        problem: Some(error.json()),
        ..ForwardedResponse::default()
    }
}

/// The next node will see this node's proof, so it cannot notice that the sender has none. This node
/// may not know yet that authentication is enabled.
async fn check_unproven_relay(groups: &GroupRouter) -> Result<(), ApiError> {
    groups.main.sync_settings(RequestContext::NODE).await?;
    match groups.node.peers.stance().accepts_unproven() {
        true => Ok(()),
        false => Err(problems::no_leader()),
    }
}

/// Executes one forwarded request on the local replica of its group.
async fn execute(
    groups: &GroupRouter,
    request: ForwardedRequest,
) -> Result<ForwardedResponse, ApiError> {
    let group = match GroupId(request.group) {
        raftwerk_node::node::MAIN => groups.main.clone(),
        number => groups
            .with_replica(number)
            .ok_or_else(problems::not_leader)?,
    };
    // Unless the request has a `head` (see below), its sender has already authorized the user, so
    // it runs with full permissions here. An anonymous request is checked again, because the sender
    // may not know yet that authentication is enabled.
    let caller = if request.anonymous {
        Caller::Anonymous
    } else {
        // This caller has all permissions.
        Caller::Supervisor
    };
    let origin = RequestContext {
        caller: &caller,
        forwarded: true,
        unconfirmed_settings: request.settings,
        // After a read in a range, the sender updates its users and roles from `main` itself.
        skips_settings_sync: true,
        ..RequestContext::NODE
    };
    // `head` holds a caller and an operation as JSON, which this node authorizes itself. A request
    // without it is a plain write or a lease lookup.
    if !request.head.is_empty() {
        let (reply, reservation) =
            response::scope(Box::pin(perform(&groups.main, &group, origin, request))).await;
        let mut reply = reply?;
        // If memory was reserved for a large result, hold it until the result has been sent.
        if reservation.is_counted() {
            reply.result = reservation.attach_to(reply.result);
        }
        return Ok(reply);
    }
    // The sender believes that authentication is disabled, which may no longer be true.
    if request.anonymous {
        groups.main.refresh_settings_if_stale().await?;
        group.node.check_authenticated(&caller)?;
    }
    // Without a command, the request is a lease lookup.
    if request.command.is_empty() {
        return Box::pin(time_to_live(&group, origin, request.lease)).await;
    }
    // Decoding the write also validates it.
    let changes_settings = matches!(
        decode_write(&request.command)?.command,
        Command::SetSettings { .. }
    );
    // Copy the command, and release the receive buffer before waiting for the commit.
    let command = request.command[..].into();
    drop(request);
    let applied = group.propose(origin, command, TrafficClass::Small).await?;
    if changes_settings
        && matches!(
            applied.result,
            CommandResult::Compared {
                succeeded: false,
                ..
            }
        )
    {
        group.node.access_queue.on_forwarded_conflict();
    }
    written(&applied)
}

/// Returns a lease's remaining TTL, and whether it has copies in other groups.
async fn time_to_live(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    lease: i64,
) -> Result<ForwardedResponse, ApiError> {
    let found = Lookup::time_to_live(lease).run_in(group, origin).await?;
    Ok(ForwardedResponse {
        seconds: found.result.seconds,
        has_copies: found.result.has_copies,
        ..found.reply(Vec::new())
    })
}

/// Parses the caller and operation of a request. Only a newer version can have sent a head that
/// this node cannot parse, so the error says that this node is too old.
fn decode_head(main: &GroupHandle, request: &ForwardedRequest) -> Result<ForwardedHead, ApiError> {
    serde_json::from_slice(&request.head).map_err(|err| {
        let node = main.node.id;
        let message =
            format!("node {node} does not support this request ({err}). Nothing was done");
        ApiError::new(ErrorKind::TooOld, message)
    })
}

/// Waits until the local users and roles are at least as new as those with which the sender
/// identified the caller. `sender_revision` is `None` if the sender believes that authentication is
/// disabled.
async fn catch_up(main: &GroupHandle, sender_revision: Option<u64>) -> Result<(), ApiError> {
    let is_behind = match sender_revision {
        Some(revision) => revision > main.node.settings().revision,
        // If this node believes that authentication is enabled, one of the two nodes is outdated.
        None => main.node.local_settings.may_require_auth(),
    };
    if is_behind {
        main.fetch_latest_settings().await
    } else {
        main.refresh_settings_if_stale().await
    }
}

/// Executes an operation with the same checks as for a local client.
async fn perform(
    main: &GroupHandle,
    group: &GroupHandle,
    origin: RequestContext<'_>,
    request: ForwardedRequest,
) -> Result<ForwardedResponse, ApiError> {
    let mut head = decode_head(main, &request)?;
    if let Caller::User(.., until) = &mut head.caller {
        *until = head.valid_until;
    }
    catch_up(main, head.settings).await?;
    let origin = RequestContext {
        caller: &head.caller,
        has_explicit_range: head.names_range,
        ticket: head.ticket.as_ref(),
        ..origin
    };
    let check_root = || {
        main.node
            .authorize(origin.caller, |permissions| permissions.root())
    };
    match head.operation {
        ForwardedOperation::Write { paged } => write(group, origin, &request.payload, paged).await,
        ForwardedOperation::Range { path, range, large } => {
            read(group, origin, path, range, large).await
        }
        ForwardedOperation::KeepAlive(id) => lease(group, origin, ReadQuery::KeepAlive(id)).await,
        ForwardedOperation::LeaseToChange(id) => {
            lease(group, origin, ReadQuery::LeaseToChange(id)).await
        }
        ForwardedOperation::Lease(id) => lease_with_keys(group, origin, id).await,
        ForwardedOperation::LeasesAfter(after) => {
            json(Lookup::leases(after).run_in(group, origin).await?).await
        }
        ForwardedOperation::Browse(query) => {
            large_json(browse::page(group, origin, query).await?).await
        }
        ForwardedOperation::Versions(query) => {
            large_json(browse::versions_of(group, origin, query).await?).await
        }
        ForwardedOperation::Change(requested) => {
            check_root()?;
            json(members::make_change(main, origin, &requested).await?).await
        }
        ForwardedOperation::Backup(id, step) => {
            check_root()?;
            let result = execute_step(group, origin, id, step).await?;
            Ok(ForwardedResponse {
                result,
                ..ForwardedResponse::default()
            })
        }
        ForwardedOperation::Digest(request) => {
            check_root()?;
            let digest = digest(main, request).await?;
            Ok(ForwardedResponse {
                result: serde_json::to_vec(&digest).expect("only numbers").into(),
                ..ForwardedResponse::default()
            })
        }
        ForwardedOperation::FindLeader => {
            check_root()?;
            json(relay::confirmed_leader(group, origin).await?).await
        }
        ForwardedOperation::Midpoint(keys) => {
            check_root()?;
            json(midpoint(group, origin, keys).await?).await
        }
        ForwardedOperation::Usage(parts) => {
            check_root()?;
            json(usage(group, origin, parts).await?).await
        }
        ForwardedOperation::Folders(prefix) => {
            check_root()?;
            large_json(folders::of_group(group, origin, prefix).await?).await
        }
        ForwardedOperation::CompactionSteps(revision) => {
            check_root()?;
            json(compaction_steps(group, origin, revision).await?).await
        }
        ForwardedOperation::Transfer(to) => {
            check_root()?;
            json(members::transfer_leadership(group, origin, to).await?).await
        }
    }
}

/// Decodes a write. This must precede proposing it, because an undecodable log entry would stop
/// every member.
fn decode_write(request: &[u8]) -> Result<Request, ApiError> {
    Request::decode(request).map_err(|err| {
        let message = format!("the leader cannot decode this request: {err}. Nothing was done");
        ApiError::new(ErrorKind::Damaged, message)
    })
}

fn too_large() -> ApiError {
    problems::outcome_unknown("the response is too large to forward")
}

/// Encodes the result of a write. This reserves no memory. The sending node has reserved memory for
/// a large response, which also limits how many such responses this node holds at once.
fn written(applied: &AppliedWrite) -> Result<ForwardedResponse, ApiError> {
    if applied.result.value_bytes() >= MAX_RESULT_BYTES as u64 {
        return Err(too_large());
    }
    Ok(ForwardedResponse {
        result: applied.result.encode().into(),
        term: applied.term,
        index: applied.index,
        ..ForwardedResponse::default()
    })
}

/// Authorizes and proposes a forwarded write. If `paged`, its reads return at most one page.
async fn write(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    request: &[u8],
    paged: bool,
) -> Result<ForwardedResponse, ApiError> {
    let command = decode_write(request)?.command;
    group.check_command(origin.caller, &command)?;
    let write = group.write_command(origin, &command, request.into(), TrafficClass::Small);
    let mut applied = write.await?;
    if paged {
        // Truncate the reads to one page, and reserve memory for that page. The write has been
        // executed, so a lack of memory must not fail it. In that case `max_bytes` is 0, and the
        // second truncation drops all keys from the response.
        let needed_bytes = truncate_reads(&mut applied.result, LIST_BYTES);
        // This call reserves the memory, and returns how many bytes the response may hold.
        let max_bytes = page_bytes(needed_bytes).await;
        truncate_reads(&mut applied.result, max_bytes);
    }
    written(&applied)
}

/// Reads a page of keys. Unless `large` is set, a large result is rejected, so that the sender
/// repeats the read on its connection for large responses.
async fn read(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    path: Option<ReadPath>,
    range: Range,
    large: bool,
) -> Result<ForwardedResponse, ApiError> {
    let (found, served) = Lookup::page(path, range)
        .run_in(group, origin)
        .await?
        .split();
    let mut result = found.map_or_else(CommandResult::Rejected, |found| {
        result_of(found, served.revision)
    });
    if !large && truncate_reads(&mut result, LIST_BYTES) > BUDGET_SMALL {
        let message = "the response requires the large-message connection";
        return Err(ApiError::new(ErrorKind::AnswerTooLarge, message));
    }
    encoded(served.with(result), LIST_BYTES).await
}

/// Wraps the result of a read in a transaction result, because only a [`CommandResult`] has a
/// binary encoding.
fn result_of(found: RangeResult, revision: u64) -> CommandResult {
    CommandResult::Transaction {
        succeeded: true,
        revision,
        results: vec![OperationResult::Range { revision, found }],
    }
}

/// Encodes a store result, truncated to about `max_bytes`.
async fn encoded(
    mut served: Served<CommandResult>,
    max_bytes: usize,
) -> Result<ForwardedResponse, ApiError> {
    response::reserve(truncate_reads(&mut served.result, max_bytes)).await?;
    Ok(served.reply(served.result.encode()))
}

/// Renews or looks up a lease, as `query` says, and returns it as JSON.
async fn lease(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    query: ReadQuery,
) -> Result<ForwardedResponse, ApiError> {
    json(
        group
            .read_checked(origin, Some(ReadPath::Leader), query)
            .await?
            .typed::<Option<Lease>>(),
    )
    .await
}

/// Returns a lease's TTL and first page of keys, or an empty response if it does not exist.
async fn lease_with_keys(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    id: i64,
) -> Result<ForwardedResponse, ApiError> {
    let (state, served) = Lookup::lease(id).run_in(group, origin).await?.split();
    let Some(state) = state else {
        return Ok(served.reply(Vec::new()));
    };
    let mut items = state.items;
    // Keep one key more than fits in a page, so that the receiver can tell that the list is
    // truncated.
    let mut used_bytes = 0;
    items.truncate(count_fitting(&items, &mut used_bytes, LIST_BYTES) + 1);
    let result = result_of(
        RangeResult {
            count: items.len() as u64,
            more: false,
            items,
        },
        served.revision,
    );
    Ok(ForwardedResponse {
        seconds: Some(state.seconds_left),
        granted_seconds: state.lease.seconds,
        // Do not truncate again, which would drop the extra key.
        ..encoded(served.with(result), usize::MAX).await?
    })
}

/// The reply with a result in JSON.
async fn json<T: Serialize>(served: Served<T>) -> Result<ForwardedResponse, ApiError> {
    json_reply(served.map(to_json)).await
}

/// Like [`json`], for a result that may have megabytes of keys and values.
async fn large_json<T: Serialize + Send + 'static>(
    served: Served<T>,
) -> Result<ForwardedResponse, ApiError> {
    let encoded = background::run(move || served.map(to_json)).await;
    json_reply(encoded?).await
}

fn to_json(result: impl Serialize) -> Vec<u8> {
    serde_json::to_vec(&result).expect("all map keys are strings")
}

async fn json_reply(served: Served<Vec<u8>>) -> Result<ForwardedResponse, ApiError> {
    let (text, served) = served.split();
    // Wait for memory without a timeout. The result may be that of a membership change, which has
    // been executed by now and so can no longer be rejected.
    response::wait(text.len()).await;
    Ok(served.reply(text))
}

/// Truncates a transaction's reads to about `max_bytes` in total. Returns the size of what is left.
fn truncate_reads(result: &mut CommandResult, max_bytes: usize) -> usize {
    fn truncate_all(results: &mut [OperationResult], bytes: &mut usize, max_bytes: usize) {
        for result in results {
            match result {
                OperationResult::Range { found, .. } => {
                    let fit = count_fitting(&found.items, bytes, max_bytes);
                    found.more |= fit < found.items.len();
                    found.items.truncate(fit);
                }
                OperationResult::Transaction { results, .. } => {
                    truncate_all(results, bytes, max_bytes)
                }
                OperationResult::Put { .. } | OperationResult::Deleted { .. } => {}
            }
        }
    }
    let mut bytes = 0;
    if let CommandResult::Transaction { results, .. } = result {
        truncate_all(results, &mut bytes, max_bytes);
    }
    bytes
}

/// Adds the sizes of `items` to `used_bytes` until that reaches `max_bytes`, and returns how many
/// items were added. The last of them may cross the limit.
fn count_fitting(items: &[KeyValue], used_bytes: &mut usize, max_bytes: usize) -> usize {
    let mut count = 0;
    while *used_bytes < max_bytes
        && let Some(item) = items.get(count)
    {
        // 32 bytes allow for the key's revisions, version and lease.
        *used_bytes += item.key.len() + item.value.len() + 32;
        count += 1;
    }
    count
}
