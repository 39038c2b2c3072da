//! The web UI's files, which a release build embeds and a debug build reads from disk.

use axum::body::Bytes;
use sha2::{Digest, Sha256};
use std::fs;
use std::path::{Component, Path};
use std::sync::OnceLock;

/// A file of the web UI.
pub struct File {
    /// The contents.
    pub data: Bytes,
    /// Changes whenever the file does.
    pub version: [u8; 32],
}

/// Where the files are.
#[derive(Debug)]
pub enum Source {
    /// In this directory.
    Directory(&'static str),
    /// In the binary. The function looks up a relative path.
    Embedded(fn(&str) -> Option<File>),
}

static SOURCE: OnceLock<Source> = OnceLock::new();

/// Supplies the files. A process that does not call this has no web UI.
///
/// # Panics
/// If it is called twice.
pub fn set_source(source: Source) {
    SOURCE.set(source).expect("the source is set only once");
}

/// Looks up a file by its relative path. This may block on the disk.
pub(super) fn get(name: &str) -> Option<File> {
    match SOURCE.get()? {
        Source::Directory(directory) => read(Path::new(directory), name),
        Source::Embedded(lookup) => lookup(name),
    }
}

/// rust-embed can also read from disk, but it hashes the contents on every call. In an unoptimized
/// build, that takes longer than an election timeout for the WebAssembly module.
fn read(directory: &Path, name: &str) -> Option<File> {
    let mut parts = Path::new(name).components();
    if !parts.all(|part| matches!(part, Component::Normal(_))) {
        return None;
    }
    let path = directory.join(name);
    let metadata = fs::metadata(&path).ok().filter(fs::Metadata::is_file)?;
    let stamp = format!("{name} {} {:?}", metadata.len(), metadata.modified().ok()?);
    Some(File {
        data: fs::read(path).ok()?.into(),
        version: Sha256::digest(stamp).into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{Duration, UNIX_EPOCH};

    #[test]
    fn version_comes_from_metadata_instead_of_contents() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.wasm");
        let version = |contents: &str, seconds| {
            fs::write(&path, contents).unwrap();
            let modified = UNIX_EPOCH + Duration::from_secs(seconds);
            fs::File::open(&path)
                .unwrap()
                .set_modified(modified)
                .unwrap();
            read(dir.path(), "a.wasm").unwrap().version
        };
        assert_eq!(version("a", 1), version("b", 1));
        assert_ne!(version("a", 1), version("b", 2));
        assert_ne!(version("a", 1), version("ab", 1));
    }

    #[test]
    fn only_files_inside_the_directory_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let ui = dir.path().join("ui");
        let outside = dir.path().join("outside");
        fs::create_dir_all(ui.join("fonts")).unwrap();
        fs::write(ui.join("fonts/a"), "inside").unwrap();
        fs::write(&outside, "").unwrap();
        assert_eq!(read(&ui, "fonts/a").unwrap().data, "inside");
        for name in [
            "fonts",
            "../outside",
            "fonts/../../outside",
            outside.to_str().unwrap(),
        ] {
            assert!(read(&ui, name).is_none(), "{name}");
        }
    }
}
