//! The commands that bring back the keys of a `del --prefix`.

use crate::base::encoding::argument;
use crate::base::progress::Progress;
use crate::client::ClientFlags;
use raftwerk_wire::client::ListPage;
use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt;

/// Prints one export per range before its first key is deleted, so that an interruption cannot withhold it.
pub struct Undo<'a> {
    prefix: &'a [u8],
    flags: &'a ClientFlags,
    /// The ranges whose export has been printed.
    printed: BTreeSet<String>,
    /// Whether the prefix spans several ranges.
    spans_ranges: bool,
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

    /// Prints the export of each range that `page` is the first to list. `range` has served the page,
    /// unless it spans several.
    pub fn print(&mut self, page: &ListPage, range: &str, progress: &mut Progress) {
        self.spans_ranges |= !page.revisions.is_empty();
        if page.revisions.is_empty() {
            self.print_once(range, page.revision, progress);
        }
        for read in &page.revisions {
            self.print_once(&read.range, read.revision, progress);
        }
    }

    fn print_once(&mut self, range: &str, revision: u64, progress: &mut Progress) {
        if !self.printed.insert(range.to_string()) {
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
        // A password must be neither printed nor passed as an argument.
        let login = self
            .flags
            .login
            .as_ref()
            .and_then(|login| login.split_once(':'));
        let variable = login.map_or(String::new(), |(name, _)| {
            format!("RAFTWERK_USER={}:PASSWORD ", argument(name.as_bytes()))
        });
        match prefix.trim_start_matches(['$', '\'']).starts_with('-') {
            true => format!("  {variable}raftwerk export {words} -- {prefix}"),
            false => format!("  {variable}raftwerk export {prefix} {words}"),
        }
    }
}

/// The flags that reach the same cluster as the same user, each after a space.
fn connection_flags(flags: &ClientFlags) -> String {
    let endpoints = (!flags.endpoints.is_empty()).then(|| flags.endpoints.join(","));
    let user = flags.login.clone().filter(|login| !login.contains(':'));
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
