//! The `raftwerk` binary as a library: the CLI, the `raftwerk play` supervisor and the embedded web UI.
//!
//! | module | role                                                                    |
//! |--------|------------------------------------------------------------------------|
//! | `cli`  | the command line; `raftwerk node` calls `raftwerk_server::run`         |
//! | `play` | `raftwerk play`: a supervisor that starts nodes and injects faults     |
//! | `ui`   | the embedded web UI                                                      |

pub mod cli;
pub mod play;
pub mod ui;
