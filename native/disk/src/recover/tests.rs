//! A recovered directory contains everything that the old one did.

use super::*;
use crate::evidence::advice;
use raftwerk_core::{Entry, EntryBody, HardState, LogId, Membership, Term, Write, WriteSeq};
use raftwerk_kv::{Command, Request};
use raftwerk_wire::ids::{NodeId, ReplicaId};

const OLD: ClusterId = ClusterId(0xfeed);

/// Creates the data directory of node 2 in a three-node cluster, with this many puts in its log.
pub(crate) fn survivor(path: &Path, keys: u64) {
    let members = Members::of_voters([1, 2, 3].map(ReplicaId));
    let command = |index: u64| Entry {
        id: LogId::new(3, index),
        body: EntryBody::Command(
            Request::from(Command::put(index.to_string(), "v"))
                .encode()
                .into(),
        ),
    };
    let membership = Entry {
        id: LogId::new(0, 1),
        body: EntryBody::Membership(members.into()),
    };
    let entries = std::iter::once(membership).chain((2..2 + keys).map(command));
    let mut log = open_wal(path);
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
        node: NodeId(2),
        disk: format!("{:016x}", 5),
        initial_members: vec![NodeId(1), NodeId(2), NodeId(3)],
    })
    .unwrap();
}

pub(crate) fn open_wal(path: &Path) -> Wal<DirFiles> {
    let files = DirFiles::new(&path.join("log")).unwrap();
    let owner = FileIdentity {
        format: record::FORMAT,
        cluster: OLD,
        node: NodeId(2),
    };
    Wal::open(files, owner, Sizes::default()).unwrap().0
}

/// Writes a snapshot of a [`survivor`] with this many keys, in which node 2 is the only voter.
pub(crate) fn write_snapshot(path: &Path, keys: u64) -> LogId {
    let source = tempfile::tempdir().unwrap();
    survivor(source.path(), keys);
    let mut main = Survivor::read(source.path()).unwrap().main;
    main.bootstrap(path, OLD, MAIN, ReplicaId(2), |revision| revision + 1)
        .unwrap();
    main.last
}

/// Creates a [`survivor`] whose settings say that this replica of `main` has diverged.
pub(crate) fn survivor_with_divergence(path: &Path, replica: ReplicaId) {
    survivor(path, 3);
    let mut main = Survivor::read(path).unwrap().main;
    let mut settings = Settings::of(&main.store);
    let divergence = settings.diverged.entry(MAIN).or_default();
    divergence.replicas.insert(replica);
    main.set_settings(&settings).unwrap();
    let install = main.bootstrap(path, OLD, MAIN, ReplicaId(2), |revision| revision + 1);
    open_wal(path).append(&[(MAIN, install.unwrap())]).unwrap();
}

/// Every file with its content, except the lock.
fn content(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    let mut pending = vec![path.to_path_buf()];
    while let Some(dir) = pending.pop() {
        for entry in std::fs::read_dir(dir).unwrap() {
            let entry = entry.unwrap().path();
            if entry.is_dir() {
                pending.push(entry);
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
fn survivor_becomes_single_node_cluster_with_all_data() {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path();
    let keys = 9;
    survivor(path, keys);
    let before = content(path);
    let found = Survivor::read(path).unwrap();
    assert_eq!(
        content(path),
        before,
        "reading must not change the directory"
    );
    assert_eq!(found.main.store.keys(), 9);
    // The log has a membership entry, and one entry per key.
    assert_eq!(found.main.last, LogId::new(3, 10));
    assert!(found.losses().is_empty());
    assert_eq!(found.members.all(), [1, 2, 3].map(ReplicaId));
    let mut store = found.main.store.clone();
    let revision = found.create_cluster(ClusterId(7)).unwrap();
    // The revision jumps far ahead, beyond any that clients of the old cluster have seen.
    assert!(revision > 1_000_000_000);
    store.skip_to(revision);

    let recovered = Survivor::read(path).unwrap();
    assert_eq!(
        (recovered.main.store == store, recovered.main.last),
        (true, LogId::new(3, 10))
    );
    assert_eq!(recovered.members.all(), [ReplicaId(2)]);
    assert_eq!(
        (
            &*recovered.identity.cluster,
            &recovered.identity.initial_members[..]
        ),
        (&*format!("{:032x}", 7), &[NodeId(2)][..])
    );
    drop(recovered);
    assert_eq!(
        content(&path.join("before-recovery")),
        before,
        "the old files are kept"
    );
}

/// Interrupts the replacement of the old files by the new ones after each number of renames.
/// `switch::finish` must then complete it and keep the old files.
#[test]
fn switch_can_be_interrupted_anywhere() {
    for max_renames in 0.. {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path();
        survivor(path, 3);
        let before = content(path);
        let new = switch::begin(path).unwrap();
        for file in ["log/a", "snapshots/b", "identity.json"] {
            std::fs::create_dir_all(new.join(file).parent().unwrap()).unwrap();
            std::fs::write(new.join(file), "new").unwrap();
        }
        assert!(
            !switch::finish(path).unwrap(),
            "uncommitted files must be ignored"
        );
        assert!(path.join("log").join(crate::wal::segment_name(1)).exists());
        switch::commit(path).unwrap();
        let mut steps = 0;
        while steps < max_renames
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
            "after {max_renames} steps"
        );
        kept.retain(|name, _| before.contains_key(name));
        assert_eq!(kept, before);
        assert!(!switch::finish(path).unwrap());
        if steps < max_renames {
            // The switch ran out of renames, so every interruption point has been tried.
            return;
        }
    }
}

#[test]
fn corruption_is_reported() {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path();
    survivor(path, 50);
    // One record holds all entries. It ends in the segment's second block, and is padded with
    // zeros, so the last non-zero byte of that block belongs to it. Corrupt that byte. The record
    // was acknowledged, so this does not count as a torn write.
    let log = path.join("log").join(crate::wal::segment_name(1));
    let mut bytes = std::fs::read(&log).unwrap();
    let two_blocks = 2 * 4096;
    let last = bytes
        .iter()
        .take(two_blocks)
        .rposition(|byte| *byte != 0)
        .unwrap();
    bytes[last] ^= 1;
    std::fs::write(&log, bytes).unwrap();
    let message = Survivor::read(path).err().unwrap().to_string();
    assert!(
        message.contains("no readable data") && message.contains("damaged"),
        "{message}"
    );
    let message = Survivor::read(&path.join("nothing"))
        .err()
        .unwrap()
        .to_string();
    assert!(message.contains("identity.json"), "{message}");
}

#[test]
fn newer_snapshot_reveals_older_log_and_applied_file() {
    // In the second case only `applied` lags, as it does after a power failure.
    for (logged_keys, is_lost) in [(4, true), (14, false)] {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path();
        survivor(path, logged_keys);
        write_snapshot(path, 11);
        let applied = BTreeMap::from([(MAIN, LogId::new(3, 5))]);
        crate::identity::applied::add(&DirFiles::new(path).unwrap(), &applied).unwrap();
        let losses = Survivor::read(path).unwrap().losses();
        assert_eq!(losses.len(), usize::from(is_lost), "{losses:?}");
    }
}

#[test]
fn discarded_log_is_recovered_once_its_snapshot_is_back() {
    for covered_keys in [4, 9] {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path();
        survivor(path, 9);
        open_wal(path)
            .repair(MAIN, crate::wal::Repair::DiscardAll)
            .unwrap();
        write_snapshot(path, covered_keys);
        let found = Survivor::read(path).unwrap();
        assert_eq!(found.main.store.keys(), 9);
        assert!(found.losses().is_empty(), "{:?}", found.losses());
    }
}

#[test]
fn only_own_divergence_is_a_loss() {
    for (wrong, reports) in [(1, 0), (2, 1)] {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path();
        survivor_with_divergence(path, ReplicaId(wrong));
        let found = Survivor::read(path).unwrap();
        assert_eq!(found.losses().len(), reports);
        found.create_cluster(ClusterId(7)).unwrap();
        assert!(Survivor::read(path).unwrap().losses().is_empty());
    }
}

#[test]
fn advice_depends_on_the_other_members() {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path();
    assert!(advice(path).contains("without --bootstrap"));
    survivor(path, 1);
    assert!(advice(path).contains("without --bootstrap"));
    for (learners, expected) in [
        (vec![], "no other voter has a copy"),
        (vec![ReplicaId(7)], "learner such as node 7"),
    ] {
        let members = Members {
            learners,
            ..Members::of_voters([ReplicaId(2)])
        };
        let id = LogId::new(3, 2);
        write_json(path, "members.json", &Membership { id, members }).unwrap();
        assert!(advice(path).contains(expected), "{}", advice(path));
    }
}

/// A survivor with one range, after this many puts and key migrations.
fn sharded_survivor(keys: u64, migration_count: u64) -> Survivor {
    let temp = tempfile::tempdir().unwrap();
    survivor(temp.path(), keys);
    let mut found = Survivor::read(temp.path()).unwrap();
    found.ranges = vec![KeyRange {
        group: GroupId(1),
        from: "a".into(),
        ..KeyRange::default()
    }];
    let mut settings = Settings::of(&found.main.store);
    settings.ranges.ranges.clone_from(&found.ranges);
    settings.ranges.generation = 1;
    settings.ranges.migration_count = migration_count;
    found.main.set_settings(&settings).unwrap();
    found
}

#[test]
fn passing_over_a_newer_diverged_range_replica_is_a_loss() {
    for order in [[1, 2], [2, 1]] {
        let mut found = sharded_survivor(1, 0);
        found.diverged.insert((GroupId(1), ReplicaId(2)));
        for id in order {
            // Replica 2 has one more entry.
            let mut state = sharded_survivor(id, 0).main;
            state.replica = ReplicaId(id);
            found.adopt_newer_replicas([(GroupId(1), state)].into());
        }
        assert_eq!(found.replicas[&GroupId(1)].replica, ReplicaId(1));
        let losses = found.losses().join("; ");
        assert!(losses.contains("latest entries are not used"), "{losses}");
    }
}

#[test]
fn ranges_from_after_a_migration_are_not_combined_with_an_older_map() {
    for migrations in [0, 1] {
        let mut other = sharded_survivor(2, migrations);
        other.diverged.insert((MAIN, ReplicaId(2)));
        let result = sharded_survivor(1, 0).adopt_ranges_from(other);
        assert_eq!(result.is_ok(), migrations == 0, "{result:?}");
    }
}
