//! The `raftwerk` binary as a library: the CLI, the `raftwerk play` supervisor and the web UI's routes.
//!
//! Each layer uses only those above it, and the modules of one layer do not use each other.
//!
//! | layer      | modules                                                                       |
//! |------------|-------------------------------------------------------------------------------|
//! | base       | `base`: output, the terminal and argument parsers                             |
//! | client     | `client`: endpoints and credentials; `ui`: serves the web UI's files          |
//! | families   | `keys`, `jobs`, `stores`, `cluster`, `node`, `play`, `check`, `bench`         |
//! | dispatcher | `cli`: parses the command line, and calls a family                            |

mod base;
mod bench;
mod check;
pub mod cli;
mod client;
mod cluster;
mod jobs;
mod keys;
#[cfg(test)]
mod layers;
mod node;
pub mod play;
mod stores;
pub mod ui;
