//! `health --pid`: finds the address and CA of a running node from its settings.
//!
//! An image has one health check, but each container may configure another port or enable TLS.

use super::Settings;
use crate::base::output::Failure;
use crate::client::{ClientFlags, ENDPOINT};
use anyhow::Result;
use clap::Command;
use raftwerk_server::options::DEFAULT_LISTEN;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Points `flags` at the node that runs as process `pid`. An explicit endpoint or CA takes precedence.
///
/// # Errors
/// The process does not exist, or its settings are invalid.
pub fn select_node(program: Command, flags: &mut ClientFlags, pid: u32) -> Result<(), Failure> {
    if !flags.endpoints.is_empty() || std::env::var_os(ENDPOINT).is_some() {
        return Ok(());
    }
    let settings = std::fs::read(format!("/proc/{pid}/cmdline"))
        .map_err(anyhow::Error::from)
        .and_then(|command_line| node_settings(program, &command_line))
        .map_err(|err| {
            let message = format!("cannot read the settings of process {pid}: {err}");
            Failure::new("bad_endpoint", message)
        })?;
    let url = probe_url(&settings);
    if url.starts_with("https://") && flags.tls.cacert.is_none() {
        flags.tls.cacert = ca_file(&settings);
    }
    flags.endpoints = vec![url];
    Ok(())
}

/// Resolves a NUL-terminated command line against this process's environment, which a container's
/// health check shares with its node. Without a `node` subcommand, all settings are defaults.
fn node_settings(program: Command, command_line: &[u8]) -> Result<Settings> {
    let command_line = command_line.trim_suffix(b"\0");
    let words = command_line.split(|byte| *byte == 0).map(OsStr::from_bytes);
    // An init process, as with `docker run --init`, puts its own arguments first.
    let node_args = words.skip_while(|word| *word != "node");
    let mut args = vec![OsString::from("raftwerk")];
    args.extend(node_args.map(OsStr::to_os_string));
    Settings::read(program, &mut args)
}

fn value<'a>(settings: &'a Settings, flag: &str) -> Option<&'a str> {
    settings.get(flag)?.value.as_deref()?.to_str()
}

/// The address to probe. A metrics listener is preferred, because it exists for probes.
fn probe_url(settings: &Settings) -> String {
    let listeners = value(settings, "listen-metrics-urls").or(value(settings, "listen"));
    let Some(first) = listeners.and_then(|list| list.split(',').next()) else {
        return DEFAULT_LISTEN.to_string();
    };
    let first = first.trim();
    let (scheme, address) = first.split_once("://").unwrap_or(("http", first));
    match address.rsplit_once(':') {
        // `[::]` accepts IPv4 too, and a container may have no IPv6 loopback address.
        Some(("" | "0.0.0.0" | "[::]", port)) => format!("{scheme}://127.0.0.1:{port}"),
        _ => format!("{scheme}://{address}"),
    }
}

/// The operator's peer CA, or else the generated one.
fn ca_file(settings: &Settings) -> Option<PathBuf> {
    let path = |flag: &str| value(settings, flag).map(Path::new);
    path("peer-ca")
        .map(Path::to_path_buf)
        .or_else(|| path("tls-dir").map(|dir| dir.join("ca.pem")))
        .or_else(|| path("data").map(|dir| dir.join("tls/ca.pem")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::NodeCommand;
    use clap::Args;

    fn parsed(line: &str) -> Settings {
        let command_line = line.replace(' ', "\0") + "\0";
        let node = NodeCommand::augment_args(Command::new("node"));
        node_settings(
            Command::new("raftwerk").subcommand(node),
            command_line.as_bytes(),
        )
        .unwrap()
    }

    #[test]
    fn probe_follows_the_listener() {
        for (flags, url) in [
            ("--listen=0.0.0.0:7001", "http://127.0.0.1:7001"),
            ("--listen :7001", "http://127.0.0.1:7001"),
            ("--listen=https://[::]:7001", "https://127.0.0.1:7001"),
            ("--listen=https://host:7001", "https://host:7001"),
            (
                "--listen=https://host:7001 --listen-metrics-urls=:7002,:7003",
                "http://127.0.0.1:7002",
            ),
        ] {
            let line = format!("/sbin/docker-init -- /raftwerk node --data=/data {flags}");
            assert_eq!(probe_url(&parsed(&line)), url, "{flags}");
        }
    }

    #[test]
    fn other_commands_get_the_default_address() {
        assert_eq!(probe_url(&parsed("/raftwerk play")), "127.0.0.1:7878");
    }

    #[test]
    fn ca_follows_the_tls_flags() {
        for (flags, file) in [
            ("--data=/data", "/data/tls/ca.pem"),
            ("--data=/data --tls-dir=/tls", "/tls/ca.pem"),
        ] {
            let found = ca_file(&parsed(&format!("/raftwerk node {flags}")));
            assert_eq!(found, Some(PathBuf::from(file)), "{flags}");
        }
    }
}
