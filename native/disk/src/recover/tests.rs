//! A recovered directory contains everything that the old one did.

use super::*;
use raftwerk_core::{Entry, EntryBody, HardState, LogId, Term, Write, WriteSeq};
use raftwerk_kv::{Command, Request};

const OLD: ClusterId = ClusterId(0xfeed);

/// The directory of node 2 of three, with this many keys in its log.
fn survivor(path: &Path, keys: u64) {
    let members = Members::of_voters([1, 2, 3].map(NodeId));
    let command = |index: u64| Entry {
        id: LogId::new(3, index),
        body: EntryBody::Command(
            Request::from(Command::put(index.to_string(), "v"))
                .encode()
                .into(),
        ),
    };
    let named = Entry {
        id: LogId::new(0, 1),
        body: EntryBody::Membership(members.into()),
    };
    let entries = std::iter::once(named).chain((2..2 + keys).map(command));
    let files = DirFiles::new(&path.join("log")).unwrap();
    let opening = Opening {
        format: record::FORMAT,
        cluster: OLD,
        node: NodeId(2),
    };
    let (mut log, _) = Wal::open(files, opening, Sizes::default()).unwrap();
    let write = Write {
        seq: WriteSeq(0),
        install: None,
        hard_state: Some(HardState {
            term: Term(3),
            vote: None,
        }),
        cut_from: None,
        append: entries.collect::<Vec<_>>().into(),
        trim_to: None,
        must_sync: true,
    };
    log.append(&[(MAIN, write)]).unwrap();
    let dir = DataDir::lock(path).unwrap();
    dir.write_identity(&Identity {
        format: FORMAT,
        cluster: format!("{:032x}", OLD.0),
        node: 2,
        disk: format!("{:016x}", 5),
        founders: vec![1, 2, 3],
    })
    .unwrap();
}

/// Every file with its content, except the lock.
fn content(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let (mut all, mut open) = (BTreeMap::new(), vec![path.to_path_buf()]);
    while let Some(folder) = open.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let entry = entry.unwrap().path();
            if entry.is_dir() {
                open.push(entry);
                continue;
            }
            let name = entry.strip_prefix(path).unwrap().into();
            all.insert(name, std::fs::read(&entry).unwrap());
        }
    }
    all.remove(Path::new("lock"));
    all
}

#[test]
fn the_last_copy_becomes_a_cluster_of_one_with_all_its_data() {
    let place = tempfile::tempdir().unwrap();
    let path = place.path();
    survivor(path, 9);
    let before = content(path);
    let found = Survivor::read(path).unwrap();
    assert_eq!(content(path), before, "looking changes nothing");
    assert_eq!(
        (found.main.store.keys(), found.main.last, found.lost().len()),
        (9, LogId::new(3, 10), 0)
    );
    assert_eq!(found.members.all(), [1, 2, 3].map(NodeId));
    let mut store = found.main.store.clone();
    let revision = found.create_cluster(ClusterId(7)).unwrap();
    assert!(revision > 1_000_000_000);
    store.skip_to(revision);

    let again = Survivor::read(path).unwrap();
    assert_eq!(
        (again.main.store == store, again.main.last),
        (true, LogId::new(3, 10))
    );
    assert_eq!(again.members.all(), [NodeId(2)]);
    assert_eq!(
        (&*again.identity.cluster, &again.identity.founders[..]),
        (&*format!("{:032x}", 7), &[2][..])
    );
    drop(again);
    assert_eq!(
        content(&path.join("before-recovery")),
        before,
        "the old files are kept"
    );
}

/// Wherever the machine stops, all files are the old ones, or the next call makes all of them new.
#[test]
fn a_recovery_can_be_interrupted_anywhere() {
    for stop in 0.. {
        let place = tempfile::tempdir().unwrap();
        let path = place.path();
        survivor(path, 3);
        let before = content(path);
        let new = switch::begin(path).unwrap();
        for file in ["log/a", "snapshots/b", "identity.json"] {
            std::fs::create_dir_all(new.join(file).parent().unwrap()).unwrap();
            std::fs::write(new.join(file), "new").unwrap();
        }
        assert!(
            !switch::finish(path).unwrap(),
            "not complete: nothing is taken from it"
        );
        assert!(path.join("log").join(crate::wal::segment_name(1)).exists());
        switch::commit(path).unwrap();
        let mut steps = 0;
        while steps < stop
            && let Some((from, to)) = switch::next(path).unwrap()
        {
            std::fs::rename(from, to).unwrap();
            steps += 1;
        }
        assert!(switch::finish(path).unwrap());
        let mut after = content(path);
        let mut kept = content(&path.join("before-recovery"));
        after.retain(|name, _| !name.starts_with("before-recovery"));
        let names: Vec<&Path> = after.keys().map(PathBuf::as_path).collect();
        assert_eq!(
            names,
            ["identity.json", "log/a", "snapshots/b"].map(Path::new),
            "after {stop} steps"
        );
        kept.retain(|name, _| before.contains_key(name));
        assert_eq!(kept, before);
        assert!(!switch::finish(path).unwrap());
        if steps < stop {
            return;
        }
    }
}

#[test]
fn what_is_damaged_is_said() {
    let place = tempfile::tempdir().unwrap();
    let path = place.path();
    survivor(path, 50);
    // The batch in the second block contains all entries, and the mark file says that it is on disk.
    let log = path.join("log").join(crate::wal::segment_name(1));
    let mut bytes = std::fs::read(&log).unwrap();
    let last = bytes
        .iter()
        .take(2 << 12)
        .rposition(|byte| *byte != 0)
        .unwrap();
    bytes[last] ^= 1;
    std::fs::write(&log, bytes).unwrap();
    let why = Survivor::read(path).err().unwrap();
    assert!(
        why.contains("no readable data") && why.contains("damaged"),
        "{why}"
    );
    let why = Survivor::read(&path.join("nothing")).err().unwrap();
    assert!(why.contains("identity.json"), "{why}");
}
