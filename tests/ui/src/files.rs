//! A static file server for the web UI, with a configurable path prefix and fault injection.
//!
//! It is the server of `cargo xtask play`, and behaves like the real one: correct media types, gzip
//! when accepted, and no access outside its directory. It stops on drop.

#[path = "../../../xtask/src/files.rs"]
mod server;

use std::net::TcpListener;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use server::{Request, Response, Server};

/// A fault to inject into the file server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerFault {
    /// No fault.
    None,
    /// Files with this suffix return 404.
    Missing(&'static str),
    /// Files with this suffix have invalid content.
    Garbled(&'static str),
}

/// A running file server.
pub struct FileServer {
    server: Server,
    prefix: String,
}

/// State shared by all connections.
struct Site {
    dir: PathBuf,
    prefix: String,
    fault: ServerFault,
}

impl FileServer {
    /// Serves a directory at `/` on a free port.
    pub fn start(dir: &Path) -> Result<Self> {
        Self::start_at(dir, "/", ServerFault::None)
    }

    /// Serves a directory under a path prefix such as `/a/b/`.
    pub fn start_at(dir: &Path, prefix: &str, fault: ServerFault) -> Result<Self> {
        let index = dir.join("index.html");
        index.metadata().with_context(|| {
            format!(
                "{} is missing; build the web UI with `cargo xtask ui --dev`",
                index.display()
            )
        })?;
        let listener = TcpListener::bind("127.0.0.1:0").context("no free port")?;
        let site = Site {
            dir: dir.to_path_buf(),
            prefix: prefix.to_owned(),
            fault,
        };
        let server = Server::start(listener, move |request| {
            let file = site.find(request);
            file.unwrap_or_else(|| Response::text("404 Not Found", "none"))
        })?;
        let prefix = prefix.to_owned();
        Ok(Self { server, prefix })
    }

    /// The URL of the web UI.
    pub fn url(&self) -> String {
        self.server.url() + &self.prefix
    }
}

impl Site {
    fn find(&self, request: &Request) -> Option<Response> {
        let name = request.path.strip_prefix(&self.prefix)?;
        match self.fault {
            ServerFault::Missing(suffix) if name.ends_with(suffix) => None,
            ServerFault::Garbled(suffix) if name.ends_with(suffix) => {
                let gzip = false;
                Some(Response {
                    body: b"not what you wanted".to_vec(),
                    ..Response::file(&self.dir, name, gzip)?
                })
            }
            _ => Response::file(&self.dir, name, request.gzip),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpStream;

    use super::*;

    fn get(server: &FileServer, path: &str, extra_headers: &str) -> String {
        let mut stream = TcpStream::connect(server.server.url().replace("http://", "")).unwrap();
        write!(
            stream,
            "GET {path} HTTP/1.1\r\nHost: x\r\n{extra_headers}\r\n"
        )
        .unwrap();
        let mut response = Vec::new();
        stream.read_to_end(&mut response).unwrap();
        String::from_utf8_lossy_owned(response)
    }

    #[test]
    fn serves_only_its_directory() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("index.html"), "the page").unwrap();
        std::fs::write(dir.path().join("a.wasm"), "plain").unwrap();
        std::fs::write(dir.path().join("a.wasm.gz"), "small").unwrap();
        let server = FileServer::start_at(dir.path(), "/sub/", ServerFault::None).unwrap();
        assert!(get(&server, "/sub/", "").ends_with("the page"));
        assert!(get(&server, "/sub/?seed=1", "").ends_with("the page"));
        let wasm = get(&server, "/sub/a.wasm", "");
        assert!(
            wasm.contains("application/wasm") && wasm.ends_with("plain"),
            "{wasm}"
        );
        let small = get(&server, "/sub/a.wasm", "Accept-Encoding: br, gzip\r\n");
        assert!(
            small.contains("Content-Encoding: gzip") && small.ends_with("small"),
            "{small}"
        );
        for outside in [
            "/",
            "/a.wasm",
            "/sub/../secret",
            "/sub//etc/passwd",
            "/sub/none",
        ] {
            assert!(
                get(&server, outside, "").starts_with("HTTP/1.1 404"),
                "{outside}"
            );
        }
    }
}
