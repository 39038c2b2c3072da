//! A minimal HTTP server for the web UI's static files.
//!
//! `cargo xtask play` serves the playground with it until the real server is built. The browser
//! tests compile this file too, so it may use only the standard library.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::thread::JoinHandle;
use std::time::Duration;

/// The read and write timeout of a connection.
const IO_TIMEOUT: Duration = Duration::from_secs(30);

/// How long shutdown waits for open connections. Browsers open some that they never use.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum number of bytes to read from a request.
const MAX_REQUEST_BYTES: u64 = 2 << 20;

/// The relevant parts of an HTTP request.
pub struct Request {
    /// The path without the query; empty unless the method is GET or HEAD.
    pub path: String,
    /// Whether the client accepts gzip.
    pub gzip: bool,
}

/// An HTTP response.
pub struct Response {
    /// The status code and reason, such as `200 OK`.
    pub status: &'static str,
    /// Header lines, each terminated by CRLF.
    pub headers: String,
    /// The response body.
    pub body: Vec<u8>,
}

impl Response {
    /// A plain text response.
    pub fn text(status: &'static str, text: &str) -> Self {
        Self {
            status,
            headers: "Content-Type: text/plain; charset=utf-8\r\n".to_owned(),
            body: format!("{text}\n").into_bytes(),
        }
    }

    /// Serves a file from `dir`, or returns `None` if it does not exist. An empty name means
    /// `index.html`.
    pub fn file(dir: &Path, name: &str, gzip: bool) -> Option<Self> {
        let name = if name.is_empty() { "index.html" } else { name };
        // Prevent path traversal. On Windows, `\` and `:` can also escape the directory.
        let is_unsafe =
            |part: &str| part.is_empty() || part.starts_with('.') || part.contains(['\\', ':']);
        if name.split('/').any(is_unsafe) {
            return None;
        }
        let mut headers = format!("Content-Type: {}\r\n", media_type(name));
        let body = if gzip && let Ok(body) = std::fs::read(dir.join(format!("{name}.gz"))) {
            headers.push_str("Content-Encoding: gzip\r\n");
            body
        } else {
            std::fs::read(dir.join(name)).ok()?
        };
        let status = "200 OK";
        Some(Self {
            status,
            headers,
            body,
        })
    }
}

/// A running server. Dropping it stops accepting connections, and waits for pending responses.
pub struct Server {
    address: SocketAddr,
    stop: Arc<AtomicBool>,
    accept_thread: Option<JoinHandle<()>>,
    /// Nothing is sent on this channel. Each connection holds a sender, so the channel disconnects
    /// when the last connection closes.
    connections: Receiver<()>,
}

impl Server {
    /// Serves each request on the listener with `handler`, using one thread per connection.
    pub fn start(
        listener: TcpListener,
        handler: impl Fn(&Request) -> Response + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let stop = Arc::new(AtomicBool::new(false));
        let (connection_guard, connections) = channel();
        let stopped = Arc::clone(&stop);
        let handler = Arc::new(handler);
        let accept_thread = std::thread::spawn(move || {
            while !stopped.load(Ordering::SeqCst) {
                let Ok((stream, _)) = listener.accept() else {
                    continue;
                };
                let connection_guard = connection_guard.clone();
                let handler = Arc::clone(&handler);
                std::thread::spawn(move || {
                    // Ignore errors, because a client may disconnect at any time.
                    let _ = serve(&stream, &*handler);
                    drop(connection_guard);
                });
            }
        });
        Ok(Self {
            address,
            stop,
            accept_thread: Some(accept_thread),
            connections,
        })
    }

    /// The base URL, as `http://ADDRESS`.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        // Unblock `accept`, so that its thread sees the stop flag.
        let woken = TcpStream::connect(self.address).is_ok();
        if let Some(accept_thread) = self.accept_thread.take().filter(|_| woken) {
            let _ = accept_thread.join();
        }
        // Wait until the open connections have closed.
        let _ = self.connections.recv_timeout(SHUTDOWN_TIMEOUT);
    }
}

/// Serves one request, and closes the connection.
fn serve(mut stream: &TcpStream, handler: &impl Fn(&Request) -> Response) -> io::Result<()> {
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    let mut input = BufReader::new(stream.take(MAX_REQUEST_BYTES));
    let mut lines = input.by_ref().lines();
    let request_line = lines.next().ok_or(io::ErrorKind::UnexpectedEof)??;
    let mut gzip = false;
    for line in lines {
        let line = line?.to_ascii_lowercase();
        if line.is_empty() {
            break;
        }
        gzip |= line.starts_with("accept-encoding:") && line.contains("gzip");
    }
    let (method, rest) = request_line.split_once(' ').unwrap_or_default();
    let is_read = matches!(method, "GET" | "HEAD");
    // Any other method gets an empty path, which matches no file.
    let path = rest.split([' ', '?']).next().filter(|_| is_read);
    let path = path.unwrap_or_default().to_owned();
    let Response {
        status,
        headers,
        body,
    } = handler(&Request { path, gzip });
    let head = format!(
        "HTTP/1.1 {status}\r\n{headers}Content-Length: {}\r\nCache-Control: no-store\r\n\
         Connection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes())?;
    if method != "HEAD" {
        stream.write_all(&body)?;
    }
    // Closing with unread input would reset the connection, and the client could lose the response.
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
