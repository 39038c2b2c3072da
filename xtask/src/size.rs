//! `cargo xtask size`: the size of the page, uncompressed and as sent.

use std::fmt;
use std::path::Path;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::bundle;
use crate::ui::{self, Profile};
use crate::workspace::Workspace;

/// The picture for previews of shared links. No browser loads it with the page.
const PREVIEW: &str = "social.png";

/// One file of the page.
struct File {
    name: String,
    bytes: u64,
    /// The size as sent to a browser that takes only gzip.
    gzip: u64,
    /// The size as sent to one that takes Brotli, too, as all do over HTTPS and from their own
    /// machine.
    compressed: u64,
}

/// The files of the page.
pub struct Sizes(Vec<File>);

impl Sizes {
    /// The uncompressed size of the program.
    fn wasm_bytes(&self) -> u64 {
        self.0
            .iter()
            .filter(|file| file.name.ends_with(".wasm"))
            .map(|file| file.bytes)
            .sum()
    }

    /// The size of the whole page with gzip.
    fn gzip_bytes(&self) -> u64 {
        self.0.iter().map(|file| file.gzip).sum()
    }

    /// The size of the whole page with Brotli.
    pub fn compressed_bytes(&self) -> u64 {
        self.0.iter().map(|file| file.compressed).sum()
    }
}

impl fmt::Display for Sizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:>10} {:>10} {:>10}", "bytes", "gzip", "Brotli")?;
        for file in &self.0 {
            writeln!(
                f,
                "{:>10} {:>10} {:>10}  {}",
                file.bytes, file.gzip, file.compressed, file.name
            )?;
        }
        let all: u64 = self.0.iter().map(|file| file.bytes).sum();
        let gzip = self.gzip_bytes();
        let sent = self.compressed_bytes();
        writeln!(f, "{all:>10} {gzip:>10} {sent:>10}  total")
    }
}

/// Measures the page in a folder.
pub fn measure(dist: &Path) -> Result<Sizes> {
    let files = bundle::list(dist)?;
    let mut sizes = Vec::new();
    for (name, path) in &files {
        if bundle::is_packed(name) || name == PREVIEW {
            continue;
        }
        let bytes = path.metadata()?.len();
        let packed = |end: &str, otherwise: u64| match files.get(&format!("{name}{end}")) {
            Some(small) => small.metadata().map(|found| found.len()),
            None => Ok(otherwise),
        };
        let gzip = packed(".gz", bytes)?;
        let compressed = packed(".br", gzip)?;
        sizes.push(File {
            name: name.clone(),
            bytes,
            gzip,
            compressed,
        });
    }
    ensure!(!sizes.is_empty(), "{} is empty", dist.display());
    Ok(Sizes(sizes))
}

/// Brings the page up to date, then prints its size on standard output.
pub fn run(workspace: &Workspace, as_json: bool) -> Result<()> {
    ui::build(workspace, Profile::Release)?;
    let sizes = measure(&workspace.dist)?;
    if as_json {
        let files: Vec<_> = sizes
            .0
            .iter()
            .map(|file| {
                json!({"name": file.name, "bytes": file.bytes, "gzip_bytes": file.gzip, "compressed_bytes": file.compressed})
            })
            .collect();
        let all = json!({
            "wasm_bytes": sizes.wasm_bytes(),
            "compressed_bytes": sizes.compressed_bytes(),
            "gzip_bytes": sizes.gzip_bytes(),
            "files": files,
        });
        println!("{all:#}");
    } else {
        print!("{sizes}");
    }
    Ok(())
}
