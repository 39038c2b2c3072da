//! Network transport: listeners, TLS, HTTP/2, gRPC, the client and memory budgets.
//!
//! This crate knows nothing about Raft or the store.
//!
//! | module         | is                                                                |
//! |----------------|-------------------------------------------------------------------|
//! | `listener`     | accepts connections, limits their number, and serves each         |
//! | `http2`        | the HTTP/2 server                                                 |
//! | `grpc`         | the calls on its streams                                          |
//! | `client`       | the HTTP and gRPC client, which knows "not sent" from "unknown"   |
//! | `proxy`        | passes a request on to the node that `?node=` names               |
//! | `tls`          | certificates, and who is at the other end of a connection         |
//! | `guard`        | refuses requests from pages of other servers                      |
//! | `problem`      | errors as HTTP responses                                          |
//! | `request_body` | reads a body within its limits                                    |
//! | `percent`      | decodes `%41` in URLs and in the errors of gRPC                   |
//! | `etag`, `dns`  | entity tags, and the frames of DNS over TCP                       |
//! | `budget`       | the memory that all bodies share                                  |
//! | `background`   | the threads for long messages and other long work of clients      |
//! | `open_files`   | the sockets that this process may open                            |
//! | `shutdown`     | the phases in which a server stops                                |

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
pub mod percent;
pub mod problem;
pub mod proxy;
pub mod request_body;
pub mod shutdown;
pub mod tls;
