//! Kills a real process while it writes a WAL on the real file system.

use super::{OWNER, append, entry, vote_and_append};
use crate::wal::{DirFiles, MAIN, Sizes, Wal};

/// The child process of [`acknowledged_writes_survive_sigkill`]. Appends in a loop, and prints each
/// acknowledged index.
#[test]
#[ignore = "started by acknowledged_writes_survive_sigkill"]
fn writer_to_be_killed() {
    let Ok(path) = std::env::var("RAFTWERK_TEST_DIR") else {
        return;
    };
    let files = DirFiles::new(path.as_ref()).unwrap();
    let sizes = Sizes {
        segment: 64 << 10,
        growth: 16 << 10,
        ..Sizes::default()
    };
    let (mut wal, _) = Wal::open(files, OWNER, sizes).unwrap();
    let mut last = wal.group(MAIN).entries.len() as u64;
    loop {
        let text = "y".repeat(usize::try_from(last % 3_000).unwrap());
        let entries = (1..=last % 5 + 1)
            .map(|n| entry(1, last + n, &text))
            .collect();
        append(&mut wal, &[vote_and_append(1, entries)]).unwrap();
        last += last % 5 + 1;
        println!("acknowledged {last}");
    }
}

#[test]
fn acknowledged_writes_survive_sigkill() {
    use std::io::{BufRead, BufReader};
    let path = std::env::temp_dir().join(format!("raftwerk-wal-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&path);
    for round in 0..6u64 {
        let mut child = std::process::Command::new(std::env::current_exe().unwrap())
            .args([
                "--exact",
                "wal::tests::kill::writer_to_be_killed",
                "--ignored",
                "--nocapture",
            ])
            .env("RAFTWERK_TEST_DIR", &path)
            .stdout(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        // Returns the next index that the child prints, or 0 for other output.
        let mut next_acknowledged = move || {
            let line = lines.next()?.unwrap();
            Some(
                line.rsplit_once("acknowledged ")
                    .map_or(0, |(_, n)| n.parse().unwrap()),
            )
        };
        let mut last = 0u64;
        // Kill the child at a different point in each round.
        for _ in 0..20 + 37 * round {
            last = last.max(next_acknowledged().expect("the child should keep writing"));
        }
        child.kill().unwrap();
        while let Some(index) = next_acknowledged() {
            last = last.max(index);
        }
        child.wait().unwrap();
        let files = DirFiles::new(&path).unwrap();
        let sizes = Sizes {
            segment: 64 << 10,
            growth: 16 << 10,
            ..Sizes::default()
        };
        let (wal, _) = Wal::open(files, OWNER, sizes).unwrap();
        assert!(
            wal.group(MAIN).entries.len() as u64 >= last,
            "round {round}: {last} was acknowledged"
        );
    }
    std::fs::remove_dir_all(&path).unwrap();
}
