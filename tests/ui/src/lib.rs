//! Support for browser tests: a real browser, real server processes and a file server for the web UI.
//!
//! Every process stops when its handle is dropped, even if a test panics. Tests poll for conditions with
//! generous timeouts, so a slow host does not make them fail.
//!
//! The tests need `dist-dev/` (`cargo xtask ui --dev`), the server binary, Chromium and chromedriver.

mod browser;
mod driver;
mod files;
mod input;
mod server;
mod wait;

pub use browser::{Browser, ConsoleLine, Viewport};
pub use files::{FileServer, ServerFault};
pub use raftwerk_launcher::{Process, Signal, free_port};
pub use server::{Raftwerk, binary, cli, cluster};
pub use wait::{WAIT_TIMEOUT, until, until_true};

use std::path::{Path, PathBuf};

/// The workspace root.
pub fn root() -> PathBuf {
    let manifest_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = manifest_dir.ancestors().nth(2);
    root.unwrap_or(manifest_dir).to_path_buf()
}

/// The built web UI: the directory in `RAFTWERK_DIST`, or else `dist-dev/`.
pub fn dist() -> PathBuf {
    root().join(std::env::var_os("RAFTWERK_DIST").unwrap_or_else(|| "dist-dev".into()))
}

/// Cargo's target directory, found from the test binary's location.
pub fn target() -> PathBuf {
    let test_binary = std::env::current_exe().ok();
    let target = test_binary.as_deref().and_then(|exe| {
        exe.ancestors()
            .find(|directory| directory.join("CACHEDIR.TAG").exists())
    });
    target.map_or_else(|| root().join("target"), Path::to_path_buf)
}

/// The path for a test's screenshot or log, for later inspection.
pub fn artifact(name: &str) -> PathBuf {
    target().join("browser").join(name)
}
