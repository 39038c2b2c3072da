//! Refuses what a command would accept and then not use as it was meant.
//!
//! All commands that talk to a cluster share their flags, and scripts rely on that. So a shared flag
//! stays in the help of each, and is refused here where it cannot take effect. Only the command line
//! counts: a variable of the environment is meant for many commands.

use super::ClientFlags;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command, FromArgMatches, ValueHint};
use raftwerk_disk::identity::location::check_expanded;
use raftwerk_wire::ranges::MAIN;
use std::path::Path;

/// The commands that work on the store that `--range` names.
#[rustfmt::skip]
const OF_A_STORE: [&str; 14] = [
    "backup", "bench", "compact", "del", "elect", "get", "lease", "list", "lock", "put", "restore", "transfer", "txn", "watch",
];

/// The commands that are about `main`, which may be said.
const OF_MAIN: [&str; 3] = ["member", "register", "status"];

/// Why a command does not take the name of a range; `None`: it does.
fn without_range(verb: &str) -> Option<&'static str> {
    match verb {
        _ if OF_A_STORE.contains(&verb) => None,
        "register" => Some("DNS records are served only from main"),
        "access" => Some("users and permissions apply to all ranges"),
        "range" => Some("its subcommands take range names as arguments"),
        _ => Some("it is not specific to a range"),
    }
}

/// A command whose help says where `--range` is refused. `verb`: the first word that leads to it.
pub fn explained(command: Command, verb: &str) -> Command {
    let help = without_range(verb).map(|_| match OF_MAIN.contains(&verb) {
        true => "Only `main` is accepted",
        false => "Not used by this command",
    });
    command
        .mut_args(|flag| match help {
            Some(help) if flag.get_long() == Some("range") => flag.help(help).hide_short_help(true),
            _ => flag,
        })
        .mut_subcommands(|inner| {
            let first = if verb.is_empty() {
                inner.get_name()
            } else {
                verb
            }
            .to_string();
            explained(inner, &first)
        })
}

/// Checks the words of a command line that its grammar has accepted.
///
/// # Errors
/// Names the flag, and why it would have no effect.
pub fn check(program: &Command, given: &ArgMatches) -> Result<(), String> {
    let verb = given.subcommand_name().unwrap_or_default();
    let (mut command, mut given) = (program, given);
    while let Some((name, inner)) = given.subcommand()
        && let Some(found) = command.find_subcommand(name)
    {
        (command, given) = (found, inner);
    }
    let typed = command.get_arguments().filter(|flag| {
        given.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine)
    });
    for flag in typed {
        let mut values = given.get_raw(flag.get_id().as_str()).into_iter().flatten();
        if flag.get_value_hint() == ValueHint::AnyPath {
            // An earlier version may have made a folder of that name.
            let mut missing = values.clone().map(Path::new).filter(|path| !path.exists());
            missing
                .try_for_each(check_expanded)
                .map_err(|err| err.to_string())?;
        }
        match flag.get_long() {
            Some("range") => check_range(verb, values.all(|name| name == MAIN))?,
            // `status` also asks the members, at their own addresses.
            Some("cacert" | "cert") if verb != "status" => check_tls(given)?,
            _ => {}
        }
    }
    Ok(())
}

fn check_range(verb: &str, is_main: bool) -> Result<(), String> {
    match without_range(verb) {
        Some(why) if !(is_main && OF_MAIN.contains(&verb)) => Err(format!(
            "--range has no effect on `{verb}`: {why}. Nothing was done; omit the flag"
        )),
        _ => Ok(()),
    }
}

/// Whoever names a certificate does not expect a password to travel in plain text.
fn check_tls(given: &ArgMatches) -> Result<(), String> {
    let reach = ClientFlags::from_arg_matches(given).map_err(|why| why.to_string())?;
    // The command itself reports endpoints that cannot be used.
    match reach.named() {
        Ok(to) if !to.urls().iter().any(|url| url.starts_with("https://")) => Err(format!(
            "--cacert and --cert have no effect because {} does not use TLS. Nothing was done; \
             use an https:// endpoint",
            to.urls().join(", ")
        )),
        _ => Ok(()),
    }
}
