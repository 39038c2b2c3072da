//! etcd's JSON gateway under `/v3/`. It translates between JSON and protobuf using the message
//! descriptors. A stream is one JSON line per message, or a WebSocket.

mod duplex;
mod json;
mod lenient;
mod websocket;

use super::EtcdCall;
use super::methods::{self, Kind, METHODS};
use crate::encoding::chunks::{self, coalesce};
use crate::encoding::decoding;
use crate::encoding::event_cache::{CacheKey, EVENT_CACHE};
use crate::etcd::Etcd;
use crate::limits::GATEWAY_BODY_BYTES;
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::State;
use axum::http::{HeaderMap, Method, Request, Response, StatusCode, Version, header};
use axum::response::IntoResponse;
use futures_util::{FutureExt, Stream, StreamExt, stream};
use json::JsonEncoder;
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, MethodDescriptor};
use raftwerk_net::background;
use raftwerk_net::budget::{OUTBOUND, Reservation, delivery, share};
use raftwerk_net::grpc::{CallHeaders, Code, Messages, Outgoing, Responses, Status, deadline};
use raftwerk_net::http2::Duplex;
use raftwerk_net::limits::{BUDGET_SMALL, GRPC_STREAMS};
use raftwerk_net::listener::Hangup;
use raftwerk_net::streaming::{Endless, UNBUFFERED};
use serde::de::IgnoredAny;
use serde_json::json;
use std::convert::Infallible;
use std::sync::{Arc, LazyLock};

static DESCRIPTORS: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let bytes = include_bytes!("../../proto/generated/proto.bin");
    DescriptorPool::decode(&bytes[..]).expect("the generated descriptors are valid")
});

const JSON_HEADERS: [(&str, &str); 2] = [
    ("content-type", "application/json"),
    ("grpc-metadata-content-type", "application/grpc"),
];

/// The worst-case size of a JSON response relative to protobuf, reached with many short keys.
const JSON_GROWTH: usize = 6;

const CANCELED: Status = Code::Canceled.with_static("context canceled");

/// `POST /v3/...` and `/v3beta/...`.
pub async fn serve(State(etcd): State<Arc<Etcd>>, mut request: Request<Body>) -> Response<Body> {
    let path = request.uri().path().as_bytes();
    let (range, rest) = super::range::split(path).unwrap_or((b"", path));
    let Some((listed, method)) = str::from_utf8(rest).ok().and_then(find) else {
        return (StatusCode::NOT_FOUND, "Not Found\n").into_response();
    };
    let mut head = head(listed.path, request.headers());
    if !range.is_empty() {
        head.range = Bytes::copy_from_slice(range);
    }
    let remote = request.extensions().get::<Arc<raftwerk_net::tls::Remote>>();
    // Base64 makes values a third larger, so twice the value limit leaves enough space.
    let max_bytes = GATEWAY_BODY_BYTES.max(2 * etcd.groups.node.request_limits.value_bytes);
    let call = EtcdCall {
        is_from_gateway: true,
        ..EtcdCall::new(etcd, listed, head, remote.cloned())
    };
    // A request may also select its range by the port at which it arrived.
    let call = call.select_range(remote.map_or(0, |remote| remote.port));
    let endless = listed.endless().unwrap_or(Endless::Other);
    if let Some((mut response, upgrade)) = websocket::accept(&mut request) {
        if method.is_server_streaming() {
            response.extensions_mut().insert(endless);
        }
        let socket = websocket::serve(call, method, upgrade, max_bytes);
        tokio::spawn(background::serve(share::scope(share::capacity(), socket)));
        return response;
    }
    let allow = [(header::ALLOW, "POST")];
    match *request.method() {
        Method::POST => {}
        Method::OPTIONS => return allow.into_response(),
        _ => {
            return (
                StatusCode::METHOD_NOT_ALLOWED,
                allow,
                "Method Not Allowed\n",
            )
                .into_response();
        }
    }
    let hangup = request.extensions().get::<Hangup>().cloned();
    // Other calls still respond to a half-closed connection.
    let hangup = hangup.filter(|_| matches!(listed.kind, Kind::Lock | Kind::Watch));
    // An HTTP/2 body of unknown length may keep delivering requests while responses are sent.
    let is_duplex = method.is_client_streaming()
        && request.version() == Version::HTTP_2
        && request.body().size_hint().exact().is_none();
    let requests = if is_duplex {
        duplex::messages(method.clone(), request.into_body())
    } else {
        match raftwerk_net::request_body::read_limited(request.into_body(), max_bytes).await {
            Ok(body) => requests(&method, body),
            Err(error) => stream::iter([Err(error.into())]).boxed(),
        }
    };
    let mut requests = Box::pin(requests.peekable());
    // Reject a malformed first request with a plain error, before any stream starts.
    if !is_duplex && let Some(Err(status)) = requests.as_mut().peek().await {
        let (status, body) = error(status, /* is_streaming */ false, has_details(&call));
        return (status, JSON_HEADERS, body).into_response();
    }
    if !method.is_server_streaming() {
        return respond(call, method, requests, hangup).await;
    }
    let mut lines = lines(call, method, requests, hangup).boxed();
    // The first line determines the HTTP status, so wait for it before sending the headers.
    let (status, first) = lines.next().await.unwrap_or_default();
    if !status.is_success() {
        return (status, JSON_HEADERS, first).into_response();
    }
    let lines = stream::iter([first]).chain(lines.map(|(_, line)| line));
    let body = Body::from_stream(lines.map(Ok::<_, Infallible>));
    let mut response = (JSON_HEADERS, [UNBUFFERED], body).into_response();
    if is_duplex {
        response.extensions_mut().insert(Duplex);
    }
    response.extensions_mut().insert(endless);
    response
}

/// Looks up a gateway path, and returns the method and its descriptor.
fn find(path: &str) -> Option<(&'static methods::Method, MethodDescriptor)> {
    // Remove the version, such as `/v3/` or `/v3beta/`.
    let name = path.splitn(3, '/').nth(2).filter(|name| !name.is_empty())?;
    // etcd also serves lease methods under `kv/lease/`.
    let legacy = name
        .strip_prefix("kv/")
        .filter(|rest| rest.starts_with("lease/"));
    let listed = METHODS
        .iter()
        .find(|method| method.gateway == legacy.unwrap_or(name))?;
    let (service, method) = listed.path[1..].split_once('/')?;
    let service = DESCRIPTORS.get_service_by_name(service)?;
    let method = service
        .methods()
        .find(|candidate| candidate.name() == method)?;
    Some((listed, method))
}

/// Builds the gRPC call metadata from HTTP headers.
fn head(path: &'static str, headers: &HeaderMap) -> CallHeaders {
    let get = |name| headers.get(name).map(|value| value.as_bytes());
    // A browser can set no other header on a WebSocket, so it sends its token in this one.
    let websocket_token = || get("sec-websocket-protocol")?.strip_prefix(b"Bearer,");
    // etcd passes each `Grpc-Metadata-` header on as gRPC metadata, where `token` takes precedence.
    let token = get("grpc-metadata-token")
        .or_else(|| get("authorization"))
        .or_else(|| get("grpc-metadata-authorization"))
        .or_else(websocket_token)
        .unwrap_or_default();
    CallHeaders {
        path: path.into(),
        range: Bytes::copy_from_slice(get(raftwerk_wire::ranges::HEADER_RANGE).unwrap_or_default()),
        deadline: get(deadline::HEADER).and_then(deadline::parse),
        token: Bytes::copy_from_slice(token.trim_ascii()),
        needs_leader: get("grpc-metadata-hasleader") == Some(b"true"),
        ..CallHeaders::default()
    }
}

/// Converts concatenated JSON objects to protobuf messages.
fn requests(method: &MethodDescriptor, mut text: Bytes) -> Messages {
    let input = method.input();
    let is_streaming = method.is_client_streaming();
    // The status code for malformed JSON.
    let code = if is_streaming {
        Code::Unknown
    } else {
        Code::InvalidArgument
    };
    // An empty body stands for a request whose fields all have their defaults.
    if text.trim_ascii().is_empty() && !is_streaming {
        text = Bytes::from_static(b"{}");
    }
    let next = move |mut text: Bytes| {
        let input = input.clone();
        async move {
            let length = text.len();
            // Returns the first message and the remaining text, or `None` if no object is left.
            let split_first = move || Some((first_message(&mut text, input)?, text));
            match decoding::decode(length, split_first).await {
                Ok(split) => split.map(|(message, rest)| {
                    (message.map_err(|error| code.with_message(error)), rest)
                }),
                Err(error) => Some((Err(error.into()), Bytes::new())),
            }
        }
    };
    stream::unfold(text, next).fuse().boxed()
}

/// Removes the first JSON object from `text`, and returns it as a protobuf message.
fn first_message(text: &mut Bytes, input: MessageDescriptor) -> Option<serde_json::Result<Bytes>> {
    let mut objects = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    // If the JSON is malformed, take all of the text. Parsing it below then reports the error.
    let length = objects
        .next()?
        .map_or(text.len(), |_| objects.byte_offset());
    let object = text.split_to(length);
    if text.trim_ascii_start().is_empty() {
        // Release the buffer, which a watch would otherwise hold forever.
        *text = Bytes::new();
    }
    let mut json = serde_json::Deserializer::from_slice(&object);
    // etcd ignores unknown fields. The library would then also ignore every unknown enum name, which
    // could change what a comparison tests. So parse strictly, and if that fails, normalize the
    // request and parse again.
    let message = match DynamicMessage::deserialize(input.clone(), &mut json) {
        Err(error) if error.is_data() => serde_json::from_slice(&object).and_then(|mut json| {
            lenient::normalize(&mut json, &input);
            DynamicMessage::deserialize(input, json)
        }),
        message => message,
    };
    Some(message.map(|message| {
        Bytes::from_owner(Translated {
            message: message.encode_to_vec(),
            _json: object,
        })
    }))
}

/// A request that was converted to protobuf. It keeps the original JSON alive, because the
/// request's memory reservation is released with that buffer.
struct Translated {
    message: Vec<u8>,
    _json: Bytes,
}

impl AsRef<[u8]> for Translated {
    fn as_ref(&self) -> &[u8] {
        &self.message
    }
}

/// Runs a call, within the gateway's limit on concurrent calls. `hangup` cancels the call when the
/// client disconnects.
fn responses(call: EtcdCall, requests: Messages, hangup: Option<Hangup>) -> Responses {
    let messages = stream::once(async move {
        // If the deadline passes first, the call runs without a permit and only reports the
        // timeout.
        let permit = Arc::clone(&call.etcd.gateway_streams).acquire_owned();
        let capacity = Arc::clone(&call.group.node.permits.capacity);
        let permit = std::pin::pin!(capacity.connections.wait_for(permit));
        // A limit that the operator has lowered applies to every call.
        let permit = match call.etcd.max_streams < GRPC_STREAMS || call.needs_permit() {
            true => deadline::before(call.head.deadline, permit).await,
            false => None,
        };
        methods::run(call, requests).inspect(move |_| {
            // Capturing the permit holds it until the response stream is dropped.
            let _held = &permit;
        })
    });
    let messages = messages.flatten().boxed();
    match hangup {
        Some(hangup) => methods::until(hangup.wait().map(|()| CANCELED), messages),
        None => messages,
    }
}

/// Runs a call that has one response.
async fn respond(
    call: EtcdCall,
    method: MethodDescriptor,
    requests: Messages,
    hangup: Option<Hangup>,
) -> Response<Body> {
    let details = has_details(&call);
    let mut responses = responses(call, requests, hangup);
    let message = match responses.next().await.unwrap_or(Err(CANCELED)) {
        Ok(message) => message,
        Err(status) => {
            let (status, body) = error(&status, /* is_streaming */ false, details);
            return (status, JSON_HEADERS, body).into_response();
        }
    };
    // Poll to the end of the stream, which records the call's metrics.
    responses.next().await;
    let body = if message.length() <= BUDGET_SMALL {
        Body::from(json_text(message, &method))
    } else {
        let reservation = message.reservation.clone();
        chunks::body(
            coalesce(JsonEncoder::new(message, method.output())),
            reservation,
        )
    };
    (JSON_HEADERS, body).into_response()
}

/// Runs a call, and yields each response as one complete line, because some clients parse each HTTP
/// chunk separately. Each line comes with the HTTP status to use if it is the first.
fn lines(
    call: EtcdCall,
    method: MethodDescriptor,
    requests: Messages,
    hangup: Option<Hangup>,
) -> impl Stream<Item = (StatusCode, Bytes)> {
    let details = has_details(&call);
    // The state becomes `None` after an error, which ends the stream.
    let start = Some((responses(call, requests, hangup), method));
    let lines = stream::unfold(start, move |state| async move {
        let (mut messages, method) = state?;
        Some(match line(messages.next().await?, &method).await {
            Ok(line) => ((StatusCode::OK, line), Some((messages, method))),
            Err(status) => (error(&status, method.is_server_streaming(), details), None),
        })
    });
    lines.fuse()
}

/// Converts one response to JSON. Watches that get the same response share the converted text.
async fn line(
    message: Result<Outgoing, Status>,
    method: &MethodDescriptor,
) -> Result<Bytes, Status> {
    let message = message?;
    let length = message.length();
    let is_write = message.reservation.is_write();
    // Reserve memory for the JSON text, unless the response is too small to count.
    let json_bytes = if length > BUDGET_SMALL {
        JSON_GROWTH * length
    } else {
        0
    };
    let reservation = OUTBOUND.wait_shared(json_bytes, &message.reservation).await;
    // Only watch events go to many clients, so only their JSON text is worth caching. But when the
    // memory budget is used up, one request at a time may exceed it, with an *overdraft*. Other
    // requests wait for the overdraft's release, so a text that holds it is not cached.
    let is_watch_event = matches!(method.name(), "Watch" | "Observe");
    if reservation.is_overdraft() || !is_watch_event {
        let text = translate(message, method, reservation).await?;
        // A client that reads the text too slowly times out. After a write, it gets more time.
        return Ok(delivery::track_buffered(text, is_write));
    }
    // Encode the protobuf message, in the background if it is large enough to have reserved memory.
    let is_large = reservation.is_counted();
    let (chunks, reservation): (Vec<Bytes>, _) = match is_large {
        true => background::run(move || (message.collect(), reservation)).await?,
        false => (message.collect(), reservation),
    };
    // The protobuf bytes are the cache key. `translate` runs only if the cache has no text for
    // them.
    let source = CacheKey::Message(method.clone(), chunks.clone());
    let message = Outgoing::from_chunks(length, Box::new(chunks.into_iter()));
    let text = EVENT_CACHE.text(source, translate(message, method, reservation));
    Ok(delivery::track_buffered(text.await?, is_write))
}

/// Converts a response to JSON, in the background if it is large.
async fn translate(
    message: Outgoing,
    method: &MethodDescriptor,
    reservation: Reservation,
) -> Result<Bytes, Status> {
    // Only a large response holds memory from the budget.
    let is_large = reservation.is_counted();
    if !is_large {
        return Ok(json_text(message, method).into());
    }
    let method = method.clone();
    let (text, reservation) =
        background::run(move || (json_text(message, &method).into_boxed_slice(), reservation))
            .await?;
    Ok(reservation.attach_to(text))
}

/// The complete JSON text of a response.
fn json_text(message: Outgoing, method: &MethodDescriptor) -> Vec<u8> {
    let (before, after) = if method.is_server_streaming() {
        ("{\"result\":", "}\n")
    } else {
        ("", "")
    };
    let mut text = Vec::from(before);
    JsonEncoder::new(message, method.output()).for_each(|part| text.extend_from_slice(&part));
    text.extend_from_slice(after.as_bytes());
    text
}

/// Whether errors have a `details` field. etcd 3.4 has none, and scripts for it compare the whole
/// text of an error.
fn has_details(call: &EtcdCall) -> bool {
    !call.etcd.version.starts_with("3.4.")
}

/// Formats an error as JSON, and returns it with its HTTP status. The fields are those of etcd 3.5
/// in their order, followed by those of later versions. For a streaming method, the error is nested
/// in an object, and always has an empty `details` field. For a unary method, it has that field
/// only if `details` is set.
fn error(status: &Status, is_streaming: bool, details: bool) -> (StatusCode, Bytes) {
    let http = match status.code {
        Code::InvalidArgument | Code::OutOfRange | Code::FailedPrecondition => {
            StatusCode::BAD_REQUEST
        }
        Code::Canceled => StatusCode::REQUEST_TIMEOUT,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
    };
    let code = status.code as u8;
    let message = json!(status.message);
    let body = if is_streaming {
        let error = json!({
            "grpc_code": code, "http_code": http.as_u16(), "http_status": http.canonical_reason(),
            "code": code, "message": message, "details": [],
        });
        format!("{{\"error\":{error}}}\n")
    } else {
        let details = if details { r#","details":[]"# } else { "" };
        format!(r#"{{"error":{message},"message":{message},"code":{code}{details}}}"#)
    };
    (http, body.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::encode::{Encode, Shared};
    use crate::etcd::{pb, proto::mvccpb};

    #[test]
    fn unknown_enum_names_are_ignored_only_in_reads() {
        let parse = |path: &str, text: &'static str| {
            let input = find(path).unwrap().1.input();
            first_message(&mut Bytes::from(text), input).unwrap()
        };
        for (path, given, meant) in [
            ("/v3/kv/range", r#"{"sort_order":""}"#, "{}"),
            (
                "/v3/kv/range",
                r#"{"sort_order":2.0}"#,
                r#"{"sort_order":"DESCEND"}"#,
            ),
            (
                "/v3/watch",
                r#"{"create_request":{"filters":["X","NODELETE"]}}"#,
                r#"{"create_request":{"filters":[1]}}"#,
            ),
        ] {
            assert_eq!(parse(path, given).unwrap(), parse(path, meant).unwrap());
        }
        assert!(parse("/v3/kv/range", r#"{"sort_order":4294967298}"#).is_err());
        assert!(parse("/v3/kv/txn", r#"{"compare":[{"target":"value"}]}"#).is_err());
    }

    #[tokio::test]
    async fn identical_watch_responses_share_their_json() {
        let method = find("/v3/watch").unwrap().1;
        let line = async |watch_id, bytes| {
            let kv = mvccpb::KeyValue {
                value: vec![7; bytes].into(),
                ..Default::default()
            };
            let event = mvccpb::Event {
                kv: Some(kv),
                ..Default::default()
            };
            let response = pb::WatchResponse {
                watch_id,
                events: vec![event],
                ..Default::default()
            };
            line(Ok(Shared(response).into_outgoing()), &method)
                .await
                .unwrap()
        };
        for bytes in [10, 100_000] {
            // The same response for watch 1 reuses the cached buffer. Watch 2 gets its own text.
            let first = line(1, bytes).await;
            assert_eq!(line(1, bytes).await.as_ptr(), first.as_ptr());
            assert!(line(2, bytes).await != first);
        }
    }
}
