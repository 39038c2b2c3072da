//! Opens the web UI in the default browser, if there is one.
//!
//! `cargo xtask play` also compiles this file, including on Windows, so it may use only the
//! standard library.

use super::print_line;
use std::process::{Command, Stdio};

/// Opens a URL. If that fails, it prints the URL.
pub fn open(url: &str) {
    let opener: &[&str] = match std::env::consts::OS {
        "macos" => &["open"],
        "windows" => &["rundll32", "url.dll,FileProtocolHandler"],
        _ => &["xdg-open"],
    };
    let program = opener[0];
    let leading_args = &opener[1..];
    let has_display = ["DISPLAY", "WAYLAND_DISPLAY"]
        .iter()
        .any(|name| std::env::var_os(name).is_some());
    if program == "xdg-open" && !has_display {
        print_line(&format!("No display found; open {url} in a browser."));
        return;
    }
    let mut command = Command::new(program);
    command
        .args(leading_args)
        .arg(url)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let url = url.to_string();
    // Reap the child on a separate thread, because it may run for a long time.
    std::thread::spawn(move || {
        let result = command.status();
        if !result.is_ok_and(|status| status.success()) {
            print_line(&format!("Could not launch a browser; open {url} manually."));
        }
    });
}
