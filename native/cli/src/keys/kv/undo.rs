//! The commands that bring back the keys of a `del --prefix`.

use crate::base::progress::Progress;
use crate::client::ClientFlags;
use crate::keys::files::argument;
use std::collections::BTreeSet;
use std::io::{IsTerminal, stderr};
use std::os::unix::ffi::OsStrExt;

/// Prints one export per range while the delete runs, so that an interruption cannot withhold it.
pub struct Undo<'a> {
    prefix: &'a [u8],
    flags: &'a ClientFlags,
    /// The ranges whose export has been printed.
    printed: BTreeSet<String>,
    /// Whether the prefix spans several ranges.
    pub spans_ranges: bool,
}

impl<'a> Undo<'a> {
    pub fn new(prefix: &'a [u8], flags: &'a ClientFlags) -> Undo<'a> {
        Undo {
            prefix,
            flags,
            printed: BTreeSet::new(),
            spans_ranges: false,
        }
    }

    /// Notes that a range's keys were still there at `revision`. The first note for a range prints
    /// its export, if a person is watching and a command line can hold the prefix.
    pub fn record(&mut self, range: &str, revision: u64, progress: &mut Progress) {
        let is_shown = stderr().is_terminal() && !self.flags.json && !self.prefix.contains(&0);
        if !is_shown || !self.printed.insert(range.to_string()) {
            return;
        }
        let heading = match self.printed.len() {
            1 => {
                "to undo this before the history is compacted, export the keys now, and then \
                  import them:"
            }
            _ => "and for the keys of another range:",
        };
        progress.print(&format!("{heading}\n{}", self.export(range, revision)));
    }

    fn export(&self, range: &str, revision: u64) -> String {
        let mut file = format!("deleted-{revision}.json");
        let mut words = format!("--revision {revision}");
        if self.spans_ranges || self.flags.range.is_some() {
            file = format!("deleted-{range}-{revision}.json");
            words += &format!(" --range {range}");
        }
        words += &format!(" --output {file}{}", connection_flags(self.flags));
        let prefix = argument(self.prefix);
        match prefix.trim_start_matches(['$', '\'']).starts_with('-') {
            true => format!("  raftwerk export {words} -- {prefix}"),
            false => format!("  raftwerk export {prefix} {words}"),
        }
    }
}

/// The flags that reach the same cluster as the same user, each after a space. A placeholder stands
/// for a password.
fn connection_flags(flags: &ClientFlags) -> String {
    let endpoints = (!flags.endpoints.is_empty()).then(|| flags.endpoints.join(","));
    let user = flags
        .login
        .as_ref()
        .map(|login| match login.split_once(':') {
            Some((name, _)) => format!("{name}:PASSWORD"),
            None => login.clone(),
        });
    let mut text = String::new();
    for (flag, value) in [("endpoint", endpoints), ("user", user)] {
        text.extend(value.map(|value| format!(" --{flag} {}", argument(value.as_bytes()))));
    }
    for (flag, path) in [
        ("password-file", &flags.password_file),
        ("cacert", &flags.tls.cacert),
        ("cert", &flags.tls.cert),
        ("key", &flags.tls.cert_key),
    ] {
        let path = path
            .as_ref()
            .map(|path| argument(path.as_os_str().as_bytes()));
        text.extend(path.map(|path| format!(" --{flag} {path}")));
    }
    text
}
