//! Sets the data of a removed node aside, so that a new node can start in its directory.
//!
//! Only the data before the last removal is kept. While the folder [`DRAFT`] exists, the move is
//! unfinished, and the next start continues it.

use super::record;
use raftwerk_channels::error::NodeError;
use raftwerk_disk::identity::{DataDir, check_layout, read_small};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The folder with the old data.
const OLD: &str = "before-removal";

const DRAFT: &str = "before-removal.new";

/// What does not belong to one life of a node.
const STAYS: [&str; 4] = [DRAFT, "lock", "tls", "lost+found"];

/// Makes the next start set the data aside.
pub fn schedule(data: &Path) -> Result<(), NodeError> {
    let made = fs::create_dir_all(data.join(DRAFT)).and_then(|()| sync(data));
    made.map_err(|why| cannot_move(data, &why))
}

/// Sets the data aside if the node was removed, and returns where. `needed`: files that flags name.
///
/// # Errors
/// The directory is in use, or cannot be changed.
pub fn set_aside_if_removed(
    data: &Path,
    needed: &[&PathBuf],
) -> Result<Option<PathBuf>, NodeError> {
    if !data.join(DRAFT).exists()
        && !matches!(read_small(&data.join("removed.json")), Ok(Some(true)))
    {
        return Ok(None);
    }
    let _locked = DataDir::lock(data)?;
    check_layout(data).map_err(NodeError::Newer)?;
    schedule(data)?;
    move_all(data, needed).map_err(|why| cannot_move(data, &why))?;
    record::write(&record::new(true)?, data)?;
    let finished = fs::rename(data.join(DRAFT), data.join(OLD)).and_then(|()| sync(data));
    finished.map_err(|why| cannot_move(data, &why))?;
    Ok(Some(data.join(OLD)))
}

fn move_all(data: &Path, needed: &[&PathBuf]) -> io::Result<()> {
    if data.join(OLD).exists() {
        fs::remove_dir_all(data.join(OLD))?;
    }
    let needed: Vec<PathBuf> = needed.iter().flat_map(|path| path.canonicalize()).collect();
    for entry in fs::read_dir(data)?.collect::<io::Result<Vec<_>>>()? {
        let (name, path) = (entry.file_name(), entry.path());
        let is_needed = path
            .canonicalize()
            .is_ok_and(|real| needed.iter().any(|file| file.starts_with(&real)));
        if !is_needed && !STAYS.iter().any(|stays| name == *stays) {
            fs::rename(path, data.join(DRAFT).join(name))?;
        }
    }
    sync(&data.join(DRAFT))
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

fn cannot_move(data: &Path, why: &io::Error) -> NodeError {
    NodeError::Data(format!(
        "this node was removed from its cluster and cannot archive the data in {}: {why}. Empty \
         the directory and restart the node",
        data.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_old_life_is_kept_and_an_interrupted_move_is_finished() {
        let place = tempfile::tempdir().unwrap();
        let (data, config) = (place.path(), place.path().join("node.toml"));
        let write = |name: &str| {
            fs::create_dir_all(data.join(name).parent().unwrap()).unwrap();
            fs::write(data.join(name), "true").unwrap();
        };
        let run = || set_aside_if_removed(data, &[&config]).unwrap();
        ["ranges/1", "tls/ca.pem", "node.toml"]
            .into_iter()
            .for_each(write);
        assert_eq!(run(), None);
        write("removed.json");
        assert!(run().unwrap().join("ranges/1").exists() && !data.join("ranges").exists());
        assert_eq!(run(), None);
        ["before-removal.new/removed.json", "log/1"]
            .into_iter()
            .for_each(write);
        let old = run().unwrap();
        assert!(
            old.join("log/1").exists() && !old.join("ranges").exists() && !old.join(OLD).exists()
        );
        assert!(config.exists() && data.join("tls/ca.pem").exists());
        assert!(record::read(data).unwrap().unwrap().was_member);
    }
}
