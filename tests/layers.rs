//! Checks that each top-level module of a crate uses only the layers before its own. Each layered
//! crate includes this file in its unit tests.
//!
//! It reads tokens, so it also sees the paths in macros and tests.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::path::Path;

pub struct Layers {
    /// The modules of each layer, lowest first. Those in one layer do not use each other.
    pub order: &'static [&'static [&'static str]],
    /// The top-level files that are in no layer.
    pub exempt: &'static [&'static str],
    /// Whether a module must not mention an identifier.
    pub forbids: fn(&[String], &str) -> bool,
}

impl Layers {
    /// Panics at the first file of this crate that is in no layer, or uses a later one.
    pub fn check(&self) {
        for (module, code) in sources() {
            if !self.exempt.contains(&module[0].as_str()) {
                assert!(self.allows(&module, &module), "{module:?} is in no layer");
                let found = self.violations(&module, code.parse().unwrap());
                assert!(found.is_empty(), "{module:?} must not use {found:?}");
            }
        }
    }

    /// Whether code in `module` may use the path. Both start at the crate root.
    fn allows(&self, module: &[String], path: &[String]) -> bool {
        let rank = |path: &[String]| {
            let name = path.first()?.as_str();
            self.order.iter().position(|layer| layer.contains(&name))
        };
        // The root has no rank, because a glob or an alias of it would reach every layer.
        rank(path).is_some() && (rank(path) < rank(module) || path[0] == module[0])
    }

    /// The paths and names in `code` that `module` must not use.
    pub fn violations(&self, module: &[String], code: TokenStream) -> Vec<String> {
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
                    found.extend(self.violations(&inner, group.stream()));
                }
                TokenTree::Ident(name) if name == "crate" || name == "super" => {
                    let paths = resolve(module.to_vec(), &tokens[at..]).into_iter();
                    let upward = paths.filter(|path| !self.allows(module, path));
                    found.extend(upward.map(|path| format!("crate::{}", path.join("::"))));
                }
                TokenTree::Ident(name)
                    if before(1) != "mod" && (self.forbids)(module, &name.to_string()) =>
                {
                    found.push(name.to_string());
                }
                _ => {}
            }
        }
        found
    }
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

/// The module path and text of each source file of this crate.
pub fn sources() -> Vec<(Vec<String>, String)> {
    sources_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &[])
}

fn sources_in(directory: &Path, parent: &[String]) -> Vec<(Vec<String>, String)> {
    let mut sources = Vec::new();
    for entry in directory.read_dir().unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap();
        let mut module = parent.to_vec();
        module.extend((name != "mod").then(|| name.to_string()));
        if path.is_dir() {
            sources.extend(sources_in(&path, &module));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            sources.push((module, std::fs::read_to_string(&path).unwrap()));
        }
    }
    sources
}
