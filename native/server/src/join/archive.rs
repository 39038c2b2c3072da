//! Archives a removed node's data, so that a new node can start in its directory.
//!
//! Only the latest archive is kept. While the directory [`STAGING_DIR`] exists, archiving is
//! incomplete, and the next start resumes it.

use super::record;
use raftwerk_channels::error::NodeError;
use raftwerk_disk::data_dir::DataDir;
use raftwerk_disk::identity::{Identity, LOCATIONS_FILE, check_layout, generate_id, read_json};
use raftwerk_disk::volume::move_entry;
use raftwerk_node::admission::joining::JoinState;
use raftwerk_node::admission::{FormerMember, Locations};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The archived data.
pub(super) const ARCHIVE_DIR: &str = "before-removal";

const STAGING_DIR: &str = "before-removal.new";

/// Entries that are not tied to a node ID, and so are not archived.
const PRESERVED: [&str; 5] = [STAGING_DIR, "lock", "tls", ".node-cert.pem", "lost+found"];

/// Makes the next start archive the data.
pub fn schedule(data: &Path) -> Result<(), NodeError> {
    let created = fs::create_dir_all(data.join(STAGING_DIR)).and_then(|()| sync(data));
    created.map_err(|err| archive_error(data, &err))
}

/// Whether archiving was scheduled or interrupted.
fn is_archive_pending(data: &Path) -> bool {
    data.join(STAGING_DIR).exists()
}

/// Whether even a node without `--join` and `--bootstrap` archives its data: files have already
/// moved, or it has lost its ID to a copy. Otherwise such a node stays removed, although releases up
/// to 0.8.0 scheduled an archive for one with `--initial-cluster-state existing`.
#[must_use]
pub fn must_finish_archive(data: &Path) -> bool {
    let Ok(mut staged) = fs::read_dir(data.join(STAGING_DIR)) else {
        return false;
    };
    let locations = read_json::<Locations>(&data.join(LOCATIONS_FILE));
    staged.next().is_some() || matches!(locations, Ok(Some(locations)) if locations.is_copy)
}

/// If the node was removed from its cluster, moves its data into an archive directory so that it
/// can join as a new node, and returns the archive's path. The files in `files_to_keep` stay,
/// because flags refer to them.
///
/// The files first go to a staging directory, which is renamed last. So if that directory exists,
/// archiving was scheduled or interrupted, and this call finishes it.
///
/// # Errors
/// The directory is in use, or cannot be changed.
pub fn archive_if_removed(
    data: &Path,
    files_to_keep: &[&PathBuf],
) -> Result<Option<PathBuf>, NodeError> {
    if !is_archive_pending(data) && !matches!(read_json(&data.join("removed.json")), Ok(Some(true)))
    {
        return Ok(None);
    }
    let _locked = DataDir::lock(data)?;
    // Do not touch a directory that a newer Raftwerk version has written.
    check_layout(data).map_err(NodeError::Newer)?;
    // This creates the staging directory, so that the next start resumes an interrupted move.
    schedule(data)?;
    move_all(data, files_to_keep).map_err(|err| archive_error(data, &err))?;
    let staged = data.join(STAGING_DIR);
    let archived = record::read(&staged).ok().flatten().unwrap_or_default();
    let peers = super::address::stored_urls(&staged);
    let mut state = archived.after_removal(generate_id()?, cluster_in(&staged), peers);
    state.own_addresses = own_addresses_in(&staged).unwrap_or_default();
    remember_id_in(&staged, &mut state);
    record::write(&state, data)?;
    let finished =
        fs::rename(data.join(STAGING_DIR), data.join(ARCHIVE_DIR)).and_then(|()| sync(data));
    finished.map_err(|err| archive_error(data, &err))?;
    Ok(Some(data.join(ARCHIVE_DIR)))
}

/// The cluster of the node whose files are in `dir`.
pub(super) fn cluster_in(dir: &Path) -> Option<String> {
    let identity: Identity = read_json(&dir.join("identity.json")).ok()??;
    Some(identity.cluster)
}

/// Adds the ID of the archived node in `dir` to the earlier IDs, unless it shared that ID with a
/// copy, whose backups have the same names.
pub(super) fn remember_id_in(dir: &Path, state: &mut JoinState) {
    let identity = read_json::<Identity>(&dir.join("identity.json"));
    let locations = read_json::<Locations>(&dir.join(LOCATIONS_FILE));
    if let (Ok(Some(identity)), Ok(locations)) = (identity, locations)
        && state.cluster == Some(identity.cluster)
        && !locations.is_some_and(|locations| locations.is_copy)
    {
        state.remember_id(identity.node);
    }
}

fn own_addresses_in(dir: &Path) -> Option<Vec<FormerMember>> {
    let identity: Identity = read_json(&dir.join("identity.json")).ok()??;
    let locations: Locations = read_json(&dir.join(LOCATIONS_FILE)).ok()??;
    Some(locations.into_own_addresses(identity.node))
}

/// Deletes any previous archive, and moves the data into the staging directory.
fn move_all(data: &Path, files_to_keep: &[&PathBuf]) -> io::Result<()> {
    if data.join(ARCHIVE_DIR).exists() {
        fs::remove_dir_all(data.join(ARCHIVE_DIR))?;
    }
    let files_to_keep: Vec<PathBuf> = files_to_keep
        .iter()
        .flat_map(|path| path.canonicalize())
        .collect();
    for entry in fs::read_dir(data)?.collect::<io::Result<Vec<_>>>()? {
        let name = entry.file_name();
        let path = entry.path();
        // A directory stays if it contains a file to keep.
        let must_stay = path
            .canonicalize()
            .is_ok_and(|real| files_to_keep.iter().any(|file| file.starts_with(&real)));
        if !must_stay && !PRESERVED.iter().any(|preserved| name == *preserved) {
            move_entry(&path, &data.join(STAGING_DIR).join(name))?;
        }
    }
    sync(&data.join(STAGING_DIR))
}

fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

fn archive_error(data: &Path, err: &io::Error) -> NodeError {
    NodeError::Data(format!(
        "this node was removed from its cluster and cannot archive the data in {}: {err}. Move \
         the directory aside and restart the node, with --join and without --bootstrap",
        data.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scheduled_archive_binds_only_a_copy_until_files_have_moved() {
        let temp_dir = tempfile::tempdir().unwrap();
        let data = temp_dir.path();
        let locations = data.join(LOCATIONS_FILE);
        fs::write(&locations, r#"{"is_copy":true}"#).unwrap();
        assert!(!must_finish_archive(data));
        schedule(data).unwrap();
        assert!(must_finish_archive(data));
        fs::write(&locations, "{}").unwrap();
        assert!(!must_finish_archive(data));
        move_entry(&locations, &data.join(STAGING_DIR).join(LOCATIONS_FILE)).unwrap();
        assert!(must_finish_archive(data));
    }

    #[test]
    fn directory_remembers_only_its_own_ids_in_its_cluster() {
        use raftwerk_core::ClusterId;
        let temp_dir = tempfile::tempdir().unwrap();
        let data = temp_dir.path();
        let earlier_ids = |cluster| {
            let state = record::read(data).unwrap().unwrap();
            let ids = state.earlier_ids_in(ClusterId(cluster));
            Vec::from_iter(ids.into_iter().map(|id| id.0))
        };
        let remove = |cluster, node: u64| {
            let identity = serde_json::json!({
                "format": 1,
                "cluster": ClusterId(cluster).to_string(),
                "node": node,
                "disk": "1",
                "founders": [1],
            });
            fs::write(data.join("identity.json"), identity.to_string()).unwrap();
            schedule(data).unwrap();
            archive_if_removed(data, &[]).unwrap().unwrap();
        };
        remove(0xa, 4);
        // Releases up to 0.9.0 recorded no IDs, but their archive has the latest.
        let mut state = record::read(data).unwrap().unwrap();
        state.earlier_ids.clear();
        record::write(&state, data).unwrap();
        assert_eq!(earlier_ids(0xa), [4]);
        record::write(&record::read(data).unwrap().unwrap(), data).unwrap();
        remove(0xa, 7);
        // A copy has run as node 9.
        fs::write(data.join(LOCATIONS_FILE), r#"{"is_copy":true}"#).unwrap();
        remove(0xa, 9);
        assert_eq!(earlier_ids(0xa), [7, 4]);
        // `raftwerk recover` has created cluster B from this directory.
        assert!(earlier_ids(0xb).is_empty());
        remove(0xb, 10);
        assert_eq!(earlier_ids(0xb), [10]);
    }

    #[test]
    fn keeps_one_archive_and_resumes_an_interrupted_move() {
        let temp_dir = tempfile::tempdir().unwrap();
        let data = temp_dir.path();
        let config = data.join("node.toml");
        let write = |name: &str| {
            fs::create_dir_all(data.join(name).parent().unwrap()).unwrap();
            fs::write(data.join(name), "true").unwrap();
        };
        let archive = || archive_if_removed(data, &[&config]).unwrap();
        ["ranges/1", "tls/ca.pem", "node.toml"]
            .into_iter()
            .for_each(write);
        // Nothing is archived until `removed.json` records the removal, and then only once.
        assert_eq!(archive(), None);
        write("removed.json");
        fs::write(data.join("addresses.json"), r#"{"2":"http://b:1"}"#).unwrap();
        assert!(archive().unwrap().join("ranges/1").exists() && !data.join("ranges").exists());
        assert_eq!(archive(), None);
        let state = record::read(data).unwrap().unwrap();
        assert_eq!(state.former_peers, ["http://b:1"]);
        // The node was removed again, and archiving was interrupted: `removed.json` is already in
        // the staging directory, but the log is not. Finishing replaces the first archive.
        ["before-removal.new/removed.json", "log/1"]
            .into_iter()
            .for_each(write);
        let second_archive = archive().unwrap();
        assert!(
            second_archive.join("log/1").exists()
                && !second_archive.join("ranges").exists()
                && !second_archive.join(ARCHIVE_DIR).exists()
        );
        assert!(config.exists() && data.join("tls/ca.pem").exists());
        assert!(record::read(data).unwrap().unwrap().was_member);
    }
}
