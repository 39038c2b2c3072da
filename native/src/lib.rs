//! The `raftwerk` program as a library: its commands, and the page that it carries.
//!
//! | module | is                                                                     |
//! |--------|------------------------------------------------------------------------|
//! | `cli`  | the command line; `raftwerk node` hands over to `raftwerk_server::run` |
//! | `play` | `raftwerk play`: a supervisor that starts nodes and breaks them        |
//! | `ui`   | the embedded page                                                      |

pub mod cli;
pub mod play;
pub mod ui;
