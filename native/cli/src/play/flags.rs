//! The flags of `raftwerk play`.
//!
//! `cargo xtask play` also compiles this file, to reject a bad flag or a busy port before it builds
//! anything. It may therefore use only clap, anyhow and the standard library.

use anyhow::{Result, anyhow};
use clap::Args;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;

/// The supervisor's default port.
pub const DEFAULT_PORT: u16 = 7878;

/// Flags of `raftwerk play`.
#[derive(Clone, Debug, Args)]
pub struct PlayFlags {
    /// Number of nodes, 1 to 9. Cannot be changed for an existing data directory [default: 5, or
    /// the existing cluster's size].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: Option<u64>,
    /// Port for the web UI and API on 127.0.0.1. 0 selects a free port.
    #[arg(long, value_name = "PORT", default_value_t = DEFAULT_PORT)]
    pub port: u16,
    /// Also serve the /poll example app and its API on this network address, such as
    /// 192.168.1.5:7879. Enable authentication first (`raftwerk help access`).
    #[arg(long, value_name = "ADDRESS")]
    pub share: Option<SocketAddr>,
    /// Data directory. An existing cluster in it is resumed.
    #[arg(long, value_name = "DIR", default_value = "./data/play")]
    pub data: PathBuf,
    /// Do not open the web UI in a browser.
    #[arg(long)]
    pub no_open: bool,
}

impl PlayFlags {
    /// Binds `--port` on loopback.
    ///
    /// # Errors
    /// The port is in use or privileged.
    pub fn listen(&self) -> Result<TcpListener> {
        let port = self.port;
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|err| {
            anyhow!(
                "cannot listen on port {port}: {err}. If another `raftwerk play` is running there, \
                 stop it, or choose another port with --port"
            )
        })
    }

    /// Binds the `--share` address, if set, and returns the actual address, since the port may be
    /// 0.
    ///
    /// # Errors
    /// The address is in use or not local.
    pub fn listen_shared(&self) -> Result<Option<(TcpListener, SocketAddr)>> {
        let Some(address) = self.share else {
            return Ok(None);
        };
        let failed =
            |reason| anyhow!("cannot listen on {address}: {reason}. Choose another --share");
        let listener = TcpListener::bind(address).map_err(failed)?;
        let bound = listener.local_addr().map_err(failed)?;
        Ok(Some((listener, bound)))
    }
}
