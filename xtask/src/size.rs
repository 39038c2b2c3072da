//! `cargo xtask size`: prints the web UI's size, uncompressed and as transferred.

use std::fmt;
use std::path::Path;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::bundle;
use crate::ui::{self, Profile};
use crate::workspace::Workspace;

/// The link preview image. It is not counted, because browsers do not load it with the UI.
const PREVIEW: &str = "social.png";

/// The sizes of one file in the bundle.
struct File {
    name: String,
    bytes: u64,
    /// The transfer size if the browser accepts only gzip.
    gzip: u64,
    /// The transfer size if the browser accepts Brotli, as all do over HTTPS and from localhost.
    brotli: u64,
}

/// The sizes of all files in the bundle.
pub struct Sizes(Vec<File>);

impl Sizes {
    /// The uncompressed size of the WebAssembly module.
    fn wasm_bytes(&self) -> u64 {
        self.0
            .iter()
            .filter(|file| file.name.ends_with(".wasm"))
            .map(|file| file.bytes)
            .sum()
    }

    /// The total transfer size with gzip.
    fn gzip_bytes(&self) -> u64 {
        self.0.iter().map(|file| file.gzip).sum()
    }

    /// The total transfer size with Brotli.
    pub fn brotli_bytes(&self) -> u64 {
        self.0.iter().map(|file| file.brotli).sum()
    }
}

impl fmt::Display for Sizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:>10} {:>10} {:>10}", "bytes", "gzip", "Brotli")?;
        for file in &self.0 {
            writeln!(
                f,
                "{:>10} {:>10} {:>10}  {}",
                file.bytes, file.gzip, file.brotli, file.name
            )?;
        }
        let total: u64 = self.0.iter().map(|file| file.bytes).sum();
        let gzip = self.gzip_bytes();
        let brotli = self.brotli_bytes();
        writeln!(f, "{total:>10} {gzip:>10} {brotli:>10}  total")
    }
}

/// Measures the bundle in `dist`.
pub fn measure(dist: &Path) -> Result<Sizes> {
    let files = bundle::list(dist)?;
    let mut sizes = Vec::new();
    for (name, path) in &files {
        if bundle::is_compressed(name) || name == PREVIEW {
            continue;
        }
        let bytes = path.metadata()?.len();
        let variant_size = |suffix: &str, fallback: u64| match files.get(&format!("{name}{suffix}"))
        {
            Some(variant) => variant.metadata().map(|metadata| metadata.len()),
            None => Ok(fallback),
        };
        // A file without a compressed variant is transferred in its next best form.
        let gzip = variant_size(".gz", bytes)?;
        let brotli = variant_size(".br", gzip)?;
        sizes.push(File {
            name: name.clone(),
            bytes,
            gzip,
            brotli,
        });
    }
    ensure!(!sizes.is_empty(), "{} is empty", dist.display());
    Ok(Sizes(sizes))
}

/// Builds the release web UI if needed, and prints its size.
pub fn run(workspace: &Workspace, as_json: bool) -> Result<()> {
    ui::build(workspace, Profile::Release)?;
    let sizes = measure(&workspace.dist)?;
    if as_json {
        let files: Vec<_> = sizes
            .0
            .iter()
            .map(|file| {
                json!({"name": file.name, "bytes": file.bytes, "gzip_bytes": file.gzip, "compressed_bytes": file.brotli})
            })
            .collect();
        let summary = json!({
            "wasm_bytes": sizes.wasm_bytes(),
            "compressed_bytes": sizes.brotli_bytes(),
            "gzip_bytes": sizes.gzip_bytes(),
            "files": files,
        });
        println!("{summary:#}");
    } else {
        print!("{sizes}");
    }
    Ok(())
}
