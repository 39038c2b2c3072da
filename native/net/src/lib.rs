//! Network transport: listeners, TLS, HTTP/2, gRPC, the client and memory budgets.
//!
//! This crate knows nothing about Raft or the store. It applies each route's policy, but names no
//! route. Each layer uses only those in the rows above its own. `layers.rs` checks both.
//!
//! | Layer | Role |
//! |---|---|
//! | `limits`, `replace` | Bounds on connections, memory and waits; replaces a file atomically |
//! | `problem`, `route`, `streaming`, `hangup` | Errors as responses; each request's route; the marks of endless responses; detects a disconnect |
//! | `percent`, `etag`, `dns` | Percent-decoding, entity tags, and DNS framing over TCP |
//! | `shutdown`, `open_files`, `time_slice` | The phases of a shutdown; the shares of file descriptors, and of time taken from Raft |
//! | `pace`, `rejections` | How long to wait for a stalled client; counts and logs what the limits reject |
//! | `budget` | Memory budgets for requests and responses |
//! | `background`, `request_body`, `guard`, `tls` | Low-priority threads; reads a body within its limits; rejects cross-site requests; certificates |
//! | `grpc` | The headers, messages and deadline of a call |
//! | `http2` | The HTTP/2 server |
//! | `listener`, `client` | Accepts, limits and serves connections; the client, which tells "not sent" from "unknown" |

pub mod background;
pub mod budget;
pub mod client;
pub mod dns;
pub mod etag;
pub mod grpc;
pub mod guard;
mod hangup;
pub mod http2;
#[cfg(test)]
mod layers;
pub mod limits;
pub mod listener;
pub mod open_files;
pub mod pace;
pub mod percent;
pub mod problem;
pub mod rejections;
#[path = "../../disk/src/replace.rs"]
mod replace;
pub mod request_body;
pub mod route;
pub mod shutdown;
pub mod streaming;
pub mod time_slice;
pub mod tls;
