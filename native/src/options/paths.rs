//! The files that flags name, and names that were meant for a shell.

use super::NodeOptions;
use crate::error::NodeError;
use crate::identity::location::{self, Owner};
use std::path::{Path, PathBuf};

impl NodeOptions {
    /// The files and folders that flags name, other than the data directory.
    #[must_use]
    pub fn named_files(&self) -> Vec<&PathBuf> {
        let tls = &self.tls;
        let named = [
            &self.config_file,
            &tls.tls_dir,
            &tls.tls_cert,
            &tls.tls_key,
            &tls.client_ca,
            &tls.client_crl,
            &tls.peer_cert,
            &tls.peer_key,
            &tls.peer_ca,
        ];
        named.into_iter().flatten().collect()
    }

    /// Checks `--data`, before anything is written to it.
    ///
    /// # Errors
    /// It is neither the directory of a node, nor a place for a new one.
    pub fn check_data(&self) -> Result<(), NodeError> {
        location::check(&self.data, Owner::Node, &self.named_files()).map_err(NodeError::Data)
    }
}

/// Refuses a path with `~` or a variable in it, which quotes, a config file or a service manager has
/// left as it was. It is not expanded here: an earlier version may keep data under that very name.
///
/// # Errors
/// Names that part.
pub fn check_expanded(path: &Path) -> Result<(), String> {
    let is_unexpanded = |at: &&Path| {
        let name = at.file_name().unwrap_or_default().to_string_lossy();
        let begins_variable = |letter: char| letter.is_ascii_alphabetic() || "_{(".contains(letter);
        let variable = name
            .match_indices('$')
            .find(|(at, _)| name[at + 1..].starts_with(begins_variable));
        // Some systems have homes such as DOMAIN$user.
        variable.is_some_and(|(start, _)| start == 0 || !at.exists())
            || name.starts_with('~')
            || name.contains("{{")
            || (name.len() > 2 && name.starts_with('%') && name.ends_with('%'))
            || (!name.is_empty() && name.trim().is_empty())
    };
    match path
        .ancestors()
        .find(is_unexpanded)
        .and_then(Path::file_name)
    {
        None => Ok(()),
        Some(name) => Err(format!(
            "the path {} contains {name:?}, which looks as if a shell should have replaced it. \
             Nothing was changed; write the path out in full",
            path.display()
        )),
    }
}
