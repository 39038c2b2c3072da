//! `POST /v1/restore`: one step of restoring a whole backup to a cluster without keys.
//!
//! The store does the work ([`ImportStep`]). This module adds what the store does not know about:
//! the quota and the users. Each range has its own import, which `ranges` coordinates with that of
//! `main`.

mod ranges;

use super::call::HttpCall;
use super::query::QueryParams;
use super::response::{HttpResult, no_content, with_revision_headers};
use crate::auth::login::secrets::random_secret;
use crate::encoding::decoding;
use crate::limits::RESTORE_BYTES;
use crate::problems;
use crate::service::backup::users_of;
use crate::service::errors::rejected;
use crate::service::group::{GroupHandle, RequestContext, Served};
use crate::service::groups::{GroupRouter, Scope};
use crate::service::ranges::Ranges;
use crate::service::versions::check_members_keep_limits;
use crate::service::{Context, CopyStore, Internal, Operation};
use axum::body::Body;
use axum::extract::State;
use axum::http::Request;
use raftwerk_disk::backup::{BackupError, Preamble, Reader, RevisionClock};
use raftwerk_kv::{Command, CommandResult as Stored, ImportStep, KeyValue};
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::{Access, Caller};
use raftwerk_wire::client::HEADER_RESTORE;
use raftwerk_wire::problem::ErrorKind;
use std::fmt::Display;
use std::sync::Arc;

/// A restore derives the store's new revision from the wall clock. This response header tells the
/// client how far earlier restores have put the cluster's revision ahead of that clock. A backup
/// records the same number, but the client's backup may predate those restores.
pub const HEADER_REVISION_LEAD: &str = "raftwerk-revision-lead";

/// `POST /v1/restore?do=&id=&keys=&revision=&hand_over=`.
pub async fn restore(
    State(groups): State<Arc<GroupRouter>>,
    State(placement): State<Arc<Ranges>>,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, RESTORE_BYTES).await?;
    let query = call.parameters()?;

    // `recover` recreates a range that has lost its quorum, so that its keys can be restored.
    if query.text("do")? == Some("recover") {
        groups.request(&call, &ranges::Recover(&placement)).await?;
        return Ok(no_content(groups.node.id));
    }
    // A merge consists of ordinary transactions, so the client announces it for the audit log.
    if query.text("do")? == Some("merge") {
        return Ok(no_content(groups.node.id));
    }
    // `find` reports the ID of an interrupted restore, so that the client can resume it.
    if query.text("do")? == Some("find") {
        let mut response = no_content(groups.node.id);
        // Only check that a selected range exists. The ID is always read from `main`.
        call.group(&groups).await?;
        let read = CopyStore {
            linearizable: true,
            is_public: false,
        };
        // The operation has no keys, so routing by keys selects `main`.
        let (_, main_store) = groups.request(&Internal(Scope::ByKeys), &read).await?;
        if let Some(id) = main_store.unfinished_import() {
            response.headers_mut().insert(HEADER_RESTORE, id.into());
        }
        return Ok(response);
    }
    let parameters = call.parameters()?;
    let chunk = call.body.clone();
    let parsed = decoding::decode(chunk.len(), move || parse_step(&parameters, &chunk));
    let (step, preamble) = parsed.await??;
    let id = match step {
        // An abort ends whichever restore is running, so it needs no ID.
        ImportStep::Abort => 0,
        _ => required(&query, "id", /* min */ 1)?,
    };
    let import = Import {
        placement: &placement,
        id,
        step,
        preamble,
        // `hand_over` is the API's name for a key migration.
        migration_id: query.number("hand_over")?,
    };
    let (_, done) = groups.request(&call, &import).await?;
    let mut response = no_content(done.node);
    if let Some(lead) = groups.node.settings().revision_lead {
        response
            .headers_mut()
            .insert(HEADER_REVISION_LEAD, lead.into());
    }
    Ok(with_revision_headers(
        response,
        done.node,
        done.term,
        done.revision,
    ))
}

/// One step of a restore.
struct Import<'a> {
    placement: &'a Ranges,
    id: u64,
    step: ImportStep,
    preamble: Preamble,
    /// The key migration whose keys this restore includes.
    migration_id: Option<u64>,
}

impl Operation for Import<'_> {
    type Reply = Served<()>;

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let groups = cx.groups;
        let group = cx.group;
        let preamble = &self.preamble;
        let step = &self.step;
        let entry = encode_entry(self.id, step.clone())?;
        group.check_alarms(&entry).await?;
        let mut origin = cx.origin;
        // Revisions must never repeat, so the client normally uses the wall-clock time as the
        // restored store's revision. If the chosen revision is ahead of that time, the difference
        // (the lead) is recorded below, so that a later restore can add it to the clock. `covering`
        // selects the clock's scale by the size of the revision. The backup's header has the lead
        // of still earlier restores, which must be kept too.
        let revision_lead = match *step {
            ImportStep::Finish { revision, .. } => {
                let now = RevisionClock::covering(revision).now();
                revision.saturating_sub(now).max(preamble.header.lead)
            }
            _ => 0,
        };
        // Do the work that must precede the step's log entry. `group.range` is `None` in the `main`
        // group, whose steps also create, finish or abort the ranges (shards), and install the
        // users.
        match (&group.range, step) {
            (None, ImportStep::Begin) => {
                if let Some(users) = users_of(preamble).map_err(bad_chunk)? {
                    check_limits_are_kept(groups, &users).await?;
                }
                ranges::prepare(groups, self.placement, &preamble.header.ranges).await?
            }
            (Some(_), ImportStep::Begin) => {
                ranges::prepare_range(groups, group, self.migration_id).await?;
            }
            (None, ImportStep::Finish { .. }) => {
                if let Some(users) = users_of(preamble).map_err(bad_chunk)? {
                    adopt_users(groups, origin.caller, users, &entry).await?;
                    groups.announce_authentication().await;
                    // With the backup's users active, the caller's credentials may no longer be
                    // valid.
                    origin = RequestContext::NODE;
                }
                ranges::finish(groups, self.id, &preamble.header.ranges).await?;
            }
            (None, ImportStep::Abort) => ranges::abort(groups).await?,
            // This range lost its data and is waiting for a restore. An abort would make it appear
            // empty.
            (Some(_), ImportStep::Abort) if ranges::count_keys(group).await?.is_none() => {
                return Err(group.awaiting_keys());
            }
            _ => {}
        }
        let done = propose(group, origin, &entry).await?;
        if revision_lead > 0 {
            record_revision_lead(&groups.main, revision_lead).await?;
        }
        Ok(done)
    }
}

/// Records how far a finished restore's revision is ahead of the one derived from the wall clock,
/// so that a later restore chooses a higher revision.
async fn record_revision_lead(main: &GroupHandle, lead: u64) -> Result<(), ApiError> {
    let recorded = main.change_settings(|settings| {
        settings.revision_lead = settings.revision_lead.max(Some(lead));
        Ok::<_, ApiError>(())
    });
    recorded.await.map_err(|_| {
        let message = "the keys were restored, but the settings were not updated; repeat this step";
        ApiError::new(ErrorKind::OutcomeUnknown, message)
    })
}

fn encode_entry(id: u64, step: ImportStep) -> Result<Vec<u8>, ApiError> {
    let entry = raftwerk_kv::Request::from(Command::Import { id, step }).encode();
    // The chunk comes from the client, so check that the entry can be decoded again. Once
    // committed, an undecodable entry would stop every member.
    raftwerk_kv::Request::decode(&entry).map_err(bad_chunk)?;
    Ok(entry)
}

async fn propose(
    group: &GroupHandle,
    origin: RequestContext<'_>,
    entry: &[u8],
) -> Result<Served<()>, ApiError> {
    let applied = group.write_despite_alarms(origin, entry.into()).await?;
    match applied.result {
        Stored::Imported { revision, .. } => Ok(Served {
            result: (),
            node: applied.leader,
            term: applied.term,
            revision,
            age_ms: None,
        }),
        Stored::Rejected(error) => Err(rejected(error)),
        _ => Err(problems::unexpected_result()),
    }
}

/// Parses the requested step, and the users and ranges that accompany it.
fn parse_step(query: &QueryParams, body: &[u8]) -> Result<(ImportStep, Preamble), ApiError> {
    match query.text("do")? {
        Some("begin") if body.is_empty() => Ok((ImportStep::Begin, Preamble::default())),
        Some("begin") => Ok((ImportStep::Begin, read_chunk(body).map_err(bad_chunk)?.0)),
        Some("add") => {
            let (Preamble { leases, .. }, items) = read_chunk(body).map_err(bad_chunk)?;
            Ok((ImportStep::Add { leases, items }, Preamble::default()))
        }
        Some("finish") => {
            let keys = required(query, "keys", /* min */ 0)?;
            let revision = required(query, "revision", /* min */ 1)?;
            let (preamble, _) = read_chunk(body).map_err(bad_chunk)?;
            Ok((ImportStep::Finish { keys, revision }, preamble))
        }
        Some("abort") => Ok((ImportStep::Abort, Preamble::default())),
        _ => {
            let message =
                "do must be begin, add, finish, abort, find, recover or merge. Nothing was done";
            Err(ApiError::new(ErrorKind::BadParameter, message))
        }
    }
}

fn required(query: &QueryParams, name: &str, min: u64) -> Result<u64, ApiError> {
    let number = query.number(name)?.filter(|number| *number >= min);
    number.ok_or_else(|| {
        let message = format!(
            "this step requires {name}, an integer of at least {min}. Nothing was \
                           done"
        );
        ApiError::new(ErrorKind::BadParameter, message)
    })
}

fn read_chunk(body: &[u8]) -> Result<(Preamble, Vec<KeyValue>), BackupError> {
    let mut reader = Reader::open(body)?;
    let mut items = Vec::new();
    while let Some(item) = reader.next_key()? {
        items.push(item);
    }
    Ok((reader.preamble, items))
}

fn bad_chunk(cause: impl Display) -> ApiError {
    let message = format!("the body must be a backup chunk, but {cause}. Nothing was done");
    ApiError::new(ErrorKind::BadBackup, message)
}

/// Fails if the backup has limits, and a member may drop them.
async fn check_limits_are_kept(groups: &GroupRouter, users: &Access) -> Result<(), ApiError> {
    if users.byte_limits.is_empty() && users.watch_limits.is_empty() {
        return Ok(());
    }
    check_members_keep_limits(groups).await
}

/// Activates the backup's users just before `finish`, the encoded last step, makes the keys
/// visible. The keys are thus never unprotected. If the backup has no users or roles, or would
/// disable authentication, the cluster keeps its own instead, and takes only the byte limits.
async fn adopt_users(
    groups: &GroupRouter,
    caller: &Caller,
    mut users: Access,
    finish: &[u8],
) -> Result<(), ApiError> {
    let main = &groups.main;
    // Dry-run `finish` on a copy of the store, so that the users change only if it will succeed.
    let mut trial = main.linearizable_store().await?;
    match trial.apply(trial.applied() + 1, /* timestamp */ 0, finish) {
        Stored::Imported { replaced: true, .. } => {}
        // The restore has already finished, and this step is a retry.
        Stored::Imported { .. } => return Ok(()),
        // Do not go on to propose `finish`. A chunk that is still in flight could make it succeed
        // after all, and the keys would then be visible without their users.
        Stored::Rejected(error) => return Err(rejected(error)),
        _ => return Err(problems::unexpected_result()),
    }
    // `begin` need not include the users.
    check_limits_are_kept(groups, &users).await?;
    let has_users = !users.users.is_empty() || !users.roles.is_empty();
    // A backup omits the secret that signs tokens.
    users.secret = random_secret();
    main.change_settings(|settings| {
        settings.access.permissions(caller)?.root()?;
        if has_users && (users.enabled || !settings.access.enabled) {
            settings.access = users.clone();
        } else {
            settings
                .access
                .byte_limits
                .extend(users.byte_limits.clone());
        }
        Ok(())
    })
    .await
}
