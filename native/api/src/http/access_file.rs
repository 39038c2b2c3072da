//! `POST /v1/access/apply`: makes users, roles, grants and limits match a file.

use super::audit::Audit;
use super::call::HttpCall;
use super::response::HttpResult;
use super::users::{interval, to_wire};
use crate::auth::audit::Action;
use crate::encoding::bytes::key_of;
use crate::encoding::decoding;
use crate::encoding::json::encoded_json;
use crate::service::ApplyAccess;
use crate::service::groups::GroupRouter;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Request, StatusCode};
use raftwerk_net::background;
use raftwerk_net::budget::response;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::{Access, Desired, Difference, Item, Permission, ROOT};
use raftwerk_wire::access::{
    AccessDifference, AccessDifferences, AccessFile, DifferenceKind, FilePermission,
    MAX_ACCESS_FILE_BYTES,
};
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;

/// The audit log lists this many of a file's changes, and counts the rest.
const AUDITED_CHANGES: usize = 1_000;

/// `POST /v1/access/apply?prune=&dry_run=`.
pub async fn apply(
    State(groups): State<Arc<GroupRouter>>,
    audit: Audit,
    request: Request<Body>,
) -> HttpResult {
    let call = HttpCall::read(request, MAX_ACCESS_FILE_BYTES).await?;
    let query = call.parameters()?;
    let prunes = query.flag("prune")?;
    let is_dry_run = query.flag("dry_run")?;
    let body = call.body.clone();
    let parsed = decoding::decode(body.len(), move || parse(&body, prunes)).await?;
    let (file, enabled) = parsed.map_err(|reason| {
        let message = format!("cannot read the file: {reason}. Nothing was changed");
        ApiError::new(ErrorKind::BadChange, message)
    })?;
    let operation = ApplyAccess {
        file: Arc::new(file),
        is_dry_run,
    };
    let (_, differences) = groups.request(&call, &operation).await?;
    let settings = groups.node.settings();
    if let Some(entry) = audit.filter(|_| !is_dry_run) {
        entry.set_actions(actions(&settings.access, &differences));
    }
    let ignored = ignored(&settings.access, &operation.file, enabled);
    let text = background::run(move || {
        let differences = differences.into_iter().map(describe).collect();
        serde_json::to_vec(&AccessDifferences {
            differences,
            ignored,
        })
    });
    let text = text.await?;
    // The change is made, so the response waits for memory instead of failing.
    response::wait(text.as_ref().map_or(0, Vec::len)).await;
    Ok(encoded_json(StatusCode::OK, text))
}

/// Also returns the file's `enabled`.
fn parse(body: &[u8], prunes: bool) -> Result<(Desired, Option<bool>), String> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let file: AccessFile = super::body::object(body).map_err(|err| err.to_string())?;
    let users = file.users.into_iter();
    let mut desired = Desired {
        users: users
            .map(|(user, roles)| (user, roles.into_iter().collect()))
            .collect(),
        byte_limits: file.byte_limits,
        watch_limits: file.watch_limits,
        prunes,
        ..Desired::default()
    };
    for (role, permissions) in file.roles {
        let permissions: Result<_, _> = permissions.into_iter().map(permission).collect();
        let permissions =
            permissions.map_err(|fault| format!("a permission of role {role:?} has {fault}"))?;
        desired.roles.insert(role, permissions);
    }
    Ok((desired, file.enabled))
}

fn permission(
    FilePermission {
        right,
        key,
        end,
        prefix,
    }: FilePermission,
) -> Result<Permission, &'static str> {
    let (key, end) = match prefix {
        true if !end.is_empty() => return Err("both `end` and `prefix`"),
        // This catches a template with an unset variable.
        true if key.is_empty() => {
            return Err(
                r#"an empty prefix, which matches every key. To permit all keys, write "key": "\u0000", "end": "\u0000" without "prefix""#,
            );
        }
        true => interval(key, prefix),
        false => (
            key_of(key.as_bytes()).into_owned(),
            key_of(end.as_bytes()).into_owned(),
        ),
    };
    Ok(Permission { key, end, right })
}

/// The parts of a file that differ from the cluster, but are never applied.
fn ignored(access: &Access, file: &Desired, enabled: Option<bool>) -> Vec<String> {
    let root_roles = access.users.get(ROOT).map(|root| &root.roles);
    let parts = [
        (
            "`enabled`",
            enabled.is_some_and(|enabled| enabled != access.enabled),
        ),
        (
            "user root",
            file.users
                .get(ROOT)
                .is_some_and(|roles| Some(roles) != root_roles),
        ),
        (
            "role root",
            file.roles
                .get(ROOT)
                .is_some_and(|role| Some(role) != access.roles.get(ROOT)),
        ),
    ];
    let differing = parts.into_iter().filter(|(_, differs)| *differs);
    differing
        .map(|(part, _)| format!("the file's {part} differs, and is ignored"))
        .collect()
}

fn actions(access: &Access, differences: &[Difference]) -> Vec<Action> {
    let mut changes = differences
        .iter()
        .filter_map(|(action, item)| item.change(*action));
    let mut actions = vec![Action::access_file(/* is_dry_run */ false)];
    let listed = changes.by_ref().take(AUDITED_CHANGES);
    actions.extend(listed.map(|change| Action::access(access, &change)));
    if let more @ 1.. = changes.count() {
        actions.push(Action::new(format!(
            "make {more} more changes from that file"
        )));
    }
    actions
}

fn describe((action, item): Difference) -> AccessDifference {
    let of = |kind| AccessDifference {
        action,
        kind,
        user: None,
        role: None,
        permission: None,
        prefix: None,
        limit: None,
    };
    match item {
        Item::Role(role) => AccessDifference {
            role: Some(role),
            ..of(DifferenceKind::Role)
        },
        Item::Permission(role, permission) => AccessDifference {
            role: Some(role),
            permission: Some(to_wire(&permission)),
            ..of(DifferenceKind::Permission)
        },
        Item::WatchLimit(role, limit) => AccessDifference {
            role: Some(role),
            limit: Some(limit),
            ..of(DifferenceKind::WatchLimit)
        },
        Item::User(user) => AccessDifference {
            user: Some(user),
            ..of(DifferenceKind::User)
        },
        Item::Grant(user, role) => AccessDifference {
            user: Some(user),
            role: Some(role),
            ..of(DifferenceKind::Grant)
        },
        Item::ByteLimit(prefix, limit) => AccessDifference {
            prefix: Some(prefix),
            limit: Some(limit),
            ..of(DifferenceKind::ByteLimit)
        },
    }
}
