//! Carries a configuration from a pipe across a node's `exec`, because a pipe can be read only once.
//!
//! The text travels in an environment variable. It has no NUL byte, and the size limit of a config file
//! is half that of a variable.

use super::file;
use anyhow::Result;
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

/// The file of `--config`.
pub static TOML: ConfigFile = ConfigFile::new("RAFTWERK_PIPED_TOML");
/// The file of etcd's `--config-file`.
pub static YAML: ConfigFile = ConfigFile::new("RAFTWERK_PIPED_YAML");

/// A config file that may be a pipe.
pub struct ConfigFile {
    pub variable: &'static str,
    piped_text: OnceLock<String>,
}

impl ConfigFile {
    const fn new(variable: &'static str) -> ConfigFile {
        ConfigFile {
            variable,
            piped_text: OnceLock::new(),
        }
    }

    /// Reads the file, unless it is a pipe that was read before the `exec`.
    pub fn read(&self, path: &Path) -> Result<String> {
        // On macOS, reopening a descriptor does not rewind even a regular file.
        let is_descriptor = path.starts_with("/dev/fd") || path == Path::new("/dev/stdin");
        if path.is_file() && !is_descriptor {
            return file::text(path);
        }
        let text = std::env::var(self.variable).or_else(|_| file::text(path))?;
        self.piped_text.get_or_init(|| text.clone());
        Ok(text)
    }
}

/// Gives a restarted node the texts that this process has read from pipes.
pub fn pass_to(command: &mut Command) {
    for file in [&TOML, &YAML] {
        command.envs(file.piped_text.get().map(|text| (file.variable, text)));
    }
}
