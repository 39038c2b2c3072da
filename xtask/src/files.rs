//! A small web server for the files of the page.
//!
//! `cargo xtask play` shows the playground with it until the real server runs. The browser tests compile
//! this file too, so it may use only the standard library.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::thread::JoinHandle;
use std::time::Duration;

/// A client that sends or reads nothing for this long is dropped.
const SILENCE: Duration = Duration::from_secs(30);

/// How long a stopping server waits for its connections. Browsers open some that they never use.
const LAST_ANSWERS: Duration = Duration::from_secs(2);

/// Most bytes that are read of a request.
const REQUEST_BYTES: u64 = 2 << 20;

/// What a client asks for.
pub struct Request {
    /// The path without the query; empty unless the method is GET or HEAD.
    pub path: String,
    /// Whether the client takes gzip.
    pub gzip: bool,
}

/// An answer.
pub struct Response {
    /// Such as `200 OK`.
    pub status: &'static str,
    /// Headers, each with its line end.
    pub head: String,
    /// The content.
    pub body: Vec<u8>,
}

impl Response {
    /// A plain text.
    pub fn text(status: &'static str, text: &str) -> Self {
        Self {
            status,
            head: "Content-Type: text/plain; charset=utf-8\r\n".to_owned(),
            body: format!("{text}\n").into_bytes(),
        }
    }

    /// A file below the folder, if there is one of this name; the empty name means `index.html`.
    pub fn file(folder: &Path, name: &str, gzip: bool) -> Option<Self> {
        let name = if name.is_empty() { "index.html" } else { name };
        // On Windows, `\` and `:` lead out of the folder as well.
        let outside =
            |part: &str| part.is_empty() || part.starts_with('.') || part.contains(['\\', ':']);
        if name.split('/').any(outside) {
            return None;
        }
        let mut head = format!("Content-Type: {}\r\n", media_type(name));
        let body = if gzip && let Ok(body) = std::fs::read(folder.join(format!("{name}.gz"))) {
            head.push_str("Content-Encoding: gzip\r\n");
            body
        } else {
            std::fs::read(folder.join(name)).ok()?
        };
        let status = "200 OK";
        Some(Self { status, head, body })
    }
}

/// A running server. When it is dropped, it finishes its answers and accepts no more connections.
pub struct Server {
    address: SocketAddr,
    stop: Arc<AtomicBool>,
    accepting: Option<JoinHandle<()>>,
    /// Disconnects when the last connection has ended.
    connections: Receiver<()>,
}

impl Server {
    /// Answers every request that arrives at the listener.
    pub fn start(
        listener: TcpListener,
        answer: impl Fn(&Request) -> Response + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let stop = Arc::new(AtomicBool::new(false));
        let (open, connections) = channel();
        let (stopped, answer) = (Arc::clone(&stop), Arc::new(answer));
        let accepting = std::thread::spawn(move || {
            while !stopped.load(Ordering::SeqCst) {
                let Ok((stream, _)) = listener.accept() else {
                    continue;
                };
                let (open, answer) = (open.clone(), Arc::clone(&answer));
                std::thread::spawn(move || {
                    // A client may go away in the middle: that is not an error here.
                    let _ = serve(&stream, &*answer);
                    drop(open);
                });
            }
        });
        Ok(Self {
            address,
            stop,
            accepting: Some(accepting),
            connections,
        })
    }

    /// Where it listens, as `http://ADDRESS`.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        // Wakes the thread that waits for a connection, so that it sees the flag.
        let woken = TcpStream::connect(self.address).is_ok();
        if let Some(accepting) = self.accepting.take().filter(|_| woken) {
            let _ = accepting.join();
        }
        let _ = self.connections.recv_timeout(LAST_ANSWERS);
    }
}

/// Answers one request, and closes the connection.
fn serve(mut stream: &TcpStream, answer: &impl Fn(&Request) -> Response) -> io::Result<()> {
    stream.set_read_timeout(Some(SILENCE))?;
    stream.set_write_timeout(Some(SILENCE))?;
    let mut input = BufReader::new(stream.take(REQUEST_BYTES));
    let mut lines = input.by_ref().lines();
    let first = lines.next().ok_or(io::ErrorKind::UnexpectedEof)??;
    let mut gzip = false;
    for line in lines {
        let line = line?.to_ascii_lowercase();
        if line.is_empty() {
            break;
        }
        gzip |= line.starts_with("accept-encoding:") && line.contains("gzip");
    }
    let (method, rest) = first.split_once(' ').unwrap_or_default();
    let reads = matches!(method, "GET" | "HEAD");
    let path = rest.split([' ', '?']).next().filter(|_| reads);
    let path = path.unwrap_or_default().to_owned();
    let Response { status, head, body } = answer(&Request { path, gzip });
    let head = format!(
        "HTTP/1.1 {status}\r\n{head}Content-Length: {}\r\nCache-Control: no-store\r\n\
         Connection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes())?;
    if method != "HEAD" {
        stream.write_all(&body)?;
    }
    // Closing with an unread body would reset the connection, and the client could lose the answer.
    stream.shutdown(Shutdown::Write)?;
    io::copy(&mut input, &mut io::sink()).map(drop)
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next().unwrap_or_default() {
        "html" => "text/html; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "wasm" => "application/wasm",
        "json" => "application/json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "woff2" => "font/woff2",
        "txt" | "md" => "text/plain; charset=utf-8",
        _ => "application/octet-stream",
    }
}
