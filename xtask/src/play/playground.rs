//! A temporary server for `cargo xtask play`, which holds the port until the real server is built. It
//! serves the web UI with a tag for the build progress, which the UI polls (`web/src/app/host.rs`).

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Result;

use crate::files::{Request, Response, Server};
use crate::html;

/// The state of the build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The web UI is being built.
    NoPage,
    /// The server is being built.
    Building,
    /// The server could not be built.
    Failed,
    /// The server does not run on this system.
    Unsupported,
}

impl Progress {
    /// The value of the progress tag, or `None` if the web UI is not built yet.
    fn mode(self) -> Option<&'static str> {
        match self {
            Progress::NoPage => None,
            Progress::Building => Some("building"),
            Progress::Failed => Some("failed"),
            Progress::Unsupported => Some("unsupported"),
        }
    }

    /// Explains why real nodes are not available.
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

/// Serves the web UI until it is dropped.
pub struct Playground {
    server: Server,
    progress: Arc<Mutex<Progress>>,
}

impl Playground {
    /// Starts serving the directory `page`, which may still be empty.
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

    /// The URL of the web UI.
    pub fn url(&self) -> String {
        self.server.url()
    }

    /// Updates the reported progress.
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

/// The response to all other requests, such as `/healthz` and the API.
fn unavailable(progress: Progress) -> Response {
    let mut response = Response::text("503 Service Unavailable", progress.why());
    if matches!(progress, Progress::NoPage | Progress::Building) {
        // A browser that connects too early reloads automatically.
        response
            .headers
            .push_str("Refresh: 2\r\nRetry-After: 2\r\n");
    }
    response
}
