//! Checks the order of this crate's layers, which the crate's front page describes.

#[path = "../../../tests/layers.rs"]
mod checker;

use checker::Layers;

const LAYERS: Layers = Layers {
    order: &[
        &["base"],
        &["hardware"],
        &["world"],
        &["history"],
        &["scenario", "ranges"],
    ],
    exempt: &["lib", "layers"],
    forbids: |_, _| false,
};

#[test]
fn every_module_stays_in_its_layer() {
    LAYERS.check();
}
