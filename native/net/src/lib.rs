//! Network transport: listeners, TLS, HTTP/2, gRPC, the client and memory budgets.
//!
//! This crate knows nothing about Raft or the store.
//!
//! | Module         | Purpose                                                           |
//! |----------------|-------------------------------------------------------------------|
//! | `listener`     | Accepts, limits and serves connections                            |
//! | `http2`        | The HTTP/2 server                                                 |
//! | `grpc`         | gRPC calls on HTTP/2 streams                                      |
//! | `client`       | The HTTP and gRPC client, which tells "not sent" from "unknown"   |
//! | `route`        | Finds the route of each request                                   |
//! | `tls`          | Certificates and peer authentication                              |
//! | `guard`        | Rejects cross-site requests and DNS rebinding                     |
//! | `problem`      | Errors as HTTP responses                                          |
//! | `request_body` | Reads a request body within its limits                            |
//! | `percent`      | Percent-decoding for URLs and gRPC errors                         |
//! | `etag`, `dns`  | Entity tags, and DNS framing over TCP                             |
//! | `budget`       | Memory budgets for requests and responses                         |
//! | `pace`         | How long to wait for a client that has stalled                    |
//! | `rejections`   | Counts and logs what the limits reject                            |
//! | `background`   | Low-priority threads for large messages and slow client work      |
//! | `time_slice`   | Limits the time that all streams together take from Raft          |
//! | `open_files`   | Divides the file descriptor limit                                 |
//! | `shutdown`     | The phases of a graceful shutdown                                 |

pub mod background;
pub mod budget;
pub mod client;
pub mod dns;
pub mod etag;
pub mod grpc;
pub mod guard;
pub mod http2;
pub mod limits;
pub mod listener;
pub mod open_files;
pub mod pace;
pub mod percent;
pub mod problem;
pub mod rejections;
pub mod request_body;
pub mod route;
pub mod shutdown;
pub mod time_slice;
pub mod tls;
