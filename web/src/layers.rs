//! Checks that each layer uses only those before it, and that `model` needs no browser.

#[path = "../../tests/layers.rs"]
mod checker;

use checker::Layers;

const LAYERS: Layers = Layers {
    order: &[
        &["base"],
        &["model"],
        &["source"],
        &["widgets"],
        &["stage"],
        &["panels"],
        &["pages"],
        &["app"],
    ],
    exempt: &["main", "layers", "style_scopes"],
    forbids: is_browser_in_pure_module,
};

/// The prefixes of the crates that need a browser.
const BROWSER_CRATES: [&str; 5] = ["yew", "web_sys", "js_sys", "wasm_bindgen", "gloo"];

fn is_browser_in_pure_module(module: &[String], name: &str) -> bool {
    let is_pure = module[0] == "model"
        || module[0] == "base" && module.get(1).is_none_or(|name| name != "browser");
    is_pure && (name == "browser" || BROWSER_CRATES.iter().any(|prefix| name.starts_with(prefix)))
}

#[test]
fn every_module_stays_in_its_layer() {
    LAYERS.check();
}

#[test]
fn violations_are_found_in_every_spelling() {
    let check =
        |code: &str| LAYERS.violations(&["model", "x"].map(String::from), code.parse().unwrap());
    for code in [
        "use crate::{base::{a, b}, source::c};",
        "use super::super::app;",
        "use self::super::{super::{stage as s}};",
        "mod tests { use super::super::super::*; }",
        "use crate as root;",
        "use crate::{self as root};",
        "fn f() { m! { <crate::panels::Logs /> } }",
        "#[path = \"../app.rs\"] mod copy;",
        "use ::yew::Html;",
        "fn f() { web_sys::window(); }",
        "use crate::base::{browser as b};",
    ] {
        assert!(!check(code).is_empty(), "{code}");
    }
    let allowed =
        "pub(crate) use crate::{base::a,}; mod t { use super::super::app; } // crate::app";
    assert_eq!(check(allowed), [""; 0]);
}
