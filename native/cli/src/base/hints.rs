//! Points users of etcdctl, consul and kubectl to the equivalent subcommand or flag.

use clap::error::{ContextKind, ContextValue, Error, ErrorKind};
use raftwerk_wire::ids::NodeId;
use std::ffi::{OsStr, OsString};

/// In [`HINTS`]: the rejected word is in the place of the subcommand.
const TOP_LEVEL: &str = "raftwerk";

/// What a subcommand's user probably meant by one word too many.
#[rustfmt::skip]
const EXTRA_WORD_HINTS: [(&str, &str); 5] = [
    ("put", "`raftwerk put KEY - < FILE` to store a file, or quotes around a value with spaces"),
    ("lock", "`--` before the command: `raftwerk lock NAME -- COMMAND`"),
    ("elect", "`--` before the command: `raftwerk elect NAME VALUE -- COMMAND`"),
    ("register", "`--` before the command: `raftwerk register NAME --port PORT -- COMMAND`"),
    ("check", "`--` before the command: `raftwerk check -- python3 my_raft.py`"),
];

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
    ("put", &["--ttl"], "a lease: `raftwerk put KEY VALUE --lease $(raftwerk lease grant SECONDS)`"),
    ("del", &["--recurse", "--recursive", "-r"], "`raftwerk del PREFIX --prefix`"),
    ("export", &["--prefix"], "`raftwerk export PREFIX`"),
    (TOP_LEVEL, &["delete", "rm"], "`raftwerk del KEY`"),
    (TOP_LEVEL, &["set"], "`raftwerk put KEY VALUE`"),
    (TOP_LEVEL, &["keys", "ls"], "`raftwerk list PREFIX`"),
    (TOP_LEVEL, &["ping"], "`raftwerk health`"),
    (TOP_LEVEL, &["serve", "server"], "`raftwerk node --data n1 --bootstrap`; see `raftwerk node -h`"),
    (TOP_LEVEL, &["start"], "`raftwerk play` for a local cluster, or `raftwerk node` for one node"),
    (TOP_LEVEL, &["stop"], "Ctrl-C in the terminal of `raftwerk play` or `raftwerk node`, or send it SIGTERM"),
    ("", &["-o", "-w", "--output", "--write-out", "--format"], "--json"),
    ("", &["--endpoints"], "--endpoint"),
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
    let rejected = rejected.map_or_default(ToString::to_string);
    let subcommand = words
        .get(1)
        .and_then(|word| word.to_str())
        .unwrap_or_default();
    let subcommand = if subcommand == rejected {
        TOP_LEVEL
    } else {
        subcommand
    };
    let hint = HINTS.iter().find_map(|(command, known, instead)| {
        (known.contains(&&*rejected) && (command.is_empty() || *command == subcommand))
            .then_some(*instead)
    });
    let is_extra_word = error.kind() == ErrorKind::UnknownArgument && !rejected.starts_with('-');
    let for_extra_word = EXTRA_WORD_HINTS.iter().find_map(|(command, instead)| {
        (is_extra_word && *command == subcommand).then_some(*instead)
    });
    if let Some(instead) = for_extra_word.or(hint) {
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
    is_pattern(prefix).then(|| note.to_string())
}

/// Whether a key looks like a shell pattern.
pub fn is_pattern(key: &[u8]) -> bool {
    key.iter().any(|byte| b"*?".contains(byte))
}

/// Warns if the value of `put` looks like a mistyped option, unless `--` shows that it is meant.
pub fn warn_if_option(value: &OsStr) {
    let text = value.to_string_lossy();
    let flag = text.split('=').next().unwrap_or_default();
    let name = flag.strip_prefix("--").or(flag.strip_prefix('-'));
    let is_option = name.is_some_and(|name| {
        name.starts_with(|letter: char| letter.is_ascii_alphabetic())
            && name
                .chars()
                .all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter))
    });
    if is_option && std::env::args_os().all(|word| word != "--") {
        crate::base::output::warn(
            "the value looks like an option, but `put` has no such option, and stores it as text. \
             To store a file, use `raftwerk put KEY - < FILE`. If the value is right, put `--` \
             before it",
        );
    }
}

/// Parses a node ID.
pub fn node_id(text: &str) -> anyhow::Result<NodeId> {
    let invalid =
        "expected a node's number from `raftwerk member list`, such as 3 for the web UI's S3";
    text.parse().map_err(|_| anyhow::anyhow!(invalid))
}
