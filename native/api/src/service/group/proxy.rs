//! Proxies watches, backups and etcd calls to a node that hosts a replica. They share one HTTP/2
//! connection per node, whose flow control keeps a slow client from delaying the others.

use super::GroupHandle;
use crate::auth::login::Authenticator;
use crate::problems;
use crate::service::groups::old_map;
use axum::http::{HeaderMap, HeaderValue, Request};
use raftwerk_net::client::channel::{Requests, Responses};
use raftwerk_net::limits::REQUEST_HEAD_BYTES;
use raftwerk_net::problem::ApiError;
use raftwerk_node::access::Caller;
use raftwerk_wire::client::HEADER_FORWARDED;
use raftwerk_wire::ids::NodeId;
use raftwerk_wire::peer_url::PeerUrl;
use raftwerk_wire::problem::ErrorKind;
use tokio::time::timeout;

impl GroupHandle {
    /// Chooses a node with a replica of this range, for a request that any replica can serve. Fails
    /// for a request that was already `forwarded`, because none is forwarded twice.
    pub fn replica_host(&self, forwarded: bool) -> Result<NodeId, ApiError> {
        let settings = self.node.settings();
        let leader = self.leader.borrow().leader;
        let range = settings.ranges.group(self.number()).filter(|_| !forwarded);
        let relay = self.relay();
        let is_reachable = |node| match relay {
            Some(relay) => node == relay.via,
            None => node == self.node.id || self.node.is_connected_to(node),
        };
        let is_diverged = |replica| self.node.local_settings.is_diverged(self.number(), replica);
        let best = range.and_then(|range| {
            raftwerk_node::node::best_replica_node(range, leader, is_reachable, is_diverged)
        });
        best.ok_or_else(|| match settings.ranges.is_retired(self.number()) {
            true => old_map(),
            false => self.with_advice(problems::no_leader()),
        })
    }

    /// Opens a gRPC call at a replica. Retrying is safe, because no message has been sent yet.
    pub async fn proxy_call(
        &self,
        forwarded: bool,
        path: &str,
        headers: &HeaderMap,
    ) -> Result<(Requests, Responses), ApiError> {
        let node = self.replica_host(forwarded)?;
        check_proxied_size(path, headers)?;
        self.node.check_admitted(/* forwarded */ false)?;
        self.call_at(node, path, headers)
            .await
            .ok_or_else(|| self.unreachable())
    }

    /// A fresh token for `caller`. The request's own token may have expired when a watch reconnects.
    pub fn proxy_token(&self, caller: &Caller) -> Option<HeaderValue> {
        let token = Authenticator::proxy_token(&self.node.settings().access, caller);
        token.ok()?.try_into().ok()
    }

    /// The error for a replica that cannot be reached. Either error makes the service route the
    /// request again: to another group if this one was removed, and otherwise to another replica.
    pub fn unreachable(&self) -> ApiError {
        match self.node.settings().ranges.is_retired(self.number()) {
            true => old_map(),
            false => problems::not_leader(),
        }
    }

    /// Opens a gRPC call at `node`. Returns `None` if that fails or times out.
    async fn call_at(
        &self,
        node: NodeId,
        path: &str,
        headers: &HeaderMap,
    ) -> Option<(Requests, Responses)> {
        let (url, request) = self.proxy_request(node, path, headers.clone())?;
        let channel = self.node.channel_to(node);
        let connect_timeout = self.node.peers.links.connect_timeout(node);
        let opened = timeout(connect_timeout, channel.call(&url, request)).await;
        opened.ok()?.ok()
    }

    /// The address of `node`, and the request to send to it, marked as forwarded.
    pub fn proxy_request(
        &self,
        node: NodeId,
        target: &str,
        mut headers: HeaderMap,
    ) -> Option<(PeerUrl, Request<()>)> {
        let url = self.node.address(node)?;
        if self.node.peers.links.may_have_left(node, &url) {
            return None;
        }
        self.node.peers.prove_request(node, &mut headers).ok()?;
        headers.insert(HEADER_FORWARDED, self.node.id.0.into());
        let mut request = Request::new(());
        *request.uri_mut() = format!("http://{}{target}", url.authority).parse().ok()?;
        *request.headers_mut() = headers;
        Some((url, request))
    }
}

/// Rejects a request whose URL and headers may be too large to proxy. In HTTP/2, oversized headers
/// are a connection error, which would also end the streams of all other clients.
pub fn check_proxied_size(target: &str, headers: &HeaderMap) -> Result<(), ApiError> {
    /// For header names and the headers that are added later.
    const OVERHEAD_BYTES: usize = 2 << 10;
    // Estimate the size after HPACK's Huffman coding, in which a common byte takes at most 1 byte,
    // and any other up to 30 bits.
    let is_common = |byte: &u8| byte.is_ascii_alphanumeric() || b"%&,-./:=_".contains(byte);
    let values = headers.values().flat_map(HeaderValue::as_bytes);
    let sizes = values
        .chain(target.as_bytes())
        .map(|byte| if is_common(byte) { 1 } else { 4 });
    if sizes.sum::<usize>() + OVERHEAD_BYTES > REQUEST_HEAD_BYTES {
        let message = "the URL and headers are too large to proxy. Nothing was done; use a node \
                   that hosts a replica of the range";
        return Err(ApiError::new(ErrorKind::BadRequest, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::header;

    #[test]
    fn longest_key_fits_but_expanding_headers_do_not() {
        // A 16 KiB key fits even if every byte is percent-encoded.
        let target = format!("/v1/watch?key={}", "%FF".repeat(16 << 10));
        assert!(check_proxied_size(&target, &HeaderMap::new()).is_ok());
        // This header is shorter than that URL, but HPACK expands each raw 0xff to almost 4 bytes.
        let value = HeaderValue::from_bytes(&[0xff; 20_000]).unwrap();
        assert!(check_proxied_size("/", &HeaderMap::from_iter([(header::ACCEPT, value)])).is_err());
    }
}
