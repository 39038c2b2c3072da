//! Rejects flags that a command would otherwise accept and ignore.
//!
//! All client commands share their flags, and scripts rely on that. So a shared flag stays in every
//! command's help, and is rejected here where it cannot take effect. Only the command line is
//! checked, because environment variables apply to many commands.

use crate::client::ClientFlags;
use anyhow::{Result, anyhow};
use clap::parser::ValueSource;
use clap::{ArgMatches, Command, FromArgMatches, ValueHint};
use raftwerk_disk::location::check_expanded;
use raftwerk_wire::ranges::MAIN;
use std::path::Path;

/// The commands that operate on the store that `--range` selects.
#[rustfmt::skip]
const STORE_COMMANDS: [&str; 16] = [
    "backup", "bench", "compact", "del", "elect", "export", "get", "import", "lease", "list", "lock", "put",
    "restore", "transfer", "txn", "watch",
];

/// The commands that apply only to `main`, and accept `--range main`.
const MAIN_ONLY_COMMANDS: [&str; 3] = ["member", "register", "status"];

/// The reason why a command does not accept `--range`, or `None` if it does.
fn range_rejection_reason(command_name: &str) -> Option<&'static str> {
    match command_name {
        _ if STORE_COMMANDS.contains(&command_name) => None,
        "register" => Some("DNS records are served only from main"),
        "access" => Some("users and permissions apply to all ranges"),
        "range" => Some("its subcommands take range names as arguments"),
        _ => Some("it is not specific to a range"),
    }
}

/// Adjusts the help of `--range` in subcommands that reject it. `command_name` is the top-level
/// subcommand's name, or empty if `command` is the whole program.
pub fn with_range_help(command: Command, command_name: &str) -> Command {
    let help = range_rejection_reason(command_name).map(|_| {
        match MAIN_ONLY_COMMANDS.contains(&command_name) {
            true => "Only `main` is accepted",
            false => "Not used by this command",
        }
    });
    command
        .mut_args(|flag| match help {
            Some(help) if flag.get_long() == Some("range") => flag.help(help).hide_short_help(true),
            _ => flag,
        })
        .mut_subcommands(|inner| {
            let top_level_name = if command_name.is_empty() {
                inner.get_name()
            } else {
                command_name
            }
            .to_string();
            with_range_help(inner, &top_level_name)
        })
}

/// Checks a command line that clap has parsed.
///
/// # Errors
/// Names the flag that would have no effect, and why.
pub fn check(program: &Command, matches: &ArgMatches) -> Result<()> {
    let command_name = matches.subcommand_name().unwrap_or_default();
    let mut command = program;
    let mut matches = matches;
    // Descend to the innermost subcommand, which has the flags.
    while let Some((name, inner)) = matches.subcommand()
        && let Some(found) = command.find_subcommand(name)
    {
        command = found;
        matches = inner;
    }
    let explicit_flags = command.get_arguments().filter(|flag| {
        matches.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine)
    });
    for flag in explicit_flags {
        let mut values = matches
            .get_raw(flag.get_id().as_str())
            .into_iter()
            .flatten();
        if flag.get_value_hint() == ValueHint::AnyPath {
            // Reject a path with an unexpanded `~` or variable, as in `--data=~/n1`. An existing
            // path is allowed, because an older version may have created a directory named `~`.
            let mut missing = values.clone().map(Path::new).filter(|path| !path.exists());
            missing.try_for_each(check_expanded)?;
        }
        match flag.get_long() {
            Some("range") => check_range(command_name, values.all(|name| name == MAIN))?,
            // `status` also contacts the members at their own URLs, which may use TLS.
            Some("cacert" | "cert") if command_name != "status" => check_tls(matches)?,
            _ => {}
        }
    }
    Ok(())
}

fn check_range(command_name: &str, is_main: bool) -> Result<()> {
    match range_rejection_reason(command_name) {
        Some(reason) if !(is_main && MAIN_ONLY_COMMANDS.contains(&command_name)) => Err(anyhow!(
            "--range has no effect on `{command_name}`: {reason}. Nothing was done; omit the flag"
        )),
        _ => Ok(()),
    }
}

/// A user who passes a certificate does not expect the password to be sent in plaintext.
fn check_tls(matches: &ArgMatches) -> Result<()> {
    let client_flags = ClientFlags::from_arg_matches(matches)?;
    // The command itself reports invalid endpoints.
    match client_flags.configured_endpoints() {
        Ok(endpoints)
            if !endpoints
                .urls()
                .iter()
                .any(|url| url.starts_with("https://")) =>
        {
            Err(anyhow!(
                "--cacert and --cert have no effect because {} does not use TLS. Nothing was done; \
             use an https:// endpoint",
                endpoints.urls().join(", ")
            ))
        }
        _ => Ok(()),
    }
}
