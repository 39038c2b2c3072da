//! The commands that bring back the keys of a `del --prefix`.

use crate::cli::ClientFlags;
use crate::cli::files::argument;
use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt;

/// Where the history has the deleted keys.
#[derive(Default)]
pub struct Undo {
    /// For each range, the last revision before its first delete.
    pub revisions: BTreeMap<String, u64>,
    /// Whether the prefix spans several ranges.
    pub spans_ranges: bool,
}

impl Undo {
    /// Returns `None` if nothing was deleted, or no command line can hold the prefix.
    pub fn advice(&self, prefix: &[u8], flags: &ClientFlags) -> Option<String> {
        if self.revisions.is_empty() || prefix.contains(&0) {
            return None;
        }
        let mut text = "to undo this before the history is compacted, export the keys now, and then import them:".to_string();
        for (range, revision) in &self.revisions {
            let mut file = format!("deleted-{revision}.json");
            let mut words = format!("--revision {revision}");
            if self.spans_ranges || flags.range.is_some() {
                file = format!("deleted-{range}-{revision}.json");
                words += &format!(" --range {range}");
            }
            words += &format!(" --output {file}{}", connection_flags(flags));
            let prefix = argument(prefix);
            text += &match prefix.trim_start_matches(['$', '\'']).starts_with('-') {
                true => format!("\n  raftwerk export {words} -- {prefix}"),
                false => format!("\n  raftwerk export {prefix} {words}"),
            };
        }
        Some(text)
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
