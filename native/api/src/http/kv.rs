//! `/v1/kv`: keys and values over HTTP. Keys are percent-decoded paths, and values are raw bodies.

mod conditions;
mod large_page;
mod leased;
mod list;
mod merged;

pub use list::list;

use super::call::HttpCall;
use super::query;
use super::query::QueryParams;
use super::response::{HttpResult, with_age, with_range_header, with_revision_headers};
use super::sessions::session_of;
use crate::encoding::bytes;
use crate::encoding::json::json_of;
use crate::limits::{JSON_BODY_BYTES, LIST_BYTES, LIST_DEFAULT, LIST_MAX};
use crate::service::errors::{record_if_too_large, rejected};
use crate::service::group::RangeCheck;
use crate::service::groups::GroupRouter;
use crate::service::{Get, Write, json_bound};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Request, Response, header};
use base64::prelude::{BASE64_STANDARD, Engine};
use raftwerk_core::ReadPath;
use raftwerk_kv::{
    Command, CommandError, CommandResult as Stored, Detail, Expect, KeyValue, Keys,
    MAX_LARGE_VALUE_BYTES, MAX_VALUE_BYTES, Payload, Put, Range, SessionTag,
};
use raftwerk_net::budget::response;
use raftwerk_net::limits::BUDGET_SMALL;
use raftwerk_net::problem::ApiError;
use raftwerk_net::rejections::Limit;
use raftwerk_node::AppliedWrite;
use raftwerk_wire::client::{HEADER_SEQUENCE, HEADER_SESSION, Item, ReadMode, WriteResult};
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::problem::ErrorKind;
use std::sync::Arc;

/// `GET /v1/kv/{key}`.
pub async fn get(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let key = checked_key(&call)?;
    let query = call.parameters()?;
    let path = read_path(&query)?;
    let range = Range {
        // Revision 0 selects the latest.
        revision: query.number("revision")?.unwrap_or(0),
        ..Range::of(Keys::One(key))
    };
    let (group, found) = groups
        .request(
            &call,
            &Get {
                path,
                range,
                range_check: RangeCheck::None,
            },
        )
        .await?;
    // Only a stale read, which has no read path, reports its age.
    let age = found.age_ms.filter(|_| path.is_none());
    let is_readable = |item: &_| call.lease_token.is_none_or(|token| token.may_read(item));
    let item = found.result.map_err(rejected)?.items.pop();
    let Some(item) = item.filter(is_readable) else {
        let error = ApiError::new(ErrorKind::NotFound, "there is no such key");
        return with_range_header(
            &group,
            Ok(with_age(
                error_response(found.node, error.at_revision(found.revision), found.term),
                age,
            )),
        );
    };
    let mut response = Response::new(Body::from(axum::body::Bytes::from_owner(
        item.value.clone(),
    )));
    // A local value is shared with the store, so it does not count toward the memory budget.
    if found.node == group.node.id && item.value.len() > BUDGET_SMALL {
        response.extensions_mut().insert(response::Exempt);
    }
    let content_type = HeaderValue::from_static("application/octet-stream");
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, content_type);
    let response = with_revision_headers(response, found.node, found.term, item.mod_revision);
    with_range_header(
        &group,
        Ok(conditions::with_etag(
            &call.headers,
            with_age(response, age),
        )),
    )
}

/// `/v1/kv/`: a key is missing.
pub async fn no_key() -> ApiError {
    let list = "to list keys, use /v1/kv without the trailing slash";
    ApiError::new(
        ErrorKind::BadKey,
        format!("{}; {list}", CommandError::EmptyKey),
    )
}

/// `PUT /v1/kv/{key}`.
pub async fn put(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, MAX_VALUE_BYTES).await?;
    let key = checked_key(&call)?;
    let query = write_query(&call)?;
    let value: Payload = Payload::from(&call.body[..]);
    let command = match (query.lease, query.expect) {
        // A plain put cannot name a lease, so this builds a transaction.
        (Some(lease), expect) => {
            let value = Some(value);
            let previous = query.wants_previous;
            leased::command(
                Put {
                    key,
                    value,
                    lease,
                    previous,
                },
                expect,
            )
        }
        (None, None) => Command::Put { key, value },
        (None, Some(expect)) => Command::CompareAndSet {
            key,
            expect,
            value: Some(value),
        },
    };
    execute_write(&groups, call, command, query.wants_previous).await
}

/// `DELETE /v1/kv/{key}`.
pub async fn delete(State(groups): State<Arc<GroupRouter>>, request: Request<Body>) -> HttpResult {
    let call = HttpCall::read(request, JSON_BODY_BYTES).await?;
    let key = checked_key(&call)?;
    let query = write_query(&call)?;
    let command = match query.expect {
        None => Command::Delete { key },
        Some(expect) => Command::CompareAndSet {
            key,
            expect,
            value: None,
        },
    };
    execute_write(&groups, call, command, query.wants_previous).await
}

/// Executes a put or delete, and builds its HTTP response.
async fn execute_write(
    groups: &GroupRouter,
    call: HttpCall,
    command: Command,
    wants_previous: bool,
) -> HttpResult {
    command
        .validate()
        .map_err(|error| validation_error(&error))?;
    // The response to a delete says whether a key was removed, but the store's result for a
    // conditional delete does not. So derive that from the condition: a successful delete has
    // removed the key, unless it required the key to be absent. This is `None` for other commands.
    let deleted_on_success = match &command {
        Command::CompareAndSet {
            expect,
            value: None,
            ..
        } => Some(!matches!(expect, Expect::Revision(0) | Expect::Absent)),
        _ => None,
    };
    let session = session_of(&groups.node, &call)?;
    // The store's result is cached in the client's session and may be sent between nodes, so it
    // includes the previous value only on request. `Value` and `Unbounded` both include it, but
    // only `Value` lets the session cache evict it.
    let detail = match session {
        _ if !wants_previous => Detail::Revisions,
        Some(_) => Detail::Value,
        None => Detail::Unbounded,
    };
    let write = Write {
        request: raftwerk_kv::Request { session, command },
        detail,
        paged: false,
        response_bytes: if wants_previous {
            MAX_LARGE_VALUE_BYTES
        } else {
            0
        },
    };
    let (group, applied) = groups.request(&call, &write).await?;
    let AppliedWrite {
        result,
        term,
        leader,
        ..
    } = applied;
    let (revision, previous, deleted) = match leased::to_put_result(result) {
        Stored::Put { revision, previous } => (revision, previous, None),
        Stored::Deleted { revision, previous } => {
            let deleted = Some(previous.is_some());
            (revision, previous, deleted)
        }
        Stored::Compared {
            succeeded: true,
            revision,
            ..
        } => (revision, None, deleted_on_success),
        Stored::Compared {
            succeeded: false,
            revision,
            current,
        } => {
            let error = precondition_error(current.as_ref()).at_revision(revision);
            return with_range_header(&group, Ok(error_response(leader, error, term)));
        }
        // This is a retry of the session's latest write, whose response is normally cached.
        Stored::StaleSequence { last } if session.is_some_and(|tag| tag.sequence == last) => {
            let message = "this write was already executed, but its response was evicted from the \
                       session cache";
            return Err(ApiError::new(ErrorKind::StaleSequence, message));
        }
        Stored::Rejected(error) => return Err(rejected(error)),
        other => return Err(session_error(&other)),
    };
    let previous = previous.filter(|_| wants_previous);
    let response = json_of(json_bound(previous.as_slice()), move || WriteResult {
        revision,
        previous: previous.as_ref().map(item),
        deleted,
    });
    with_range_header(
        &group,
        Ok(with_revision_headers(
            response.await?,
            leader,
            term,
            revision,
        )),
    )
}

fn precondition_error(current: Option<&KeyValue>) -> ApiError {
    // The error reports a missing key as revision 0.
    let (detail, revision) = match current {
        None => (
            "the condition does not hold: the key does not exist. Nothing was changed".to_string(),
            0,
        ),
        Some(kv) => {
            let revision = kv.mod_revision;
            (
                format!(
                    "the condition does not hold: the key has revision {revision}. Nothing was \
                     changed"
                ),
                revision,
            )
        }
    };
    ApiError::precondition(detail, revision)
}

/// The API error for a session failure.
pub(crate) fn session_error(result: &Stored) -> ApiError {
    match result {
        Stored::UnknownSession => ApiError::new(
            Limit::Sessions.reject(ErrorKind::UnknownSession),
            "session not found: it was never opened, was closed, or was evicted. Nothing was done \
             by this attempt, but an earlier attempt may have been executed. Open a new session \
             with POST /v1/sessions",
        ),
        Stored::StaleSequence { last } => ApiError::new(
            ErrorKind::StaleSequence,
            format!(
                "the session is already at sequence {last}. Nothing was done by this attempt, but \
                 an earlier attempt may have been executed"
            ),
        ),
        _ => ApiError::new(
            ErrorKind::Internal,
            "internal error: the store's response does not match the request",
        ),
    }
}

/// Parses the session headers, which must be given together or not at all.
///
/// # Errors
/// One header is missing, or is not a positive integer.
pub fn session(headers: &HeaderMap) -> Result<Option<SessionTag>, ApiError> {
    let number = |name: &str| -> Result<Option<u64>, ApiError> {
        let Some(value) = headers.get(name) else {
            return Ok(None);
        };
        let number = value
            .to_str()
            .ok()
            .and_then(|text| text.parse().ok())
            .filter(|n| *n > 0);
        number.map(Some).ok_or_else(|| {
            ApiError::new(
                ErrorKind::BadSession,
                format!("the {name} header must be a positive integer"),
            )
        })
    };
    match (number(HEADER_SESSION)?, number(HEADER_SEQUENCE)?) {
        (None, None) => Ok(None),
        (Some(session), Some(sequence)) => Ok(Some(SessionTag { session, sequence })),
        _ => Err(ApiError::new(
            ErrorKind::BadSession,
            format!("set both {HEADER_SESSION} and {HEADER_SEQUENCE}, or neither"),
        )),
    }
}

struct WriteQuery {
    /// The condition that the key must meet.
    expect: Option<Expect>,
    wants_previous: bool,
    /// `None` without a `lease` parameter, `Some(None)` for `lease=keep`, and otherwise the ID.
    lease: Option<Option<i64>>,
}

fn write_query(call: &HttpCall) -> Result<WriteQuery, ApiError> {
    let query = call.parameters()?;
    let bad = |message| Err(ApiError::new(ErrorKind::BadParameter, message));
    let lease = query.text("lease")?.map(leased::parameter).transpose()?;
    let wants_previous = query.flag("prev")?;
    let mut expect = match (query.number("if_revision")?, query.bytes("if_value")) {
        (Some(_), Some(_)) => return bad("use either if_revision or if_value, not both"),
        (Some(revision), None) => Some(Expect::Revision(revision)),
        (None, Some(value)) => Some(Expect::Value(value.into())),
        (None, None) => None,
    };
    if let Some(revision) = conditions::revision(&call.headers)? {
        if expect.is_some() {
            return bad("give the condition as a header or as a parameter, not both");
        }
        expect = Some(Expect::Revision(revision));
    }
    if wants_previous && expect.is_some() {
        return bad("prev cannot be combined with a condition");
    }
    Ok(WriteQuery {
        expect,
        wants_previous,
        lease,
    })
}

/// Parses `read` for a request that is always served locally. Returns `None` for a stale read.
/// `request_name` is used in the error.
pub fn local_read_path(
    query: &QueryParams,
    request_name: &str,
) -> Result<Option<ReadPath>, ApiError> {
    Ok(match query.text("read")? {
        None | Some("follower") => Some(ReadPath::Follower),
        Some("quorum") => Some(ReadPath::Quorum),
        Some("stale") => None,
        Some(other) => {
            let message = format!(
                "read must be follower, quorum or stale for {request_name}, not {other:?}, \
                 because the receiving node serves it locally"
            );
            return Err(ApiError::new(ErrorKind::BadParameter, message));
        }
    })
}

/// Parses `read`, which defaults to a read at the leader. Returns `None` for a stale read.
fn read_path(query: &QueryParams) -> Result<Option<ReadPath>, ApiError> {
    match query.text("read")? {
        None => Ok(Some(ReadPath::Leader)),
        Some(name) => match ReadMode::parse(name) {
            Some(mode) => Ok(mode.path()),
            None => {
                let message = format!("read must be {}, not {name:?}", ReadMode::NAMES);
                Err(ApiError::new(ErrorKind::BadParameter, message))
            }
        },
    }
}

/// Parses a list's `limit` parameter.
pub(crate) fn limit_of(query: &QueryParams) -> Result<usize, ApiError> {
    match query.number("limit")? {
        None => Ok(LIST_DEFAULT),
        Some(0) => Err(ApiError::new(
            ErrorKind::BadParameter,
            "limit must be at least 1",
        )),
        Some(limit) => Ok(usize::try_from(limit).unwrap_or(LIST_MAX).min(LIST_MAX)),
    }
}

fn checked_key(call: &HttpCall) -> Result<Payload, ApiError> {
    let key = query::key(call.path())?;
    // Validating a delete checks only the key.
    Command::delete(&key)
        .validate()
        .map_err(|error| validation_error(&error))?;
    Ok(key.into())
}

/// The error for a command that breaks a limit.
pub(crate) fn validation_error(error: &CommandError) -> ApiError {
    record_if_too_large(error);
    match error {
        CommandError::EmptyKey | CommandError::KeyTooLong { .. } => {
            ApiError::new(ErrorKind::BadKey, error.to_string())
        }
        CommandError::ValueTooLong { .. } | CommandError::TransactionTooLong { .. } => {
            ApiError::new(ErrorKind::TooLarge, error.to_string())
        }
        CommandError::TooManyOperations | CommandError::KeyChangedTwice => {
            ApiError::new(ErrorKind::BadTxn, format!("{error}. Nothing was done"))
        }
        CommandError::BadLeaseTime => ApiError::new(ErrorKind::BadLease, error.to_string()),
    }
}

/// How JSON shows a value that is not valid text.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Binary {
    /// In base64, and as text with replacement characters.
    WithText,
    Base64Only,
}

/// Converts a key and value to their default JSON form.
pub(crate) fn item(kv: &KeyValue) -> Item {
    item_as(kv, Binary::WithText)
}

fn item_as(kv: &KeyValue, binary: Binary) -> Item {
    let key = bytes::key_text(&kv.key);
    let key_base64 = bytes::base64_if_lossy(&kv.key, &key);
    let text = str::from_utf8(&kv.value);
    let value_base64 = text.is_err().then(|| BASE64_STANDARD.encode(&kv.value[..]));
    let value = match (text, binary) {
        (Ok(text), _) => text.to_string(),
        (Err(_), Binary::WithText) => String::from_utf8_lossy(&kv.value).into_owned(),
        (Err(_), Binary::Base64Only) => String::new(),
    };
    Item {
        lossy: key_base64.is_some() || value_base64.is_some(),
        key: key.into_owned(),
        key_base64,
        value,
        value_base64,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        lease: (kv.lease != 0).then_some(kv.lease),
    }
}

/// The leading items that fit in `bytes_left`, the unused part of [`LIST_BYTES`]. An empty page always
/// takes one item.
pub(crate) fn take_fitting(found: &[KeyValue], bytes_left: &mut usize) -> Vec<Item> {
    let items = found.iter().map(item);
    items
        .take_while(|item| fits(json_length(item), bytes_left))
        .collect()
}

/// Whether an item of this size fits in the page. If so, subtracts it from `bytes_left`. The first
/// item of a page always fits.
fn fits(bytes: usize, bytes_left: &mut usize) -> bool {
    let is_first_item = *bytes_left == LIST_BYTES;
    let fits = bytes <= *bytes_left || is_first_item;
    if fits {
        *bytes_left = bytes_left.saturating_sub(bytes);
    }
    fits
}

/// The size of an item's JSON, including its comma.
fn json_length(item: &Item) -> usize {
    struct Count(usize);
    impl std::io::Write for Count {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    // Start at 1 for the comma.
    let mut count = Count(1);
    // `Count` never returns an error.
    let _ = serde_json::to_writer(&mut count, item);
    count.0
}

/// An error response with the node and term headers.
fn error_response(node: NodeId, error: ApiError, term: u64) -> Response<Body> {
    use axum::response::IntoResponse;
    let mut response = error.into_response();
    for (name, value) in [
        (raftwerk_wire::client::HEADER_NODE, node.0),
        (raftwerk_wire::client::HEADER_TERM, term),
    ] {
        response
            .headers_mut()
            .insert(HeaderName::from_static(name), HeaderValue::from(value));
    }
    response
}
