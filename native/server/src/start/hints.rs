//! The log lines that tell a user what to do with a node that has started.

use crate::options::NodeOptions;
use raftwerk_wire::peer_url::PeerUrl;

/// The console's URL, and the command that adds a node. `url` is this node's advertised URL.
pub fn lines(options: &NodeOptions, url: &PeerUrl) -> [String; 2] {
    let scheme = if options.listen_tls { "https://" } else { "" };
    let host = if options.listen.ip().is_loopback() {
        ""
    } else {
        "HOST"
    };
    let mut join =
        format!("raftwerk node --data NEW_DIR --listen {scheme}{host}:PORT --join {url}");
    if let Some(nodes) = options.placement.expect {
        join += &format!(" --expect {nodes}");
    }
    if let Some(voters) = options.autopilot {
        join += &format!(" --autopilot {voters}");
    }
    if options.api.lease_reads {
        join += " --lease-reads";
    }
    if options.tls.peer_cert.is_some() {
        join += " --peer-cert FILE --peer-key FILE --peer-ca FILE";
    } else if options.listen_tls {
        let ca_dir = options
            .tls
            .tls_dir
            .clone()
            .unwrap_or(options.data.join("tls"));
        join += &format!(" --tls-dir DIR (a copy of {})", ca_dir.display());
    }
    // With separate client addresses, the peer address may be closed to browsers.
    let client_url = options.client_urls(url).into_iter().next();
    let console = client_url.unwrap_or_else(|| url.to_string());
    [
        format!("web console: {console}"),
        format!("to add a node, run: {join}"),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_core::ClusterId;
    use raftwerk_wire::ids::NodeId;

    #[test]
    fn console_is_at_the_client_url() {
        let mut options = NodeOptions::new(NodeId(1), "data".into(), ClusterId(1), Vec::new());
        options.etcd_advertise = vec!["http://one:2379".to_string()];
        let [console, join] = lines(&options, &PeerUrl::parse("http://one:2380").unwrap());
        assert_eq!(console, "web console: http://one:2379");
        assert!(join.contains("--join http://one:2380"), "{join}");
    }
}
