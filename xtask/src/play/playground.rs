//! What answers on the port of `cargo xtask play` until the real server does: the page, with a tag that
//! says how far the real nodes are. The page fetches itself again to read that tag (`web/src/app/host.rs`).

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Result;

use crate::files::{Request, Response, Server};
use crate::html;

/// How far the start is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The page is being built.
    NoPage,
    /// The server is being built.
    Building,
    /// The server could not be built.
    Failed,
    /// The server does not run on this system.
    Unsupported,
}

impl Progress {
    /// The word for the page's tag, if there is a page.
    fn mode(self) -> Option<&'static str> {
        match self {
            Progress::NoPage => None,
            Progress::Building => Some("building"),
            Progress::Failed => Some("failed"),
            Progress::Unsupported => Some("unsupported"),
        }
    }

    /// Why no real node answers.
    pub fn why(self) -> &'static str {
        match self {
            Progress::NoPage => {
                "Building the web UI and the server. The first time, this takes several minutes, and \
                 the playground opens first."
            }
            Progress::Building => "The real nodes are being built.",
            Progress::Failed => "The real nodes could not be built.",
            Progress::Unsupported => {
                "Real nodes need WSL on Windows: run `wsl --install`, and `cargo xtask play` in there."
            }
        }
    }
}

/// Serves the page until it is dropped.
pub struct Playground {
    server: Server,
    progress: Arc<Mutex<Progress>>,
}

impl Playground {
    /// Starts to answer; the folder may still lack the page.
    pub fn start(listener: TcpListener, page: PathBuf) -> Result<Self> {
        let progress = Arc::new(Mutex::new(Progress::NoPage));
        let shared = Arc::clone(&progress);
        let server = Server::start(listener, move |request| {
            let progress = *shared.lock().unwrap_or_else(PoisonError::into_inner);
            let file = progress.mode().and_then(|mode| file(&page, request, mode));
            file.unwrap_or_else(|| unavailable(progress))
        })?;
        Ok(Self { server, progress })
    }

    /// The address of the page.
    pub fn url(&self) -> String {
        self.server.url()
    }

    /// Changes what it answers.
    pub fn report(&self, progress: Progress) {
        *self.progress.lock().unwrap_or_else(PoisonError::into_inner) = progress;
    }
}

fn file(page: &Path, request: &Request, mode: &str) -> Option<Response> {
    let name = request.path.strip_prefix('/')?;
    let is_index = matches!(name, "" | "index.html");
    let mut file = Response::file(page, name, request.gzip && !is_index)?;
    if is_index {
        let page = html::with_mode(&String::from_utf8_lossy(&file.body), mode);
        file.body = page.ok()?.into_bytes();
    }
    Some(file)
}

/// The answer to everything but the page, such as `/healthz` and the API.
fn unavailable(progress: Progress) -> Response {
    let mut answer = Response::text("503 Service Unavailable", progress.why());
    if matches!(progress, Progress::NoPage | Progress::Building) {
        // A browser that came too early gets what it asked for without a reload by hand.
        answer.headers.push_str("Refresh: 2\r\nRetry-After: 2\r\n");
    }
    answer
}
