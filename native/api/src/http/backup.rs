//! `GET /v1/backup`.

use super::call::HttpCall;
use super::proxy::proxy_get;
use super::response::{HttpResult, with_revision_headers};
use crate::http::kv::local_read_path;
use crate::limits::JSON_BODY_BYTES;
use crate::service::backup::consistent_cut::ConsistentCut;
use crate::service::backup::{
    Permit, UntilDiverged, copy, permit, source_from, source_query, stream, with_uncommitted,
};
use crate::service::group::{GroupHandle, Served};
use crate::service::groups::GroupRouter;
use crate::service::{Context, Operation};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderValue, Method, Request, Response, header};
use raftwerk_core::ReadPath;
use raftwerk_kv::{Keys, Payload};
use raftwerk_net::problem::ApiError;
use raftwerk_wire::client::HEADER_OMITTED;
use raftwerk_wire::problem::ErrorKind;
use std::io::{self, Write};
use std::sync::Arc;

/// `GET /v1/backup?read=&prefix=&uncommitted=`.
pub async fn backup(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    serve(&groups, &HttpCall::read(request, JSON_BODY_BYTES).await?).await
}

/// Serves a request whose body has been read.
pub async fn serve(groups: &GroupRouter, call: &HttpCall) -> HttpResult {
    let query = call.parameters()?;
    let read_path = local_read_path(&query, "a backup")?;
    let uncommitted = query.strict_flag("uncommitted")?;
    // `hand_over` is the API's name for a key migration.
    let migration_id = query.number("hand_over")?;
    if (uncommitted || migration_id.is_some()) && read_path.is_some() {
        let message = "uncommitted and hand_over require read=stale; other read modes already \
                   include all acknowledged writes";
        return Err(ApiError::new(ErrorKind::BadParameter, message));
    }
    let prefix: Payload = query.bytes("prefix").unwrap_or_default().into();
    let download = Download {
        call,
        read_path,
        prefix,
        uncommitted,
        migration_id,
    };
    let (_, backup) = groups.request(call, &download).await?;
    Ok(match backup {
        Backup::Proxied(response) => response,
        Backup::Local(file) => with_revision_headers(
            respond(call, file.result),
            file.node,
            file.term,
            file.revision,
        ),
    })
}

struct Download<'a> {
    call: &'a HttpCall,
    /// The read consistency, or `None` for a stale read.
    read_path: Option<ReadPath>,
    prefix: Payload,
    /// Whether to also apply the log entries that are not known to be committed.
    uncommitted: bool,
    /// Selects the group that this key migration moves keys out of, instead of routing by `prefix`.
    migration_id: Option<u64>,
}

enum Backup {
    Local(Served<File>),
    Proxied(Response<Body>),
}

type Writer = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// A backup that is written while the client reads it.
struct File {
    permit: Permit,
    length: u64,
    /// The number of entries at the end of this node's log that the backup omits. They may be
    /// committed.
    omitted: u64,
    write: Writer,
}

impl Operation for Download<'_> {
    type Reply = Backup;

    fn is_cluster_wide(&self) -> bool {
        self.migration_id.is_some()
    }

    async fn execute(&self, cx: &Context<'_>) -> Result<Self::Reply, ApiError> {
        let Download {
            call,
            read_path,
            uncommitted,
            migration_id,
            ..
        } = *self;
        let groups = cx.groups;
        let prefix = self.prefix.clone();
        // A full backup of a cluster with ranges needs a consistent cut across all groups. That is
        // not possible for a stale read. Such a backup comes from a single group, and `sole_group`
        // below rejects it if its keys span several.
        let is_whole_cluster = prefix.is_empty() && !call.names_range() && read_path.is_some();
        let has_ranges = groups.node.settings().ranges.groups().next().is_some();
        if is_whole_cluster && has_ranges {
            return backup_all_groups(groups, call).await;
        }
        let mut group = match migration_id {
            Some(id) => source_of(groups, id)?,
            None => cx.sole_group(&Keys::prefix(&prefix))?,
        };
        // Routing ignores a local replica that is being added or removed. Use it anyway for a
        // backup with uncommitted entries, because it may be the only replica left that has an
        // acknowledged write.
        if uncommitted && let Some(local) = groups.with_replica(group.number()) {
            group = local;
        }
        if !group.has_local_replica() {
            return proxy_get(&group, call).await.map(Backup::Proxied);
        }
        let permit = permit(&groups.node.permits).await?;
        let query = source_query(/* linearizable */ read_path.is_some());
        let (found, served) = group
            .read_checked(cx.origin, read_path, query)
            .await?
            .split();
        let mut source = source_from(found)?;
        match migration_id {
            // A backup of a migration's source includes the keys that are being moved. Any other
            // backup must cover only keys that still belong to this group.
            Some(id) => source.include_migration(id),
            None => group.check_routing(cx.origin, || Some(Keys::prefix(&prefix)))?,
        }
        // The store may know that some of the keys have migrated away, even if the range map does
        // not show that yet. Fail instead of returning an incomplete backup.
        if !prefix.is_empty() {
            group.check_store(cx.origin, &source.store, &Keys::prefix(&prefix))?;
        }
        if uncommitted {
            source = with_uncommitted(source, /* is_main */ group.range.is_none()).await?;
        }
        let omitted = source.unapplied.count();
        let backup = copy(&group, source, prefix).await?;
        let length = backup.length();
        let revision = backup.store().revision();
        let write: Writer = Box::new(move |to| backup.write(UntilDiverged(&group, to)));
        Ok(Backup::Local(Served {
            revision,
            ..served.with(File {
                permit,
                length,
                omitted,
                write,
            })
        }))
    }
}

/// The local replica of the group that key migration `id` moves keys from. It is found by the
/// migration's ID, because a range that is being merged away no longer has a name.
fn source_of(groups: &GroupRouter, id: u64) -> Result<Arc<GroupHandle>, ApiError> {
    let settings = groups.node.settings();
    let state = settings
        .ranges
        .migration
        .as_ref()
        .filter(|migration| migration.id == id);
    let local = state.and_then(|state| match state.source {
        raftwerk_node::node::MAIN => Some(Arc::clone(&groups.main)),
        source => groups.with_replica(source),
    });
    local.ok_or_else(|| {
        let message = format!(
            "key migration {id} is not in progress, or its source has no replica on this \
                     node"
        );
        ApiError::new(ErrorKind::NotPossible, message)
    })
}

/// Backs up a cluster with ranges. The response headers carry the term and revision of `main`.
async fn backup_all_groups(groups: &GroupRouter, call: &HttpCall) -> Result<Backup, ApiError> {
    let node = &groups.node;
    let permit = permit(&groups.node.permits).await?;
    let cut = ConsistentCut::take(groups).await?;
    // Authorize again: only now has this node applied the permissions at the backup's revision.
    node.authorize(&call.caller, |permissions| permissions.root())?;
    let length = cut.length;
    let main_revision = cut.revisions[0];
    let result = File {
        permit,
        length,
        omitted: 0,
        write: Box::new(move |to| cut.write(to)),
    };
    let term = groups.main.leader.borrow().term;
    Ok(Backup::Local(Served {
        result,
        node: node.id,
        term,
        revision: main_revision,
        age_ms: None,
    }))
}

fn respond(call: &HttpCall, file: File) -> Response<Body> {
    let body = match call.method {
        Method::HEAD => Body::empty(),
        _ => Body::from_stream(stream(Some(file.permit), file.write)),
    };
    let mut response = Response::new(body);
    let content_type = HeaderValue::from_static("application/octet-stream");
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, content_type);
    response
        .headers_mut()
        .insert(HEADER_OMITTED, file.omitted.into());
    let length = HeaderValue::from(file.length);
    response
        .headers_mut()
        .insert(header::CONTENT_LENGTH, length);
    response
}
