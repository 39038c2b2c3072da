//! Checks the order of this crate's modules, which the crate's front page describes.

#[path = "../../../tests/layers.rs"]
mod checker;

use checker::{Layers, sources};
use raftwerk_wire::routes::Route;

const LAYERS: Layers = Layers {
    order: &[
        &["limits", "replace"],
        &["problem", "route", "streaming", "hangup"],
        &["percent", "etag", "dns"],
        &["shutdown", "open_files", "time_slice"],
        &["pace", "rejections"],
        &["budget"],
        &["background", "request_body", "guard", "tls"],
        &["grpc"],
        &["http2"],
        &["listener", "client"],
    ],
    exempt: &["lib", "layers"],
    forbids: |_, _| false,
};

#[test]
fn every_module_stays_in_its_layer() {
    LAYERS.check();
}

#[test]
fn no_module_names_a_route_or_an_error_of_the_store() {
    let routes = Route::ALL.iter().map(|route| format!("Route::{route:?}"));
    let words = [
        "\"/v1",
        "\"/v3",
        "etcdserver",
        "AccessError::",
        "Leader",
        "Compacted",
        "NoSpace",
        "Lease",
    ];
    let forbidden = Vec::from_iter(routes.chain(words.map(String::from)));
    for (module, code) in sources() {
        if module
            .iter()
            .any(|name| name == "tests" || name == "layers")
        {
            continue;
        }
        let lines = code.lines().take_while(|line| *line != "mod tests {");
        for line in lines.filter(|line| !line.trim_start().starts_with("//")) {
            assert!(
                !forbidden.iter().any(|word| line.contains(word)),
                "{module:?}: {line}"
            );
        }
    }
}
