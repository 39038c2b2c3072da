//! Points users of etcdctl, consul and kubectl to the equivalent subcommand or flag.

use clap::error::{ContextKind, ContextValue, Error};
use std::ffi::OsString;

/// The subcommand (empty for any), the words that it rejects, and what to use instead.
#[rustfmt::skip]
const HINTS: &[(&str, &[&str], &str)] = &[
    ("get", &["--prefix", "--from-key", "--keys-only", "--limit", "--recurse", "-r"], "`raftwerk list PREFIX`"),
    ("get", &["--print-value-only"], "`raftwerk get KEY`, which prints only the value"),
    ("get", &["--consistency"], "--read"),
    ("list", &["--prefix"], "`raftwerk list PREFIX`"),
    ("export", &["-o"], "--output FILE; an export is always JSON"),
    ("watch", &["--rev"], "--from"),
    ("lease", &["keep-alive"], "`raftwerk lease keep ID`"),
    ("lease", &["timetolive"], "`raftwerk lease show ID`"),
    ("delete", &["delete"], "`raftwerk del KEY`"),
    ("", &["-o", "-w", "--output", "--write-out", "--format"], "--json after the subcommand"),
    ("", &["--endpoints"], "--endpoint after the subcommand"),
    ("", &["snapshot"], "`raftwerk backup FILE`, `raftwerk restore FILE` or `raftwerk inspect FILE`"),
    ("", &["user"], "`raftwerk access add-user NAME -`; see `raftwerk help access`"),
    ("", &["role"], "`raftwerk access add-role NAME`; see `raftwerk help access`"),
    ("", &["auth", "acl"], "`raftwerk access`; see `raftwerk help access`"),
    ("", &["endpoint"], "`raftwerk status` or `raftwerk health`"),
    ("", &["compaction", "defrag"], "`raftwerk compact`; there is no need to defragment"),
    ("", &["move-leader"], "`raftwerk transfer ID`"),
    ("", &["kv"], "`raftwerk put`, `get`, `del` or `list`"),
    ("", &["version"], "`raftwerk --version`"),
];

/// Replaces clap's spelling-based suggestions if the rejected word is known from another tool.
pub fn add(mut error: Error, words: &[OsString]) -> Error {
    let rejected = error
        .get(ContextKind::InvalidSubcommand)
        .or(error.get(ContextKind::InvalidArg));
    let rejected = rejected.map(ToString::to_string).unwrap_or_default();
    let hint = HINTS.iter().find(|(command, known, _)| {
        known.contains(&&*rejected)
            && (command.is_empty() || words.get(1).is_some_and(|word| word == command))
    });
    if let Some((.., instead)) = hint {
        error.remove(ContextKind::SuggestedSubcommand);
        error.remove(ContextKind::SuggestedArg);
        let tips = vec![format!("use {instead}").into()];
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    }
    error
}

/// The note for a prefix that matched no key, if it looks like a pattern.
pub fn wildcard(prefix: &[u8]) -> Option<String> {
    let note = "no keys match: the argument is a literal prefix, and there are no wildcards";
    prefix
        .iter()
        .any(|byte| b"*?".contains(byte))
        .then(|| note.to_string())
}
