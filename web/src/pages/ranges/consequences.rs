//! What a range operation means for clients, shown before it runs on a real cluster.

use raftwerk_wire::ranges::{MAIN, RangeChange};

/// The question to confirm, and the operation's effects.
pub fn consequences(change: &RangeChange) -> (String, Vec<String>) {
    match change {
        RangeChange::Add { name, .. } => (format!("Add range {name}?"), split(MAIN, name)),
        RangeChange::Split { name, new, .. } => (format!("Split range {name}?"), split(name, new)),
        RangeChange::Merge { name, into } => {
            (format!("Merge {name} into {into}?"), merge(name, into))
        }
        RangeChange::Remove { name } => (format!("Remove range {name}?"), merge(name, MAIN)),
        RangeChange::Move { name, from, to } => (
            format!("Move a replica of {name}?"),
            vec![format!(
                "The range is copied to S{to}, then removed from S{from}."
            )],
        ),
        RangeChange::Drain { node } => (
            format!("Drain S{node}?"),
            vec![format!(
                "All range replicas move off S{node}. It gets no new ones until you undrain it."
            )],
        ),
        RangeChange::Undrain { node } => (
            format!("Undrain S{node}?"),
            vec![format!("Replicas may move to S{node} again.")],
        ),
        RangeChange::Abort {} => (
            "Abort the key migration?".to_string(),
            vec![
                "The keys stay in their original range, unless ownership has already changed."
                    .to_string(),
            ],
        ),
    }
}

/// The effects of moving keys between two ranges, which splits and merges share.
fn migration(source: &str, target: &str) -> Vec<String> {
    vec![
        format!(
            "If any keys move, the entire history of {source} and {target} is compacted. Past revisions are lost for good."
        ),
        format!(
            "Requests wait while their keys are copied from {source} to {target}, and may time out. Watches on those keys are canceled."
        ),
    ]
}

fn split(source: &str, target: &str) -> Vec<String> {
    let mut effects = migration(source, target);
    effects.extend([
        "Transactions cannot cross the new range boundary.".to_string(),
        format!("Clients must name {target} to use its keys with a session or lease. etcd clients need its port (--etcd-range) or header."),
        "While ranges exist, etcdctl snapshot save fails unless it names one. Use raftwerk backup.".to_string(),
    ]);
    effects
}

fn merge(source: &str, target: &str) -> Vec<String> {
    let mut effects = migration(source, target);
    effects.push(format!("Sessions in {source} end. Its clients must switch to {target} and renew their leases there."));
    effects
}
