//! Checks the order of this crate's modules, which the crate's front page describes.

#[path = "../../../tests/layers.rs"]
mod checker;

#[test]
fn every_module_stays_in_its_layer() {
    let layers = checker::Layers {
        order: &[
            &["base"],
            &["client", "ui"],
            &[
                "keys", "jobs", "stores", "cluster", "node", "play", "check", "bench",
            ],
            &["cli"],
        ],
        exempt: &["lib", "layers"],
        forbids: |_, _| false,
    };
    layers.check();
}
