//! Serves one HTTP/1 or HTTP/2 connection, admitting each request by the rules in `permits`.

use super::Protocols;
use super::event_source::EventSource;
use super::linger;
use super::parse_errors::{ExplainErrors, ResponsePhase};
use super::peer_port::{NodesOnly, is_relayed, not_a_node};
use super::permits::{ConnectionPermit, ConnectionState, Permits};
use super::policy::{ListenerPolicy, Stream};
use crate::grpc::{self, Code};
use crate::hangup::Hangup;
use crate::http2;
use crate::limits::{
    FIRST_REQUEST_TIMEOUT, HTTP2_REQUESTS_OF_CONNECTION, LINGER_PAUSE, LINGER_TIMEOUT, PERMIT_WAIT,
    REQUEST_HEAD_BYTES,
};
use crate::problem::ApiError;
use crate::route;
use crate::shutdown::{ShutdownPhase, ShutdownPhases, reached};
use crate::streaming::{Endless, UNBUFFERED};
use crate::tls::Remote;
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header};
use axum::response::IntoResponse;
use bytes::BytesMut;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use raftwerk_wire::client::{HEADER_FORWARDED, HEADER_PROOF};
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::{Policy, Ports, Queue, Reply, Route};
use raftwerk_wire::watch::EVENT_STREAM;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_util::either::Either;

/// An evicted connection closes within this time, unless a request is in progress.
const EVICTION_GRACE: Duration = Duration::from_millis(100);

/// The protocol to which another node upgrades a connection, to forward requests over it.
pub const FORWARDING_PROTOCOL: &str = "raftwerk-propose";

/// Whether a connection beyond the client limit may send this request: it is from another node, a
/// probe or an operator.
#[must_use]
pub fn is_reserved_for(policy: &Policy, headers: &HeaderMap) -> bool {
    policy.queue == Queue::Reserved || headers.contains_key(HEADER_FORWARDED)
}

/// Whether another node asks to upgrade this connection, to forward requests over it.
fn opens_forwarding<T>(policy: &Policy, request: &Request<T>) -> bool {
    let is_forwarding = |protocol| protocol == FORWARDING_PROTOCOL;
    policy.reply == Reply::Tunnel
        && request
            .headers()
            .get(header::UPGRADE)
            .is_some_and(is_forwarding)
}

/// The error for a request to a probe port that is no probe.
fn reject_at_probe_port() -> ApiError {
    let probes = Route::ALL
        .iter()
        .filter(|route| route.policy().ports == Ports::Probe);
    let paths = Vec::from_iter(probes.flat_map(|route| route.paths()).copied());
    let message = format!("this port serves only {}", paths.join(", "));
    ApiError::new(ErrorKind::NoSuchPath, message)
}

/// The service of an HTTP/2 connection.
struct Http2<'a> {
    context: &'a Context,
    /// Handles gRPC calls. `None` if this connection does not serve gRPC.
    protocols: Option<Arc<dyn Protocols>>,
}

impl http2::Service for Http2<'_> {
    fn call(&self, head: grpc::CallHeaders, requests: grpc::Messages) -> grpc::Responses {
        let Some(protocols) = self.protocols.clone() else {
            let message = "this connection does not serve gRPC. Nothing was done; try another member \
                       of the cluster";
            return stream::iter([Err(Code::Unavailable.with_static(message))]).boxed();
        };
        // On a port for clients, the mark only keeps the call from being forwarded.
        if head.forwarded
            && self.context.remote.may_use_node_routes
            && !self.context.is_node(head.proof.as_deref())
        {
            return stream::iter([Err(not_a_node().into())]).boxed();
        }
        let (ports, endless) = protocols.call_policy(&head.path);
        if self.context.nodes_only && ports == Ports::Client && !head.forwarded {
            return stream::iter([Err(NodesOnly::rejection().into())]).boxed();
        }
        let Context {
            permits,
            state,
            remote,
            ..
        } = self.context;
        let Some(kind) = endless else {
            return protocols.call(head, remote, requests);
        };
        let Some(permit) = permits.begin_stream(state, kind) else {
            // With this code, clients resume their watches elsewhere instead of cancelling them.
            let code = Code::Unavailable;
            return stream::iter([Err(grpc::Status {
                code,
                ..grpc::errors::BUSY
            })])
            .boxed();
        };
        let responses = protocols.call(head, remote, requests);
        // The closure keeps the permit alive until the response stream is dropped.
        let hold = move |_: &_| {
            let _held = &permit;
        };
        responses.inspect(hold).boxed()
    }

    fn handle(&self, request: Request<Body>) -> BoxFuture<'_, Response<Body>> {
        self.context.handle(request).boxed()
    }

    /// Without gRPC, every stream is an ordinary request, so the limit on those applies.
    fn max_streams(&self) -> usize {
        let protocols = self.protocols.as_ref();
        protocols.map_or(HTTP2_REQUESTS_OF_CONNECTION, |protocols| {
            protocols.max_calls()
        })
    }

    /// Without gRPC, `call` fails before it reads any message, so the 0 is never used.
    fn max_message_bytes(&self) -> usize {
        let protocols = self.protocols.as_ref();
        protocols.map_or(0, |protocols| protocols.max_message_bytes())
    }

    fn set_busy(&self, busy: bool) {
        self.context.state.set_busy(busy);
    }
}

/// The state that the requests of one connection share.
struct Context {
    permits: Arc<Permits>,
    state: Arc<ConnectionState>,
    remote: Arc<Remote>,
    /// Detects that the client has disconnected.
    hangup: Hangup,
    /// Whether all client permits were taken when the connection was accepted.
    was_accepted_over_limit: bool,
    probes_only: bool,
    /// See [`NodesOnly`].
    nodes_only: bool,
    routes: Router,
    protocols: Option<Arc<dyn Protocols>>,
    phases: ShutdownPhases,
    /// Set once another node has upgraded this connection to forward requests over it.
    forwarding: Mutex<Option<BoxFuture<'static, ()>>>,
}

/// Serves a connection until it closes, is evicted to free its permit, or the node stops.
pub async fn connection(
    stream: TcpStream,
    permit: ConnectionPermit,
    policy: ListenerPolicy,
    routes: Router,
    protocols: Option<Arc<dyn Protocols>>,
    phases: ShutdownPhases,
) {
    let state = Arc::clone(permit.state());
    let permits = Arc::clone(permit.permits());
    let offers_http2 = !protocols.as_deref().is_some_and(is_excluded);
    let accepted = policy.accept(stream, permit, offers_http2, &phases);
    let Some((stream, remote)) = accepted.await else {
        return;
    };
    let context = Context {
        permits,
        remote,
        hangup: match &stream {
            Either::Left(socket) => socket.hangup(),
            Either::Right(tls) => tls.get_ref().0.hangup(),
        },
        was_accepted_over_limit: state.has_reserved_permit(),
        probes_only: policy.probes_only,
        nodes_only: !policy.accepts_plaintext_clients && matches!(stream, Either::Left(_)),
        state: Arc::clone(&state),
        routes,
        phases: phases.clone(),
        protocols: protocols.clone(),
        forwarding: Mutex::default(),
    };
    // `ExplainErrors` adds a body to the errors that hyper sends by itself. It recognizes them by
    // this phase: they are written while no route is responding.
    let response_phase = ResponsePhase::default();
    let mut http = Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(
            context
                .was_accepted_over_limit
                .then_some(FIRST_REQUEST_TIMEOUT),
        )
        .max_buf_size(REQUEST_HEAD_BYTES)
        // A client that has shut down its sending side may still want its response. Requests that
        // can wait forever detect disconnects themselves (`hangup`).
        .half_close(true)
        .serve_connection(
            TokioIo::new(ExplainErrors::new(stream, response_phase.clone())),
            service_fn(|request| {
                response_phase.track_response(request, |request| context.handle_http1(request))
            }),
        )
        .with_upgrades();
    let mut connection = Pin::new(&mut http);
    // Every connection starts as HTTP/1. hyper fails with a specific parse error if the client
    // sends the HTTP/2 preface instead.
    let mut is_http2 = false;
    let closing = async {
        reached(phases.clone(), ShutdownPhase::Closing).await;
        sleep(policy.last_request_grace).await;
    };
    // Errors are not logged: they mean that the client disconnected or does not speak HTTP/1.
    tokio::select! {
        // After a stall, a request that has arrived must be read before the connection is closed.
        biased;
        result = connection.as_mut() => is_http2 = result.is_err_and(|error| error.is_parse_version_h2()),
        () = closing => {
            connection.as_mut().graceful_shutdown();
            drop(connection.await);
        }
        () = state.evicted() => {
            connection.as_mut().graceful_shutdown();
            // Let a request that arrived at the last moment finish.
            while timeout(EVICTION_GRACE, connection.as_mut()).await.is_err() && state.is_active() {}
        }
    }
    // HTTP/1 has ended. Continue if it was upgraded, or if the client sent the HTTP/2 preface.
    let forwarding = context.forwarding.lock().take();
    match (forwarding, http.into_parts()) {
        (Some(forwarding), _) => forwarding.await,
        (None, Some(parts)) if is_http2 => {
            // Unwrap `TokioIo` and `ExplainErrors`. `read_buf` holds what hyper has already read.
            let socket = parts.io.into_inner().into_inner();
            Box::pin(context.serve_http2(socket, parts.read_buf.into(), protocols)).await;
        }
        _ => {}
    }
}

impl Context {
    async fn serve_http2(
        &self,
        mut socket: Stream,
        mut input: BytesMut,
        protocols: Option<Arc<dyn Protocols>>,
    ) {
        // A gRPC client sends no request before the server's first frame, so waiting for one would
        // only delay its move to another endpoint.
        if !self.probes_only && protocols.as_deref().is_some_and(is_excluded) {
            return;
        }
        // A connection that was accepted beyond the client limit holds a permit that is reserved
        // for peers and operators. It may serve gRPC only if it now gets a client permit.
        let has_client_permit =
            !self.was_accepted_over_limit || self.permits.acquire_client_permit(&self.state).await;
        let protocols = protocols.filter(|_| has_client_permit && !self.probes_only);
        // A connection that cannot serve gRPC is closed at once if it starts with a gRPC call.
        // Otherwise it serves ordinary HTTP requests for a short time.
        let is_short_lived = protocols.is_none();
        if is_short_lived && !http2::starts_with_plain_request(&mut socket, &mut input).await {
            return;
        }
        let mut exclusion = protocols.as_ref().map(|protocols| protocols.exclusion());
        let excluded = async { Some(exclusion.as_mut()?.wait_for(|is| *is).await.is_ok()) };
        let mut may_have_unsent_response = false;
        let closing = async {
            tokio::select! {
                Some(true) = excluded => {}
                () = reached(self.phases.clone(), ShutdownPhase::Closing) => {}
                // Only an idle connection is evicted, and another client waits for its permit.
                () = self.state.evicted() => return,
                // The time is short for two reasons. A reserved permit must be freed for peers. And
                // a node that is still joining has no gRPC service yet, so its client should
                // reconnect later.
                () = sleep(FIRST_REQUEST_TIMEOUT), if is_short_lived => {}
            }
            may_have_unsent_response =
                self.state.is_active() || self.state.idle_time() < LINGER_PAUSE;
        };
        let context = self;
        let served = http2::serve(&mut socket, input, Http2 { context, protocols }, closing).await;
        if served.is_ok() && may_have_unsent_response {
            linger::close(socket, LINGER_TIMEOUT).await;
        }
    }

    /// Handles an HTTP/1 request, and updates the connection's idle state.
    async fn handle_http1(
        &self,
        mut request: Request<Incoming>,
    ) -> Result<Response<Body>, Infallible> {
        self.state.set_busy(true);
        // Let the handler detect that its client has disconnected. Only the etcd gateway needs
        // that, and it would cost every other request an allocation.
        if route::classify(&mut request).is_cancellable() {
            request.extensions_mut().insert(self.hangup.clone());
        }
        let mut response = self.handle(request.map(Body::new)).await;
        // A WebSocket keeps its permit and is never idle.
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            let has_events = is_event_stream(&response);
            if has_events {
                response = response.map(|events| self.hangup.clone().end_after_disconnect(events));
            }
            self.state.set_busy(false);
            // Close the connection after this response in four cases:
            // - It was accepted beyond the client limit, so permits are scarce.
            // - It carries server-sent events.
            // - Its request fails while watches are refused, so its memory is needed.
            // - The node is shutting down. The client then sends its next request to another node,
            //   instead of racing with the shutdown here.
            let is_shutting_down = *self.phases.borrow() >= ShutdownPhase::Draining;
            let is_refused = response.status() == StatusCode::SERVICE_UNAVAILABLE
                && self.permits.capacity.watches.is_active();
            if self.was_accepted_over_limit || has_events || is_refused || is_shutting_down {
                let close = HeaderValue::from_static("close");
                response.headers_mut().insert(header::CONNECTION, close);
            }
        }
        Ok(response)
    }

    /// Whether a request with this proof may act as a node's.
    fn is_node(&self, proof: Option<&[u8]>) -> bool {
        let is_admitted = |protocols: &Arc<dyn Protocols>| protocols.admits_as_node(proof);
        self.remote.is_node
            || (self.remote.may_use_node_routes && self.protocols.as_ref().is_some_and(is_admitted))
    }

    /// Returns whether the sender may use the route and the marks. A relayed request without a proof
    /// is a client's, so it only loses its mark.
    fn check_sender(&self, policy: &Policy, headers: &mut HeaderMap) -> bool {
        let proof = headers.remove(HEADER_PROOF);
        let is_node = || self.is_node(proof.as_ref().map(HeaderValue::as_bytes));
        if is_relayed(headers) && !is_node() {
            headers.remove(header::VIA);
        }
        if policy.ports == Ports::Nodes || headers.contains_key(HEADER_FORWARDED) {
            return is_node();
        }
        policy.ports != Ports::Entry || self.remote.may_use_node_routes
    }

    fn open_forwarding(
        &self,
        protocols: Arc<dyn Protocols>,
        mut request: Request<Body>,
    ) -> Result<Response<Body>, ApiError> {
        let upgrade = hyper::upgrade::on(&mut request);
        let (headers, serve) =
            protocols.open_forwarding(&self.remote, request.headers(), upgrade)?;
        *self.forwarding.lock() = Some(serve);
        let upgrade = [
            (header::CONNECTION, "upgrade"),
            (header::UPGRADE, FORWARDING_PROTOCOL),
        ];
        Ok((StatusCode::SWITCHING_PROTOCOLS, upgrade, headers).into_response())
    }

    /// Admits a request of either HTTP version, and passes it to the routes.
    async fn handle(&self, mut request: Request<Body>) -> Response<Body> {
        request.extensions_mut().insert(Arc::clone(&self.remote));
        let policy = route::of(request.extensions()).policy();
        let may_send = self.check_sender(policy, request.headers_mut());
        let event_source = EventSource::of(policy, &request);
        if self.nodes_only {
            request.extensions_mut().insert(NodesOnly);
        }
        // A connection beyond the client limit holds a reserved permit, which serves only peers,
        // probes and operators. For any other request, it must first get a client permit.
        let is_admitted = !self.state.has_reserved_permit()
            || is_reserved_for(policy, request.headers())
            || self.permits.acquire_client_permit(&self.state).await;
        let mut response = if !is_admitted {
            reject_overloaded(request).await
        } else if self.probes_only && policy.ports != Ports::Probe {
            reject_at_probe_port().into_response()
        } else if self.nodes_only && !NodesOnly::admits(policy, request.headers()) {
            NodesOnly::rejection().into_response()
        } else if !may_send {
            not_a_node().into_response()
        } else if opens_forwarding(policy, &request)
            && let Some(protocols) = self.protocols.clone()
        {
            self.open_forwarding(protocols, request).into_response()
        } else {
            let routes = TowerToHyperService::new(self.routes.clone());
            let Ok(response) = routes.call(request).await;
            response
        };
        if is_event_stream(&response) {
            let (name, value) = UNBUFFERED;
            let value = HeaderValue::from_static(value);
            response.headers_mut().insert(name, value);
            response.extensions_mut().insert(Endless::Watch);
        }
        let response = match response.extensions().get::<Endless>().copied() {
            Some(kind) if !self.state.has_reserved_permit() => self.admit_stream(response, kind),
            _ => response,
        };
        match event_source {
            Some(event_source) => event_source.respond(response),
            None => response,
        }
    }

    /// Ties a permit to an endless response, or replaces the response with an error.
    fn admit_stream(&self, response: Response<Body>, kind: Endless) -> Response<Body> {
        let Some(permit) = self.permits.begin_stream(&self.state, kind) else {
            let message = "too many connections carry watches; close one or use another node";
            let mut error = ApiError::new(ErrorKind::Overloaded, message).into_response();
            // Without these, a page of another origin could not read the error.
            let headers = response.headers().iter();
            let cors = headers.filter(|(name, _)| name.as_str().starts_with("access-control-"));
            error
                .headers_mut()
                .extend(cors.map(|(name, value)| (name.clone(), value.clone())));
            return error;
        };
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            self.state.set_websocket_permit(Some(permit));
            return response;
        }
        // The closure keeps the permit alive until the body is dropped.
        let hold = move |frame| {
            let _held = &permit;
            frame
        };
        response.map(|body| Body::new(body.map_frame(hold)))
    }
}

fn is_excluded(protocols: &dyn Protocols) -> bool {
    *protocols.exclusion().borrow()
}

fn is_event_stream(response: &Response<Body>) -> bool {
    let content_type = response.headers().get(header::CONTENT_TYPE);
    content_type.is_some_and(|content_type| content_type == EVENT_STREAM)
}

/// Responds with 503. Discarding the request body may take only [`PERMIT_WAIT`], because this
/// connection holds a permit that is reserved for peers and operators.
async fn reject_overloaded(request: Request<Body>) -> Response<Body> {
    let body = crate::request_body::discard(request.into_body());
    let _ = timeout(PERMIT_WAIT, body).await;
    ApiError::new(
        ErrorKind::Overloaded,
        "the client connection limit is reached. Nothing was done; try again shortly or use \
         another node",
    )
    .into_response()
}
