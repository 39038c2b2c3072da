//! Finds a job's processes when it shares this process's group, which may also contain the calling
//! script and the rest of a pipeline.

use rustix::process::{Pid, getpgrp, getpid};
use std::fs;

struct Process {
    id: Pid,
    parent: Pid,
    group: Pid,
}

/// The descendants of this process that are in its process group, parents first. Requires `/proc`.
pub fn in_own_group() -> Vec<Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let all = entries.filter_map(|entry| process(entry.file_name().to_str()?));
    let mut members = Vec::from_iter(all.filter(|process| process.group == getpgrp()));
    let (mut found, mut visited) = (vec![getpid()], 0);
    while let Some(&parent) = found.get(visited) {
        found.extend(
            members
                .extract_if(.., |process| process.parent == parent)
                .map(|child| child.id),
        );
        visited += 1;
    }
    found.split_off(1)
}

fn process(name: &str) -> Option<Process> {
    // An exiting process reports a negative group.
    let pid = |text: &str| Pid::from_raw(text.parse().ok().filter(|id| *id > 0)?);
    let id = pid(name)?;
    // The format is `ID (NAME) STATE PARENT GROUP ...`, and NAME may contain any byte.
    let stat = fs::read(format!("/proc/{name}/stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(1);
    Some(Process {
        id,
        parent: pid(fields.next()?)?,
        group: pid(fields.next()?)?,
    })
}
