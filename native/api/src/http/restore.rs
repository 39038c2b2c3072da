//! `POST /v1/restore`: one step of restoring a whole backup to a cluster without keys.
//!
//! The store does the work ([`ImportStep`]). This module adds what the store does not know about:
//! the quota and the users. Each range has its own import, which `ranges` coordinates with that of
//! `main`.

mod ranges;

use super::query::QueryParams;
use super::ranges::Ranges;
use crate::auth::login::secrets::random_secret;
use crate::limits::RESTORE_BYTES;
use crate::service::group::{GroupHandle, RequestContext, Served};
use crate::service::groups::{GroupRouter, Scope};
use crate::service::{Context, CopyStore, Internal, Operation};
use crate::{HttpCall, HttpResult, no_content, with_revision_headers};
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

/// A restore derives its first revision from the wall clock. This response header tells the client
/// how far earlier restores have put the revisions ahead of that clock, because its backup may be
/// too old to record that.
pub const HEADER_REVISION_LEAD: &str = "raftwerk-revision-lead";

/// `POST /v1/restore?do=&id=&keys=&revision=&hand_over=`.
pub async fn restore(
    State(groups): State<Arc<GroupRouter>>,
    State(map): State<Arc<Ranges>>,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, RESTORE_BYTES).await?;
    let query = call.parameters()?;

    if query.text("do")? == Some("recover") {
        groups.request(&call, &ranges::Recover(&map)).await?;
        return Ok(no_content(groups.node.id));
    }
    // `find` reports the ID of an interrupted restore, so that the client can resume it.
    if query.text("do")? == Some("find") {
        let mut response = no_content(groups.node.id);
        groups.selected(&call).await?;
        let read = CopyStore {
            linearizable: true,
            is_public: false,
        };
        let (_, main) = groups.request(&Internal(Scope::ByKeys), &read).await?;
        if let Some(id) = main.unfinished_import() {
            response.headers_mut().insert(HEADER_RESTORE, id.into());
        }
        return Ok(response);
    }
    let (step, preamble) = step(&query, &call.body)?;
    let id = match step {
        ImportStep::Abort => 0,
        _ => required(&query, "id", /* min */ 1)?,
    };
    let import = Import {
        map: &map,
        id,
        step,
        preamble,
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
    map: &'a Ranges,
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
        let entry = entry(self.id, step.clone())?;
        group.check_alarms(&entry).await?;
        let mut origin = cx.origin;
        // A restore derives the store's new revision from the wall clock, but the revision may end
        // up ahead of that clock. The difference (the lead) is recorded below, so that a later
        // restore still chooses a higher revision.
        let revision_lead = match *step {
            ImportStep::Finish { revision, .. } => {
                let now = RevisionClock::covering(revision).now();
                revision.saturating_sub(now).max(preamble.header.lead)
            }
            _ => 0,
        };
        // Do the work that must precede the step's log entry. In `main` (no range), a step also
        // creates, finishes or aborts the ranges, and installs the users.
        match (&group.range, step) {
            (None, ImportStep::Begin) => {
                ranges::prepare(groups, self.map, &preamble.header.ranges).await?
            }
            (Some(_), ImportStep::Begin) => {
                ranges::prepare_range(groups, group, self.migration_id).await?;
            }
            (None, ImportStep::Finish { .. }) => {
                if let Some(users) = users_of(preamble).map_err(bad_chunk)? {
                    adopt_users(group, origin.caller, users, &entry).await?;
                    groups.announce_authentication().await;
                    // With the backup's users active, the caller's credentials may no longer be
                    // valid.
                    origin = RequestContext::NODE;
                }
                ranges::finish(groups, self.id, &preamble.header.ranges).await?;
            }
            (None, ImportStep::Abort) => ranges::abort(groups).await?,
            (Some(_), ImportStep::Abort) if ranges::count_keys(group).await?.is_none() => {
                return Err(group.awaiting_keys());
            }
            _ => {}
        }
        let done = propose(group, origin, &entry).await?;
        if revision_lead > 0 {
            record_lead(&groups.main, revision_lead).await?;
        }
        Ok(done)
    }
}

/// Records how far a finished restore's revision is ahead of the one derived from the wall clock,
/// so that a later restore chooses a higher revision.
async fn record_lead(main: &GroupHandle, lead: u64) -> Result<(), ApiError> {
    let recorded = main.change_settings(|settings| {
        settings.revision_lead = settings.revision_lead.max(Some(lead));
        Ok::<_, ApiError>(())
    });
    recorded.await.map_err(|_| {
        let message = "the keys were restored, but the settings were not updated; repeat this step";
        ApiError::new(ErrorKind::OutcomeUnknown, message)
    })
}

fn entry(id: u64, step: ImportStep) -> Result<Vec<u8>, ApiError> {
    let entry = raftwerk_kv::Request::from(Command::Import { id, step }).encode();
    // An undecodable entry would stop every member.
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
        Stored::Rejected(error) => Err(super::txn::rejected(error)),
        _ => Err(ApiError::unexpected_result()),
    }
}

/// Parses the requested step, and the users and ranges that accompany it.
fn step(query: &QueryParams, body: &[u8]) -> Result<(ImportStep, Preamble), ApiError> {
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
            let message = "do must be begin, add, finish, abort, find or recover. Nothing was done";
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

/// The users and roles in a backup, if it has any.
///
/// # Errors
/// They cannot be read.
pub fn users_of(backup: &Preamble) -> Result<Option<Access>, BackupError> {
    if backup.users.is_empty() {
        return Ok(None);
    }
    let users = serde_json::from_slice(&backup.users);
    users.map_err(|_| BackupError::Corrupt("the users cannot be read"))
}

/// Activates the backup's users just before `finish` makes its keys visible, so that the keys are
/// never unprotected. A cluster with authentication enabled keeps it enabled.
async fn adopt_users(
    main: &GroupHandle,
    caller: &Caller,
    mut users: Access,
    finish: &[u8],
) -> Result<(), ApiError> {
    // Dry-run `finish` on a copy of the store, so that the users change only if it will succeed.
    let mut trial = main.linearizable_store().await?;
    match trial.apply(trial.applied() + 1, 0, finish) {
        Stored::Imported { replaced: true, .. } => {}
        // The step was repeated.
        Stored::Imported { .. } => return Ok(()),
        // Fail now: a chunk still in flight could otherwise let `finish` succeed without the users.
        Stored::Rejected(error) => return Err(super::txn::rejected(error)),
        _ => return Err(ApiError::unexpected_result()),
    }
    users.secret = random_secret();
    main.change_settings(|settings| {
        settings.access.permissions(caller)?.root()?;
        if users.enabled || !settings.access.enabled {
            settings.access = users.clone();
        }
        Ok(())
    })
    .await
}
