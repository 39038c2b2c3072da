//! `raftwerk-pack gz|br`: compresses standard input to standard output.
//!
//! The bundler runs it for the small page. It is a program of its own so that `cargo xtask play`
//! does not wait until the two compressors are compiled.

use std::io::{self, Read, Write};

use brotli::enc::BrotliEncoderParams;
use brotli::enc::backward_references::BrotliEncoderMode;
use flate2::Compression;
use flate2::write::GzEncoder;

fn main() -> io::Result<()> {
    let compress = match std::env::args().nth(1).as_deref() {
        Some("gz") => gzip,
        Some("br") => brotli,
        _ => return Err(io::Error::other("the argument must be `gz` or `br`")),
    };
    // All is read before anything is written, so the caller can do the same.
    let mut content = Vec::new();
    io::stdin().read_to_end(&mut content)?;
    let mut output = io::stdout();
    output.write_all(&compress(&content)?)?;
    output.flush()
}

fn gzip(content: &[u8]) -> io::Result<Vec<u8>> {
    let mut small = GzEncoder::new(Vec::new(), Compression::best());
    small.write_all(content)?;
    small.finish()
}

fn brotli(mut content: &[u8]) -> io::Result<Vec<u8>> {
    let effort = BrotliEncoderParams {
        quality: 11,
        // The largest window that browsers take.
        lgwin: 24,
        // In WebAssembly, the low bits of a byte say most about the next one.
        mode: BrotliEncoderMode::BROTLI_FORCE_LSB_PRIOR,
        ..BrotliEncoderParams::default()
    };
    let mut small = Vec::new();
    brotli::BrotliCompress(&mut content, &mut small, &effort)?;
    Ok(small)
}
