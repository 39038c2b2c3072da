//! A temporary server for `cargo xtask play`, which holds the port until the real server is built. It
//! serves the web UI with a tag for the build progress, which the UI polls (`web/src/source/host.rs`).

use parking_lot::Mutex;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Result;

use crate::files::{Request, Response, Server};
use crate::html;

/// The state of the build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuildStatus {
    /// The web UI is being built.
    BuildingUi,
    /// The server is being built.
    BuildingServer,
    /// The server could not be built.
    Failed,
    /// The server does not run on this system.
    Unsupported,
}

impl BuildStatus {
    /// The value of the progress tag, or `None` if the web UI is not built yet.
    fn mode(self) -> Option<&'static str> {
        match self {
            BuildStatus::BuildingUi => None,
            BuildStatus::BuildingServer => Some("building"),
            BuildStatus::Failed => Some("failed"),
            BuildStatus::Unsupported => Some("unsupported"),
        }
    }

    /// Explains why real nodes are not available.
    pub fn message(self) -> &'static str {
        match self {
            BuildStatus::BuildingUi => {
                "Building the web UI and the server. The first time, this takes several minutes, and \
                 the playground opens first."
            }
            BuildStatus::BuildingServer => "The real nodes are being built.",
            BuildStatus::Failed => "The real nodes could not be built.",
            BuildStatus::Unsupported => {
                "Real nodes need WSL on Windows: run `wsl --install`, and `cargo xtask play` in there."
            }
        }
    }
}

/// Serves the web UI until it is dropped.
pub struct Playground {
    server: Server,
    status: Arc<Mutex<BuildStatus>>,
}

impl Playground {
    /// Starts serving the directory `ui_dir`, which may still be empty.
    pub fn start(listener: TcpListener, ui_dir: PathBuf) -> Result<Self> {
        let status = Arc::new(Mutex::new(BuildStatus::BuildingUi));
        let shared = Arc::clone(&status);
        let server = Server::start(listener, move |request| {
            let status = *shared.lock();
            let file = status.mode().and_then(|mode| file(&ui_dir, request, mode));
            file.unwrap_or_else(|| unavailable(status))
        })?;
        Ok(Self { server, status })
    }

    /// The URL of the web UI.
    pub fn url(&self) -> String {
        self.server.url()
    }

    /// Updates the reported progress.
    pub fn report(&self, status: BuildStatus) {
        *self.status.lock() = status;
    }
}

/// Serves a UI file. `index.html` is sent uncompressed, so that the mode tag can be inserted.
fn file(ui_dir: &Path, request: &Request, mode: &str) -> Option<Response> {
    let name = request.path.strip_prefix('/')?;
    let is_index = matches!(name, "" | "index.html");
    let mut file = Response::file(ui_dir, name, request.gzip && !is_index)?;
    if is_index {
        let index_html = html::with_mode(&String::from_utf8_lossy(&file.body), mode);
        file.body = index_html.ok()?.into_bytes();
    }
    Some(file)
}

/// The response to all other requests, such as `/healthz` and the API.
fn unavailable(status: BuildStatus) -> Response {
    let mut response = Response::text("503 Service Unavailable", status.message());
    if matches!(
        status,
        BuildStatus::BuildingUi | BuildStatus::BuildingServer
    ) {
        // A browser that connects too early reloads automatically.
        response
            .headers
            .push_str("Refresh: 2\r\nRetry-After: 2\r\n");
    }
    response
}
