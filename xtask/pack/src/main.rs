//! `raftwerk-pack`: compresses standard input to standard output with Brotli.
//!
//! Only the release web UI uses Brotli. This is a separate binary so that `cargo xtask play` does not
//! have to compile the compressor.

use std::io::{self, Read, Write};

use brotli::enc::BrotliEncoderParams;

fn main() -> io::Result<()> {
    // Read everything before writing anything, so the caller can do the same without a deadlock.
    let mut content = Vec::new();
    io::stdin().read_to_end(&mut content)?;
    let mut output = io::stdout();
    let params = BrotliEncoderParams::default();
    brotli::BrotliCompress(&mut content.as_slice(), &mut output, &params)?;
    output.flush()
}
