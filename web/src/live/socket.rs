//! The WebSocket to `v1/observe`, relative to the page.
//!
//! It asks for the next batch when it has read the last one, so nothing piles up on the way. A server
//! of an older version ignores that, and sends everything.

use super::page_now;
use super::reader::{News, Reader};
use super::requests::encode;
use std::cell::RefCell;
use std::rc::Rc;
use wasm_bindgen::JsCast;
use wasm_bindgen::prelude::Closure;
use web_sys::{MessageEvent, WebSocket};

/// A socket that has lasted this long has worked (microseconds).
const LASTED: u64 = 2_000_000;

/// What a socket reports. That it is open means little: the proxy of `trunk serve` opens it even if
/// no cluster is behind it, and a node says only then that it has no room.
pub enum SocketEvent {
    /// A text arrived.
    News(News),
    /// It has worked and is closed now. Servers also hang up on a page that was asleep or too slow,
    /// so only the next try shows whether something is wrong.
    Interrupted,
    /// It could not be opened, or was closed at once.
    Failed,
}

/// An open socket; closes when dropped.
pub struct Socket {
    socket: WebSocket,
    _open: Closure<dyn FnMut()>,
    _text: Closure<dyn FnMut(MessageEvent)>,
    _closed: Closure<dyn FnMut()>,
}

impl Socket {
    /// Opens the stream of the page's own server, or through it that of another node, going on after
    /// a life and number of that node. In a range, nodes are its replicas.
    ///
    /// # Errors
    /// When the browser refuses.
    pub fn open(
        range: Option<&str>,
        node: Option<u64>,
        resume: Option<(u64, u64)>,
        report: impl Fn(SocketEvent) + Clone + 'static,
    ) -> Result<Socket, String> {
        let mut url = address().ok_or("Could not determine the server's address.")?;
        let range = range.map(|name| format!("range={}", encode(name)));
        let node = node.map(|node| format!("node={node}"));
        let place = resume.map(|(boot, number)| format!("boot={boot}&after={number}"));
        for (part, text) in [range, node, place].into_iter().flatten().enumerate() {
            url.push(if part == 0 { '?' } else { '&' });
            url.push_str(&text);
        }
        let socket = WebSocket::new(&url).map_err(|_| "The browser blocked the connection.")?;
        let reader = Rc::new(RefCell::new(Reader::default()));
        let ask = {
            let (socket, reader) = (socket.clone(), reader.clone());
            move || {
                reader.borrow_mut().asked = page_now();
                // If this fails, a close follows.
                let _ = socket.send_with_str("next");
            }
        };
        let open = Closure::<dyn FnMut()>::new(ask.clone());
        let (arrived, read) = (report.clone(), reader.clone());
        let text = Closure::<dyn FnMut(MessageEvent)>::new(move |event: MessageEvent| {
            let Some(text) = event.data().as_string() else {
                return;
            };
            let news = read.borrow_mut().read(&text, page_now());
            if news.is_batch {
                ask();
            }
            arrived(SocketEvent::News(news));
        });
        let closed = Closure::<dyn FnMut()>::new(move || {
            let began = reader.borrow().began;
            report(match began {
                Some(began) if page_now() >= began + LASTED => SocketEvent::Interrupted,
                _ => SocketEvent::Failed,
            });
        });
        socket.set_onopen(Some(open.as_ref().unchecked_ref()));
        socket.set_onmessage(Some(text.as_ref().unchecked_ref()));
        // An error is always followed by a close.
        socket.set_onclose(Some(closed.as_ref().unchecked_ref()));
        Ok(Socket {
            socket,
            _open: open,
            _text: text,
            _closed: closed,
        })
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.socket.set_onopen(None);
        self.socket.set_onmessage(None);
        self.socket.set_onclose(None);
        // Closing a closed socket does nothing.
        let _ = self.socket.close();
    }
}

/// `ws` or `wss`, as the page itself was fetched.
fn address() -> Option<String> {
    let base = web_sys::window()?.location().href().ok()?;
    let end = base.find(['?', '#']).unwrap_or(base.len());
    let folder = &base[..=base[..end].rfind('/')?];
    let rest = folder.strip_prefix("http")?;
    Some(format!("ws{rest}v1/observe"))
}
