//! The flags of `raftwerk play`.
//!
//! `cargo xtask play` compiles this file too, so that it can refuse a wrong flag before it builds
//! anything. So it may use only clap and the standard library.

use clap::Args;
use std::path::PathBuf;

/// Where the supervisor listens unless told otherwise.
pub const DEFAULT_PORT: u16 = 7878;

/// Flags of `raftwerk play`.
#[derive(Clone, Debug, Args)]
pub struct PlayFlags {
    /// Number of nodes, 1 to 9; fixed once there is data [default: 5, or that of the data].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=9))]
    pub nodes: Option<u64>,
    /// Port of the page and the API on 127.0.0.1; 0 takes any free one.
    #[arg(long, value_name = "PORT", default_value_t = DEFAULT_PORT)]
    pub port: u16,
    /// Also serve /poll and the API that it needs at this address of your network, such as
    /// 192.168.1.5:7879. Enable users first (`raftwerk help access`).
    #[arg(long, value_name = "ADDRESS")]
    pub share: Option<std::net::SocketAddr>,
    /// Directory of the data; the next start there continues with it.
    #[arg(long, value_name = "DIR", default_value = "./data/play")]
    pub data: PathBuf,
    /// Do not open the page in the browser.
    #[arg(long)]
    pub no_open: bool,
}
