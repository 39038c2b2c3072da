//! Notifications for systemd units with `Type=notify`; see sd_notify(3).

use std::io;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use tracing::{Span, warn};

/// Reports that the node is listening. Waiting for peers or a leader would deadlock tools that start
/// the members one at a time. systemd ignores a second notification.
pub fn notify_ready(span: &Span) {
    notify(span, "READY=1");
}

/// Sets the line that `systemctl status` shows. An empty one removes it.
pub fn notify_status(span: &Span, status: &str) {
    // A line break would begin another assignment.
    notify(span, &format!("STATUS={}", status.replace('\n', " ")));
}

fn notify(span: &Span, assignment: &str) {
    if let Err(err) = send(assignment) {
        warn!(parent: span, "cannot notify systemd: {err}");
    }
}

fn send(assignment: &str) -> io::Result<()> {
    let path = std::env::var_os("NOTIFY_SOCKET").unwrap_or_default();
    let address = match path.as_encoded_bytes() {
        [] => return Ok(()),
        #[cfg(target_os = "linux")]
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(&path)?,
    };
    let socket = UnixDatagram::unbound()?;
    socket.set_write_timeout(Some(std::time::Duration::from_secs(1)))?;
    socket
        .send_to_addr(assignment.as_bytes(), &address)
        .map(drop)
}
