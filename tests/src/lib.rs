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
pub use files::{FileServer, Flaw};
pub use raftwerk_launcher::{Process, Signal, free_port};
pub use server::{Raftwerk, binary, cluster};
pub use wait::{BOUND, until, until_true};

use std::path::{Path, PathBuf};

/// The folder of the workspace.
pub fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent().unwrap_or(here).to_path_buf()
}

/// The bundled page: the folder that `RAFTWERK_DIST` names, else `dist-dev/`.
pub fn dist() -> PathBuf {
    root().join(std::env::var_os("RAFTWERK_DIST").unwrap_or_else(|| "dist-dev".into()))
}

/// Cargo's target folder, found from where the test program lies.
pub fn target() -> PathBuf {
    let of_test = std::env::current_exe().ok();
    let target = of_test.as_deref().and_then(|exe| {
        exe.ancestors()
            .find(|directory| directory.join("CACHEDIR.TAG").exists())
    });
    target.map_or_else(|| root().join("target"), Path::to_path_buf)
}

/// Where a picture or log of a test goes, to be looked at afterwards.
pub fn artifact(name: &str) -> PathBuf {
    target().join("browser").join(name)
}
