//! Opens the page in the browser of the person at this machine, if there is one.
//!
//! `cargo xtask play` compiles this file too, also on Windows. So it may use only the standard library.

use super::say;
use std::process::{Command, Stdio};

/// Opens a URL. If that fails, it prints the URL.
pub fn open(url: &str) {
    let opener: &[&str] = match std::env::consts::OS {
        "macos" => &["open"],
        "windows" => &["rundll32", "url.dll,FileProtocolHandler"],
        _ => &["xdg-open"],
    };
    let (program, first) = (opener[0], &opener[1..]);
    let screen = ["DISPLAY", "WAYLAND_DISPLAY"]
        .iter()
        .any(|name| std::env::var_os(name).is_some());
    if program == "xdg-open" && !screen {
        say(&format!("No display found; open {url} in a browser."));
        return;
    }
    let mut command = Command::new(program);
    command
        .args(first)
        .arg(url)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let url = url.to_string();
    // This needs a thread, since the process that is started must be waited for.
    std::thread::spawn(move || {
        let ended = command.status();
        if !ended.is_ok_and(|status| status.success()) {
            say(&format!("Could not launch a browser; open {url} manually."));
        }
    });
}
