//! Model checker helpers. The `sweeps` target shares this module.

use raftwerk_lab::explore::{Report, Scope, explore, scopes};

pub fn search(scope: &Scope, limit: usize) -> Report {
    explore(scope, limit, &mut |_| true)
}

pub fn scope_named(name: &str) -> Scope {
    let known = scopes().into_iter().find(|scope| scope.name == name);
    known.expect("unknown scope")
}
