//! The `raftwerk` binary as a library: the CLI, the `raftwerk play` supervisor and the web UI's routes.
//!
//! | module | role                                                               |
//! |--------|--------------------------------------------------------------------|
//! | `cli`  | the command line; `raftwerk node` calls `raftwerk_server::run`     |
//! | `play` | `raftwerk play`: a supervisor that starts nodes and injects faults |
//! | `ui`   | serves the web UI's files, which the binary supplies               |

pub mod cli;
pub mod play;
pub mod ui;
