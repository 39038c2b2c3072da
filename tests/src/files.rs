//! A file server for the bundled page, under any path, with flaws on demand.
//!
//! It is the one of `cargo xtask play`, and answers like the real server: right media types, `.gz` to
//! clients that accept it, nothing outside its folder. It stops when dropped.

#[path = "../../xtask/src/files.rs"]
mod server;

use std::net::TcpListener;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use server::{Request, Response, Server};

/// What is wrong with the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// Nothing.
    None,
    /// Files with this ending are not found.
    Missing(&'static str),
    /// Files with this ending have wrong content.
    Garbled(&'static str),
}

/// A running file server.
pub struct FileServer {
    server: Server,
    prefix: String,
}

/// What every connection needs to know.
struct Site {
    folder: PathBuf,
    prefix: String,
    flaw: Flaw,
}

impl FileServer {
    /// Serves a folder on a free port, at `/`.
    pub fn start(folder: &Path) -> Result<Self> {
        Self::start_at(folder, "/", Flaw::None)
    }

    /// Serves a folder below a path such as `/a/b/`.
    pub fn start_at(folder: &Path, prefix: &str, flaw: Flaw) -> Result<Self> {
        let index = folder.join("index.html");
        index.metadata().with_context(|| {
            format!(
                "no {}; `cargo xtask ui --dev` makes the page",
                index.display()
            )
        })?;
        let listener = TcpListener::bind("127.0.0.1:0").context("no free port")?;
        let site = Site {
            folder: folder.to_path_buf(),
            prefix: prefix.to_owned(),
            flaw,
        };
        let server = Server::start(listener, move |request| {
            let file = site.find(request);
            file.unwrap_or_else(|| Response::text("404 Not Found", "none"))
        })?;
        let prefix = prefix.to_owned();
        Ok(Self { server, prefix })
    }

    /// The address of the page.
    pub fn url(&self) -> String {
        self.server.url() + &self.prefix
    }
}

impl Site {
    fn find(&self, request: &Request) -> Option<Response> {
        let name = request.path.strip_prefix(&self.prefix)?;
        match self.flaw {
            Flaw::Missing(ending) if name.ends_with(ending) => None,
            Flaw::Garbled(ending) if name.ends_with(ending) => Some(Response {
                body: b"not what you wanted".to_vec(),
                ..Response::file(&self.folder, name, false)?
            }),
            _ => Response::file(&self.folder, name, request.gzip),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpStream;

    use super::*;

    fn get(server: &FileServer, path: &str, more: &str) -> String {
        let mut stream = TcpStream::connect(server.server.url().replace("http://", "")).unwrap();
        write!(stream, "GET {path} HTTP/1.1\r\nHost: x\r\n{more}\r\n").unwrap();
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).unwrap();
        String::from_utf8_lossy(&answer).into_owned()
    }

    #[test]
    fn serves_its_folder_only() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("index.html"), "the page").unwrap();
        std::fs::write(folder.path().join("a.wasm"), "plain").unwrap();
        std::fs::write(folder.path().join("a.wasm.gz"), "small").unwrap();
        let server = FileServer::start_at(folder.path(), "/sub/", Flaw::None).unwrap();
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
