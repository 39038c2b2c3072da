//! Client commands as the entry point of a container.

use crate::common::wait_blocking;
use crate::launcher::PROGRAM;
use crate::namespaces::{Network, sh};
use std::net::TcpListener;
use std::process::Command;

#[test]
fn client_obeys_stop_signals_as_process_1() {
    let Some(_net) = Network::enter() else { return };
    for (signal, status) in [("INT", 130), ("TERM", 143)] {
        let silent_node = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = silent_node.local_addr().unwrap().to_string();
        // A test runner in the background ignores SIGINT, and its children would inherit that.
        let mut container = Command::new("unshare")
            .args(["--pid", "--fork", "env", "--default-signal", PROGRAM])
            .args(["watch", "key", "--timeout", "600", "--endpoint", &endpoint])
            .spawn()
            .unwrap();
        let _connection = silent_node.accept().unwrap();
        let id = container.id();
        sh(&format!(
            "kill -{signal} $(cat /proc/{id}/task/{id}/children)"
        ));
        wait_blocking("the client exits", || container.try_wait().unwrap());
        assert_eq!(container.wait().unwrap().code(), Some(status));
    }
}
