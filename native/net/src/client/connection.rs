//! One HTTP/1 connection to a node. It distinguishes "not sent" from "unknown": a request is known
//! to be unsent only if hyper returns it.

use super::{Client, ClientError, Limits, Response, address, connect, dial};
use crate::budget::OUTBOUND;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::http::{HeaderMap, Request, StatusCode, header};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use raftwerk_wire::peer_url::PeerUrl;
use std::net::SocketAddr;
use tokio::time::{Instant, timeout, timeout_at};

/// An HTTP/1 connection that carries one request at a time.
#[derive(Debug)]
pub struct Connection {
    authority: String,
    sender: http1::SendRequest<Full<Bytes>>,
    /// The remote address, until the first response arrives. If the connection is dropped before
    /// that, later connections try the host's other addresses first.
    unconfirmed_address: Option<SocketAddr>,
}

impl Client {
    /// Opens a connection. On error, nothing was sent.
    pub async fn connect(&self, node: &PeerUrl, limits: Limits) -> Result<Connection, ClientError> {
        let stream = self.dial_within(node, limits).await?;
        let unconfirmed_address = address(&stream);
        let handshake = http1::handshake(TokioIo::new(stream)).await;
        let (sender, driver) = handshake.map_err(|err| unreachable(node, err))?;
        // This task ends when the connection is dropped. Its errors also reach the request.
        tokio::spawn(driver.with_upgrades());
        Ok(Connection {
            authority: node.authority.clone(),
            sender,
            unconfirmed_address,
        })
    }

    /// Opens a connection, upgrades it to `protocol`, and returns it with the response's headers. On
    /// error, nothing was sent in that protocol.
    pub async fn upgrade(
        &self,
        node: &PeerUrl,
        path: &str,
        protocol: &str,
        headers: HeaderMap,
        limits: Limits,
    ) -> Result<(Upgraded, HeaderMap), ClientError> {
        let mut connection = self.connect(node, limits).await?;
        let request_upgrade = async {
            let mut request = Request::get(path)
                .header(header::HOST, &node.authority)
                .header(header::CONNECTION, "upgrade")
                .header(header::UPGRADE, protocol)
                .body(Full::default())?;
            request.headers_mut().extend(headers);
            let response = connection.send(request).await?;
            let headers = response.headers().clone();
            match response.status() {
                StatusCode::SWITCHING_PROTOCOLS => {
                    Ok((hyper::upgrade::on(response).await?, headers))
                }
                status => Err(format!("it returned {status}").into()),
            }
        };
        let timed_out = |_| unreachable(node, "it accepted the connection, but does not respond");
        let response = timeout(limits.connect, request_upgrade)
            .await
            .map_err(timed_out)?;
        response.map_err(|err: Box<dyn std::error::Error>| unreachable(node, err))
    }
}

impl Connection {
    /// Sends a request and waits for the response headers, without a timeout.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<hyper::Response<Incoming>, ClientError> {
        // Ignore an error here. It means that the connection has closed, and `try_send_request`
        // then hands the request back, which proves that it was not sent.
        let _ = self.sender.ready().await;
        let sent = self.sender.try_send_request(request).await;
        let authority = &self.authority;
        let response = sent.map_err(|mut error| match error.take_message() {
            Some(_) => ClientError::NotSent(format!(
                "{authority} closed the connection before the request"
            )),
            None => no_response(authority, error.error()),
        })?;
        self.unconfirmed_address = None;
        Ok(response)
    }

    /// Sends a request and reads the whole response, with the deadline `end`.
    pub(super) async fn exchange(
        &mut self,
        request: Request<Full<Bytes>>,
        end: Instant,
        limits: Limits,
    ) -> Result<Response, ClientError> {
        let round_trip = async {
            let response = self.send(request).await?;
            read(&self.authority, response, limits).await
        };
        let response = timeout_at(end, round_trip).await;
        response.map_err(|_| timeout_error(&self.authority, limits))?
    }

    pub(super) fn is_ready(&self) -> bool {
        self.sender.is_ready()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if let Some(address) = self.unconfirmed_address {
            connect::deprioritize(&self.authority, address);
        }
    }
}

pub(super) fn unreachable(node: &PeerUrl, err: impl std::fmt::Display) -> ClientError {
    ClientError::NotSent(format!("cannot reach {}: {err}", node.authority))
}

/// Reads a whole response. Its body counts against [`OUTBOUND`], the process's memory budget for
/// responses, until the body is dropped.
pub(super) async fn read(
    authority: &str,
    response: hyper::Response<Incoming>,
    limits: Limits,
) -> Result<Response, ClientError> {
    let (parts, body) = response.into_parts();
    // Without a known length, reserve memory for the largest allowed body.
    let length = body.size_hint().exact().map(usize::try_from);
    let length = length.map_or(limits.body, |length| length.unwrap_or(limits.body));
    let Some(reservation) = OUTBOUND.wait_with_timeout(length.min(limits.body)).await else {
        let message = format!("not enough memory for the response from {authority}");
        return Err(ClientError::Unknown(message));
    };
    match Limited::new(body, limits.body).collect().await {
        Ok(body) => Ok(Response {
            status: parts.status,
            headers: parts.headers,
            body: reservation.attach_to(body.to_bytes()),
        }),
        Err(err) if err.is::<LengthLimitError>() => Err(ClientError::TooLarge {
            status: parts.status,
            limit: limits.body,
        }),
        Err(err) => Err(ClientError::Unknown(format!(
            "the response from {authority} was interrupted: {err}"
        ))),
    }
}

fn no_response(authority: &str, error: &hyper::Error) -> ClientError {
    match dial::certificate_rejection(error) {
        Some(reason) => {
            ClientError::Invalid(format!("{authority} rejected the connection: {reason}"))
        }
        None => ClientError::Unknown(format!("no response from {authority}: {error}")),
    }
}

pub(super) fn timeout_error(authority: &str, limits: Limits) -> ClientError {
    let seconds = limits.total.as_secs_f32();
    ClientError::Unknown(format!(
        "no response from {authority} within {seconds:.1} s"
    ))
}
