//! Round trips of bbolt files, and rejection of a cyclic tree.

use super::*;
use crate::backup::BackupError;
use proptest::prelude::*;
use std::assert_matches;
use std::io::Cursor;

const PAGE: usize = 512;

type Entries = Vec<(Vec<u8>, Vec<u8>)>;

fn file(entries: &Entries) -> Vec<u8> {
    let layout = Layout::new(PAGE, vec![("full", entries.clone()), ("empty", Vec::new())]);
    let mut bytes = Vec::new();
    layout.write(&mut bytes).unwrap();
    assert_eq!(bytes.len() as u64, layout.length());
    bytes
}

fn read(bytes: &[u8], bucket: &str) -> Result<Option<Entries>, BackupError> {
    let mut found = Vec::new();
    let exists = Database::open(Cursor::new(bytes))?.scan_bucket(bucket, &mut |entry| {
        assert!(bytes[entry.offset as usize..].starts_with(entry.value));
        found.push((entry.key.to_vec(), entry.value.to_vec()));
        Ok(())
    })?;
    Ok(exists.then_some(found))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn any_tree_round_trips(sizes in prop::collection::vec((0..300_usize, 0..1500_usize), 0..200)) {
        let entry = |(index, (key, value)): (u8, _)| (vec![index; key + 1], vec![!index; value]);
        let entries: Entries = (0..).zip(sizes).map(entry).collect();
        let bytes = file(&entries);
        prop_assert!(has_magic(&bytes));
        prop_assert_eq!(read(&bytes, "full").unwrap(), Some(entries));
        prop_assert_eq!(read(&bytes, "empty").unwrap(), Some(Vec::new()));
        prop_assert_eq!(read(&bytes, "other").unwrap(), None);
        prop_assert!(matches!(read(&bytes[..bytes.len() - 1], "full"), Err(BackupError::Truncated)));
    }
}

#[test]
fn cyclic_branch_is_rejected() {
    let mut bytes = file(&(0..9).map(|index| (vec![index], vec![0; 200])).collect());
    // The nine entries need several leaves, and one branch page above them. That page is the second
    // to last in the file, because only the list of buckets follows it.
    let branch = bytes.len() - 2 * PAGE;
    // Make the branch its own first child. A page starts with its eight-byte ID and its kind. The
    // first element follows the page header, and has its child's page ID at offset 8.
    assert_eq!(bytes[branch + 8], BRANCH as u8);
    bytes.copy_within(branch..branch + 8, branch + HEADER + 8);
    assert_matches!(read(&bytes, "full"), Err(BackupError::Corrupt(_)));
}
