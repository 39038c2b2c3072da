//! Checks the order of this crate's modules, which ARCHITECTURE.md outlines.

#[path = "../../../tests/layers.rs"]
mod checker;

#[test]
fn every_module_stays_in_its_layer() {
    let layers = checker::Layers {
        order: &[
            &[
                "apply_budget",
                "backup",
                "batching",
                "comparison",
                "eviction",
                "leases",
                "locks",
                "placement",
                "retention",
                "snapshot_schedule",
                "used_ids",
                "watches",
            ],
            &["access", "host", "members"],
            &["settings"],
            &[
                "access_batch",
                "admission",
                "alarms",
                "freshness",
                "unapplied",
            ],
            &["request"],
            &["forward", "waiting"],
            &["replica"],
            &["node"],
        ],
        exempt: &["lib", "layers"],
        forbids: |_, _| false,
    };
    layers.check();
}
