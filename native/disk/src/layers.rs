//! Checks the order of this crate's modules, which ARCHITECTURE.md outlines.

#[path = "../../../tests/layers.rs"]
mod checker;

#[test]
fn every_module_stays_in_its_layer() {
    let layers = checker::Layers {
        order: &[
            &["backup", "limits", "progress", "replace"],
            &["wal"],
            &["identity", "snapshots", "volume"],
            &["boot", "older_versions", "ownership"],
            &["evidence"],
            &["data_dir"],
            &["recover"],
            &["inspect", "location", "monitor"],
            &["flusher"],
        ],
        exempt: &["lib", "layers"],
        forbids: |_, _| false,
    };
    layers.check();
}
