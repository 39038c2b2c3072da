//! Tests every decoder with malformed input.
//!
//! A [`Target`] checks that one decoder never panics, allocates at most a fixed multiple of its input
//! size, and round-trips whatever it accepts. Two drivers run the same targets: the fuzzer in `tests/fuzz/`,
//! and `tests/bounded.rs`, which mutates the stored samples with a fixed seed.
//!
//! | module    | contents                                                    |
//! |-----------|-------------------------------------------------------------|
//! | `binary`  | peer frames, log records, snapshots, requests, the store    |
//! | `backup`  | files that `raftwerk restore` reads                         |
//! | `http2`   | a client's side of an HTTP/2 connection                     |
//! | `log`     | a WAL directory, and the `suspect` file of version 0.1.0    |
//! | `text`    | JSON of the client API, observe stream, runs, files; URLs   |
//! | `words`   | headers, flags, file names, node positions in a URL         |
//! | `layout`  | the web UI's layout parser, compiled here as well           |
//! | `samples` | well-formed inputs in the current format                    |
//! | `mutate`  | seeded random mutations                                     |
//! | `meter`   | an allocator that measures a decoder's peak memory          |

pub mod backup;
pub mod binary;
pub mod http2;
#[path = "../../../web/src/stage/layout.rs"]
pub mod layout;
pub mod log;
pub mod meter;
pub mod mutate;
pub mod samples;
pub mod text;
pub mod words;

/// A decoder with its checks and its seed inputs.
#[derive(Clone, Copy)]
pub struct Target {
    /// The name of its samples directory and of its fuzz target.
    pub name: &'static str,
    /// Decodes the input and checks the decoder's invariants. Returns whether the input was
    /// accepted.
    pub run: fn(&[u8]) -> bool,
    /// Named, well-formed inputs in the current format.
    pub samples: fn() -> Vec<(&'static str, Vec<u8>)>,
}

/// All fuzz targets. Each row has the name, the function that decodes and checks an input, and the
/// function that builds the samples.
pub const TARGETS: &[Target] = &[
    target("frame", binary::frame, samples::frames),
    target("record", binary::record, samples::records),
    target("log", log::log, samples::logs),
    target("note", log::suspect_file, samples::suspect_files),
    target("snapshot", binary::snapshot, samples::snapshots),
    target("request", binary::request, samples::requests),
    target("store", binary::store, samples::stores),
    target("backup", backup::backup, samples::backups),
    target("observe", text::observe, samples::reports),
    target("body", text::body, samples::bodies),
    target("query", text::query, samples::queries),
    target("run", text::run, samples::runs),
    target("scenario", text::scenario, samples::scenarios),
    target("file", text::file, samples::files),
    target("url", text::url, samples::urls),
    target("header", words::header, samples::headers),
    target("flag", words::flag, samples::flags),
    target("name", words::name, samples::names),
    target("places", words::places, samples::places),
    target("etcd", backup::etcd, samples::etcd_snapshots),
    target("http2", http2::connection, samples::connections),
];

const fn target(
    name: &'static str,
    run: fn(&[u8]) -> bool,
    samples: fn() -> Vec<(&'static str, Vec<u8>)>,
) -> Target {
    Target { name, run, samples }
}

/// The fuzzer's entry point: runs the target `name` on one input.
///
/// # Panics
///
/// There is no such target, or the decoder violates an invariant.
pub fn fuzz(name: &str, bytes: &[u8]) {
    let target = TARGETS.iter().find(|target| target.name == name);
    (target.expect("a target of this name").run)(bytes);
}
