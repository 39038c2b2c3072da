//! One HTTP connection to a node. This is where "not sent" is told from "unknown": only a request that
//! hyper hands back has certainly not left.

use super::{Client, ClientError, Limits, Response, address, connect, dial};
use crate::budget::OUTBOUND;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::http::{Request, StatusCode, header};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use raftwerk_wire::peer_url::PeerUrl;
use std::net::SocketAddr;
use tokio::time::{Instant, timeout, timeout_at};

/// See the module.
#[derive(Debug)]
pub struct Connection {
    authority: String,
    sender: http1::SendRequest<Full<Bytes>>,
    /// Its address, until the first answer comes. If none does, other addresses are tried first next time.
    unproven: Option<SocketAddr>,
}

impl Client {
    /// Opens a connection for one request at a time.
    ///
    /// # Errors
    /// Why there is none; nothing was sent.
    pub async fn connect(&self, node: &PeerUrl, limits: Limits) -> Result<Connection, ClientError> {
        let stream = self.dial_within(node, limits).await?;
        let unproven = address(&stream);
        let shaken = http1::handshake(TokioIo::new(stream)).await;
        let (sender, driver) = shaken.map_err(|why| unreachable(node, why))?;
        // It ends when the connection is dropped; its errors arrive through the request as well.
        tokio::spawn(driver.with_upgrades());
        Ok(Connection {
            authority: node.authority.clone(),
            sender,
            unproven,
        })
    }

    /// Opens a connection, and switches it to another protocol.
    ///
    /// # Errors
    /// Why there is none; nothing was sent in that protocol.
    pub async fn upgrade(
        &self,
        node: &PeerUrl,
        path: &str,
        protocol: &str,
        limits: Limits,
    ) -> Result<Upgraded, ClientError> {
        let mut connection = self.connect(node, limits).await?;
        let ask = async {
            let request = Request::get(path)
                .header(header::HOST, &node.authority)
                .header(header::CONNECTION, "upgrade")
                .header(header::UPGRADE, protocol)
                .body(Full::default())?;
            let answer = connection.send(request).await?;
            match answer.status() {
                StatusCode::SWITCHING_PROTOCOLS => Ok(hyper::upgrade::on(answer).await?),
                status => Err(format!("it returned {status}").into()),
            }
        };
        let silent = |_| unreachable(node, "it accepted the connection, but does not respond");
        let answer = timeout(limits.connect, ask).await.map_err(silent)?;
        answer.map_err(|why: Box<dyn std::error::Error>| unreachable(node, why))
    }
}

impl Connection {
    /// Sends a request, and waits for the head of its answer, with no time limit.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<hyper::Response<Incoming>, ClientError> {
        // If it has ended instead, the request is handed back.
        let _ = self.sender.ready().await;
        let sent = self.sender.try_send_request(request).await;
        let authority = &self.authority;
        let answer = sent.map_err(|mut error| match error.take_message() {
            Some(_) => ClientError::NotSent(format!(
                "{authority} closed the connection before the request"
            )),
            None => unanswered(authority, error.error()),
        })?;
        self.unproven = None;
        Ok(answer)
    }

    /// Sends a request, and reads its whole answer until `end`.
    pub(super) async fn exchange(
        &mut self,
        request: Request<Full<Bytes>>,
        end: Instant,
        limits: Limits,
    ) -> Result<Response, ClientError> {
        let whole = async {
            let answer = self.send(request).await?;
            read(&self.authority, answer, limits).await
        };
        let answer = timeout_at(end, whole).await;
        answer.map_err(|_| late(&self.authority, limits))?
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
        if let Some(address) = self.unproven {
            connect::distrust(&self.authority, address);
        }
    }
}

pub(super) fn unreachable(node: &PeerUrl, why: impl std::fmt::Display) -> ClientError {
    ClientError::NotSent(format!("cannot reach {}: {why}", node.authority))
}

/// Reads the whole answer, into memory of the budget.
pub(super) async fn read(
    authority: &str,
    answer: hyper::Response<Incoming>,
    limits: Limits,
) -> Result<Response, ClientError> {
    let (parts, body) = answer.into_parts();
    let length = body.size_hint().exact().map(usize::try_from);
    let length = length.map_or(limits.body, |length| length.unwrap_or(limits.body));
    let Some(part) = OUTBOUND.take(length.min(limits.body)).await else {
        let why = format!("not enough memory for the response from {authority}");
        return Err(ClientError::Unknown(why));
    };
    match Limited::new(body, limits.body).collect().await {
        Ok(body) => Ok(Response {
            status: parts.status,
            headers: parts.headers,
            body: part.hold(body.to_bytes()),
        }),
        Err(why) if why.is::<LengthLimitError>() => Err(ClientError::TooLarge {
            status: parts.status,
            limit: limits.body,
        }),
        Err(why) => Err(ClientError::Unknown(format!(
            "the response from {authority} was interrupted: {why}"
        ))),
    }
}

fn unanswered(authority: &str, error: &hyper::Error) -> ClientError {
    match dial::refusal(error) {
        Some(why) => ClientError::Invalid(format!("{authority} rejected the connection: {why}")),
        None => ClientError::Unknown(format!("no response from {authority}: {error}")),
    }
}

pub(super) fn late(authority: &str, limits: Limits) -> ClientError {
    let seconds = limits.total.as_secs_f32();
    ClientError::Unknown(format!(
        "no response from {authority} within {seconds:.1} s"
    ))
}
