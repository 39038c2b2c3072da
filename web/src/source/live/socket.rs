//! The WebSocket to `v1/observe`, at the address in use.
//!
//! The UI requests each batch after it has read the previous one, which provides backpressure.

use super::reader::{Batch, Reader};
use super::requests::encode;
use super::{browser_now, endpoint};
use crate::base::text::t;
use gloo_events::EventListener;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use wasm_bindgen::JsCast;
use web_sys::{MessageEvent, Url, WebSocket};

/// A socket that delivered data for this many microseconds counts as having worked.
const MIN_WORKING_TIME: u64 = 2_000_000;

thread_local! {
    /// Whether sockets to the page's own origin offer the token. WebKit needs it, because it sends no
    /// password with a WebSocket. But Chromium rejects a proxy such as Trunk, which does not echo the
    /// subprotocol. So each failure switches to the other way.
    static OFFERS_TOKEN: Cell<bool> = const { Cell::new(false) };
}

/// A socket's events. Opening is not one of them, because it proves little: `trunk serve` accepts
/// the connection without a cluster behind it, and a node reports that it is full only after
/// accepting.
pub enum SocketEvent {
    /// A message arrived.
    Message(Batch),
    /// The socket closed after working. Servers also disconnect suspended or slow tabs, so only the
    /// next attempt shows whether there is a problem.
    Interrupted,
    /// The socket failed to open, or closed immediately.
    Failed,
}

/// An open socket; closes when dropped.
pub struct Socket {
    socket: WebSocket,
    _listeners: [EventListener; 3],
}

impl Socket {
    /// Opens the report stream of the server in use, or of `node` through that server.
    /// `resume` is the boot ID and number of the last report received. With `range`, node IDs are
    /// replica IDs.
    ///
    /// # Errors
    /// No node is available, or the browser refused to open the socket.
    pub fn open(
        range: Option<&str>,
        node: Option<u64>,
        resume: Option<(u64, u64)>,
        on_event: impl Fn(SocketEvent) + Clone + 'static,
    ) -> Result<Socket, String> {
        let target = endpoint::target().ok_or(t!("live.reconnecting"))?;
        let mut url = observe_url(&target.base).ok_or(t!("live.no_address"))?;
        let is_relayed = node.is_some();
        let range = range.map(|name| format!("range={}", encode(name)));
        let node = node.map(|node| format!("node={node}"));
        let resume_query = resume.map(|(boot, number)| format!("boot={boot}&after={number}"));
        for (index, text) in [range, node, resume_query]
            .into_iter()
            .flatten()
            .enumerate()
        {
            url.push(if index == 0 { '?' } else { '&' });
            url.push_str(&text);
        }
        // A WebSocket has no custom headers, and a token in the URL would end up in logs.
        let is_cross_origin = !endpoint::is_same_origin(&target.base);
        let cluster = target.cluster.filter(|_| is_cross_origin);
        let token = endpoint::token().filter(|_| is_cross_origin || OFFERS_TOKEN.get());
        let has_token = token.is_some();
        if !is_relayed {
            // Relayed streams follow this one's choice.
            OFFERS_TOKEN.set(has_token);
        }
        let protocols = js_sys::Array::new();
        for (name, value) in [("bearer", token), ("cluster", cluster)] {
            if let Some(value) = value {
                protocols.push(&name.into());
                protocols.push(&value.into());
            }
        }
        let socket = WebSocket::new_with_str_sequence(&url, &protocols);
        let socket = socket.map_err(|_| t!("live.socket_blocked"))?;
        let reader = Rc::new(RefCell::new(Reader::default()));
        // For flow control, the server sends a batch of reports only when the browser requests it.
        let request_batch = {
            let socket = socket.clone();
            let reader = reader.clone();
            move || {
                reader.borrow_mut().requested_at = browser_now();
                // A failed send is followed by a close event.
                let _ = socket.send_with_str("next");
            }
        };
        let request_first = request_batch.clone();
        let open = EventListener::new(&socket, "open", move |_| request_first());
        let on_message = on_event.clone();
        let message_reader = reader.clone();
        let receiver = socket.clone();
        let text = EventListener::new(&socket, "message", move |event| {
            let Some(text) = event.unchecked_ref::<MessageEvent>().data().as_string() else {
                return;
            };
            let batch = message_reader.borrow_mut().read(&text, browser_now());
            // Another cluster's reports must not enter this timeline.
            if !batch.cluster_ids().all(endpoint::accept_cluster) {
                let _ = receiver.close();
                return;
            }
            if batch.is_batch {
                request_batch();
            }
            on_message(SocketEvent::Message(batch));
        });
        // An error is always followed by a close.
        let closed = EventListener::new(&socket, "close", move |_| {
            let first_message_at = reader.borrow().first_message_at;
            if first_message_at.is_none() && !is_relayed {
                OFFERS_TOKEN.set(!has_token);
            }
            // A stream that closes before it has worked for a while counts as failed, so that the
            // caller backs off before reconnecting.
            on_event(match first_message_at {
                Some(first_message_at) if browser_now() >= first_message_at + MIN_WORKING_TIME => {
                    SocketEvent::Interrupted
                }
                _ => SocketEvent::Failed,
            });
        });
        Ok(Socket {
            socket,
            _listeners: [open, text, closed],
        })
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        // Closing a closed socket does nothing.
        let _ = self.socket.close();
    }
}

/// The stream's URL under a base URL. It uses `wss` in place of HTTPS.
fn observe_url(base: &str) -> Option<String> {
    let page = web_sys::window()?.location().href().ok()?;
    let url = Url::new_with_base(&format!("{base}v1/observe"), &page).ok()?;
    Some(format!("ws{}", url.href().strip_prefix("http")?))
}
