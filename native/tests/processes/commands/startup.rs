//! Tests how nodes start: readiness for systemd, a partial bootstrap, and the migration to TLS.

use super::PROGRAM;
use super::running::Running;
use crate::common::{Cluster, TIMEOUT};
use std::os::unix::net::UnixDatagram;

#[test]
fn node_waiting_for_first_peers_notifies_systemd() {
    let cluster = Cluster::new(2, &[]);
    let path = cluster.directory().join("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    systemd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let line = "node --data n1 --listen @1 --advertise http://@1 --join @1,@2 --expect 3";
    let mut node = cluster.command_line(PROGRAM, line);
    node.env("NOTIFY_SOCKET", path);
    let _node = Running::start(node);
    let mut message = [0; 7];
    systemd.recv(&mut message).unwrap();
    assert_eq!(&message, b"READY=1");
}
