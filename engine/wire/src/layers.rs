//! Checks the order of this crate's modules, which ARCHITECTURE.md outlines.

#[path = "../../../tests/layers.rs"]
mod checker;

#[test]
fn every_module_stays_in_its_layer() {
    let layers = checker::Layers {
        order: &[
            &[
                "access", "encoding", "ids", "newer", "peer_url", "routes", "text", "top",
            ],
            &["client", "entries", "explain", "reason"],
            &[
                "event_json",
                "lease",
                "problem",
                "ranges",
                "record",
                "transaction",
                "watch",
            ],
            &["frame", "grpc", "metrics", "snapshot", "view"],
            &["message_view", "node_view", "observe", "partitions"],
            &["recording"],
        ],
        exempt: &["lib", "layers"],
        forbids: |_, _| false,
    };
    layers.check();
}
