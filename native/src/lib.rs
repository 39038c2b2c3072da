//! The `raftwerk` binary as a library: the CLI, the `raftwerk play` supervisor and the embedded web UI.
//!
//! | module | is                                                                     |
//! |--------|------------------------------------------------------------------------|
//! | `cli`  | the command line; `raftwerk node` hands over to `raftwerk_server::run` |
//! | `play` | `raftwerk play`: a supervisor that starts nodes and breaks them        |
//! | `ui`   | the embedded web UI                                                      |

pub mod cli;
pub mod play;
pub mod ui;
