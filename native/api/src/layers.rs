//! Checks the order of this crate's modules, which the crate's front page describes.

#[path = "../../../tests/layers.rs"]
mod checker;

use checker::{Layers, sources};

const LAYERS: Layers = Layers {
    order: &[
        &["limits", "problems"],
        &["options", "auth", "encoding", "forwarding"],
        &["service"],
        &["monitor"],
        &["http", "etcd", "dns"],
        &["console"],
        &["routes", "forwarded"],
    ],
    exempt: &["lib", "layers"],
    forbids: |_, _| false,
};

#[test]
fn every_module_stays_in_its_layer() {
    LAYERS.check();
}

#[test]
fn protocols_cannot_reach_each_other_or_be_reached_by_the_service() {
    for (module, code, is_allowed) in [
        ("etcd", "use crate::service::Get;", true),
        ("etcd", "use crate::etcd::pb;", true),
        ("etcd", "use crate::http::txn;", false),
        ("service", "use super::dns::DOMAIN;", false),
        ("service", "use crate::Api;", false),
        ("forwarding", "use crate::{http::kv};", false),
    ] {
        let found = LAYERS.violations(&[module.to_string()], code.parse().unwrap());
        assert_eq!(found.is_empty(), is_allowed, "{module}: {code}");
    }
}

/// A lower layer could call such a method without importing anything.
#[test]
fn no_module_adds_methods_to_another_modules_type() {
    let sources = sources();
    for (module, code) in &sources {
        let blocks = code.lines().filter(|line| line.starts_with("impl"));
        for block in blocks.filter(|line| line.ends_with('{') && !line.contains(" for ")) {
            let words = Vec::from_iter(block.split(|c: char| !c.is_alphanumeric()));
            let is_defined = sources
                .iter()
                .filter(|(other, _)| other[0] == module[0])
                .flat_map(|(_, code)| code.split("struct ").chain(code.split("enum ")))
                .filter_map(|rest| rest.split(|c: char| !c.is_alphanumeric()).next())
                .any(|name| !name.is_empty() && words.contains(&name));
            assert!(is_defined, "{module:?} must not have `{block}`");
        }
    }
}
