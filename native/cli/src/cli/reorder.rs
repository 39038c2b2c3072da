//! Accepts client options before the subcommand, as etcdctl does.
//!
//! clap's global arguments would also add them to subcommands that are not clients.

use crate::client::ClientFlags;
use clap::{Args, Command};
use std::ffi::OsString;

/// Moves leading client options behind the innermost subcommand.
pub fn client_options(program: &Command, args: &mut Vec<OsString>) {
    let client = ClientFlags::augment_args(Command::new("client"));
    let mut command = program;
    let mut options = Vec::new();
    let mut at = args.len().min(1);
    while command.has_subcommands()
        && let Some(word) = args.get(at).map(|word| word.to_string_lossy())
    {
        let name = word
            .strip_prefix("--")
            .and_then(|flag| flag.split('=').next());
        if let Some(flag) = client.get_arguments().find(|flag| flag.get_long() == name) {
            let has_separate_value = flag.get_action().takes_values() && !word.contains('=');
            let end = args.len().min(at + 1 + usize::from(has_separate_value));
            options.extend(args.drain(at..end));
        } else if let Some(inner) = command.find_subcommand(&*word) {
            command = inner;
            at += 1;
        } else if word == "--" {
            break;
        } else {
            // This is a request for help or a usage error, and neither needs the options.
            return;
        }
    }
    args.splice(at..at, options);
}
