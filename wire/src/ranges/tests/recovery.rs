//! Range recovery in every phase of a migration, and from stores that predate one.

use super::*;

const SPLIT: &str = r#"{"do":"split","name":"r0","at":"m","new":"top"}"#;
const MERGE: &str = r#"{"do":"merge","name":"top","into":"r0"}"#;

/// The range `r0` over `b..x` after these changes, of which the last has only started. No range has
/// a leader.
fn view_after(changes: &[&str]) -> RangesView {
    let mut view = cluster(5);
    view.leader = Some(1);
    add(&mut view, "b", "x");
    for change in changes {
        if view.map.migration.is_some() {
            switch(&mut view);
            record(&mut view, MigrationEvent::End);
        }
        apply_request(&mut view, &serde_json::from_str(change).unwrap());
    }
    view
}

fn record(view: &mut RangesView, progress: MigrationEvent) {
    let decision = view.map.migration_decision(progress).unwrap();
    view.map.apply(&decision);
}

/// Records that the migration's keys are copied, which switches the range map to the target.
fn switch(view: &mut RangesView) {
    let keys = 1;
    let revision = 9;
    record(view, MigrationEvent::Switch { keys, revision });
}

fn range(view: &RangesView, name: &str) -> KeyRange {
    let mut groups = view.map.groups();
    groups.find(|range| range.name == name).unwrap().clone()
}

/// The advice for a range after two of its nodes have died.
fn advice(view: &RangesView, name: &str) -> Option<String> {
    let range = range(view, name);
    let mut view = view.clone();
    for replica in &range.replicas[..2] {
        view.nodes[replica.node as usize - 1].health = Health::Dead;
    }
    view.advice(&range)
}

/// The migration's phase after this range is recovered with a new, empty Raft group.
fn phase_after_recovery(
    view: &RangesView,
    name: &str,
) -> Result<MigrationPhase, crate::ranges::RangeChangeError> {
    Ok(view.recover(&range(view, name))?.migration.unwrap().phase)
}

/// If a range is recovered while its migration is still copying, the migration aborts and the
/// source keeps the keys.
#[test]
fn before_the_switch_the_keys_stay_with_the_source() {
    let split = view_after(&[SPLIT]);
    assert_eq!(
        phase_after_recovery(&split, "r0"),
        Ok(MigrationPhase::Aborting)
    );
    assert!(advice(&split, "top").unwrap().ends_with("range abort`"));

    let mut merge = view_after(&[SPLIT, MERGE]);
    // The first pass runs in the `Copying` phase, and the second after the abort.
    for _ in ["copying", "aborting"] {
        for name in ["r0", "top"] {
            assert_eq!(
                phase_after_recovery(&merge, name),
                Ok(MigrationPhase::Aborting)
            );
            let remedy = format!("`raftwerk range recover {name}`");
            assert!(advice(&merge, name).unwrap().ends_with(&remedy));
        }
        record(&mut merge, MigrationEvent::Abort(String::new().into()));
    }
    record(&mut merge, MigrationEvent::End);
    // The merge was aborted, so the target has recorded no completed migration.
    assert_eq!(range(&merge, "r0").received, 0);
}

/// After the map has switched, the source may hold the only copy of the migrated keys. It cannot be
/// recovered, which would erase them, until the target has data.
#[test]
fn after_the_switch_the_source_is_kept_until_the_target_works() {
    let mut view = view_after(&[SPLIT]);
    switch(&mut view);
    assert!(
        advice(&view, "r0")
            .unwrap()
            .ends_with("once top is available")
    );
    view.map = view.recover(&range(&view, "top")).unwrap();
    // At revision 1 the recovered target is still empty, so the source has the only copy of its
    // keys.
    for (revision, is_possible) in [(1, false), (99, true)] {
        view.reports = vec![LeaderReport {
            group: 2,
            revision,
            ..LeaderReport::default()
        }];
        match phase_after_recovery(&view, "r0") {
            Ok(phase) => assert!(is_possible && phase == MigrationPhase::Switched),
            Err(err) => assert!(!is_possible && err.to_string().contains("range recover top")),
        }
    }

    // In a merge of `top` into `r0`, the emptied source needs no recovery, and recovering the
    // target does not abort the migration.
    let mut merge = view_after(&[SPLIT, MERGE]);
    switch(&mut merge);
    assert_eq!(advice(&merge, "top"), None);
    assert_eq!(
        phase_after_recovery(&merge, "r0"),
        Ok(MigrationPhase::Switched)
    );
}

/// Through two splits and two merges, the map knows which keys `r0` has given away, and which ones
/// an older copy of its store lacks.
#[test]
fn map_tracks_fenced_and_missing_keys() {
    let lower_split = r#"{"do":"split","name":"r0","at":"g","new":"mid"}"#;
    let merge_back = r#"{"do":"merge","name":"mid","into":"r0"}"#;
    let bounds = |from: &str, to: &str| Some((from.to_string(), to.to_string()));
    let changes = [SPLIT, lower_split, merge_back, MERGE];
    // After each change, `r0` ends at `to`, and rejects the keys from there to its original end.
    for (count, to) in (1..).zip(["m", "g", "m", "x"]) {
        let mut view = view_after(&changes[..count]);
        switch(&mut view);
        record(&mut view, MigrationEvent::End);
        let recovered = view.recover(&range(&view, "r0")).unwrap();
        assert_eq!(
            recovered.named("r0").unwrap().fenced_keys(),
            range_keys(to, "x")
        );
    }
    let mut view = view_after(&changes);
    switch(&mut view);
    // The bounds within which a store that has finished this many migrations has all keys.
    let complete = |last_finished| view.map.complete_bounds(&range(&view, "r0"), last_finished);
    assert_eq!(
        [2, 3, 4].map(complete),
        [None, bounds("b", "m"), bounds("b", "x")]
    );
}
