//! Checks that each layer uses only those before it, and that `model` needs no browser.
//!
//! It reads tokens, so it also sees the paths in macros and tests.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::path::Path;

const LAYERS: [&str; 8] = [
    "base", "model", "source", "widgets", "stage", "panels", "pages", "app",
];
/// The prefixes of the crates that need a browser.
const BROWSER_CRATES: [&str; 5] = ["yew", "web_sys", "js_sys", "wasm_bindgen", "gloo"];

/// Whether code in `module` may use the path. Both start at the crate root.
fn allows(module: &[String], path: &[String]) -> bool {
    let rank = |path: &[String]| {
        LAYERS
            .iter()
            .position(|layer| path.first().is_some_and(|name| name == layer))
    };
    // The root has no rank, because a glob or an alias of it would reach every layer.
    rank(path).is_some() && rank(path) <= rank(module)
}

/// Follows a path or a `use` tree from `path`, and returns every path that it names.
fn resolve(mut path: Vec<String>, tokens: &[TokenTree]) -> Vec<Vec<String>> {
    match tokens.first() {
        Some(TokenTree::Group(group)) if group.delimiter() == Delimiter::Brace => {
            let inner = Vec::from_iter(group.stream());
            let trees = inner
                .split(|token| token.to_string() == ",")
                .filter(|tree| !tree.is_empty());
            return trees.flat_map(|tree| resolve(path.clone(), tree)).collect();
        }
        Some(TokenTree::Ident(name)) if name == "crate" => path.clear(),
        Some(TokenTree::Ident(name)) if name == "super" => _ = path.pop(),
        Some(TokenTree::Ident(name)) if name != "self" => path.push(name.to_string()),
        _ => {}
    }
    match tokens {
        [_, first, second, rest @ ..] if format!("{first}{second}") == "::" => resolve(path, rest),
        _ => vec![path],
    }
}

fn violations(module: &[String], code: TokenStream) -> Vec<String> {
    let is_pure = module[0] == "model"
        || module[0] == "base" && module.get(1).is_none_or(|name| name != "browser");
    let tokens = Vec::from_iter(code);
    let mut found = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        let before = |count| {
            at.checked_sub(count)
                .map_or(String::new(), |at| tokens[at].to_string())
        };
        match token {
            // `pub(crate)` and `pub(super)` import nothing.
            TokenTree::Group(group)
                if before(1) == "pub" && group.stream().into_iter().count() == 1 => {}
            TokenTree::Group(group)
                if before(1) == "#" && group.to_string().starts_with("[path") =>
            {
                found.push(format!("#{group}"))
            }
            TokenTree::Group(group) => {
                let mut inner = module.to_vec();
                inner.extend((before(2) == "mod").then(|| before(1)));
                found.extend(violations(&inner, group.stream()));
            }
            TokenTree::Ident(name) if name == "crate" || name == "super" => {
                let paths = resolve(module.to_vec(), &tokens[at..]).into_iter();
                let upward = paths.filter(|path| !allows(module, path));
                found.extend(upward.map(|path| format!("crate::{}", path.join("::"))));
            }
            TokenTree::Ident(name) if is_pure && before(1) != "mod" => {
                let name = name.to_string();
                if name == "browser" || BROWSER_CRATES.iter().any(|prefix| name.starts_with(prefix))
                {
                    found.push(name);
                }
            }
            _ => {}
        }
    }
    found
}

fn check_directory(directory: &Path, parent: &[String]) {
    for entry in directory.read_dir().unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap();
        let mut module = parent.to_vec();
        module.extend((name != "mod").then(|| name.to_string()));
        if path.is_dir() {
            check_directory(&path, &module);
        } else if path.extension().is_some_and(|extension| extension == "rs")
            && !["main", "layers", "style_scopes"].contains(&module[0].as_str())
        {
            assert!(allows(&module, &module), "{path:?} is in no layer");
            let code = std::fs::read_to_string(&path).unwrap();
            let found = violations(&module, code.parse().unwrap());
            assert!(found.is_empty(), "{path:?} must not use {found:?}");
        }
    }
}

#[test]
fn every_module_stays_in_its_layer() {
    check_directory(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &[]);
}

#[test]
fn violations_are_found_in_every_spelling() {
    let check = |code: &str| violations(&["model", "x"].map(String::from), code.parse().unwrap());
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
