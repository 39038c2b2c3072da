//! Range recovery in every phase of a migration, and from stores that predate one.

use super::*;
use crate::ids::NodeId;

const SPLIT: &str = r#"{"do":"split","name":"r0","at":"m","new":"top"}"#;
const MERGE: &str = r#"{"do":"merge","name":"top","into":"r0"}"#;

/// A cluster that starts with the range `r0` over `b..x`, and then makes these changes. The key
/// migration of the last change is still copying. No range has a leader.
fn view_after(changes: &[&str]) -> RangesView {
    let mut view = cluster(5);
    view.leader = Some(NodeId(1));
    add_range(&mut view, "b", "x");
    for change in changes {
        if view.map.migration.is_some() {
            switch(&mut view);
            record(&mut view, MigrationEvent::End);
        }
        apply_request(&mut view, &serde_json::from_str(change).unwrap());
    }
    view
}

/// Records a step of the key migration in the range map.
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

/// The advice for the operator after two of a range's three nodes have died.
fn advice_without_majority(view: &RangesView, name: &str) -> Option<String> {
    let range = range(view, name);
    let mut view = view.clone();
    for replica in &range.replicas[..2] {
        member(&mut view, replica.node.0).health = Health::Dead;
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
    // The new range `top` owns no keys yet, so it needs no recovery.
    assert!(
        advice_without_majority(&split, "top")
            .unwrap()
            .ends_with("range abort`")
    );

    let mut merge = view_after(&[SPLIT, MERGE]);
    // In a merge, either range can be recovered. The first pass ends by aborting the migration, so
    // the second pass checks the same in the `Aborting` phase.
    for _phase in ["copying", "aborting"] {
        for name in ["r0", "top"] {
            assert_eq!(
                phase_after_recovery(&merge, name),
                Ok(MigrationPhase::Aborting)
            );
            let remedy = format!("`raftwerk range recover {name}`");
            assert!(
                advice_without_majority(&merge, name)
                    .unwrap()
                    .ends_with(&remedy)
            );
        }
        record(&mut merge, MigrationEvent::Abort(String::new().into()));
    }
    record(&mut merge, MigrationEvent::End);
    // `received` is the ID of the last completed migration into a range. The merge was aborted, so
    // its target `r0` still has none.
    assert_eq!(range(&merge, "r0").received, 0);
}

/// The range `r0` is split, and the map has just switched the upper keys to the new range `top`.
/// Then both ranges lose their majority. Recovering a range erases its replicas, and `r0` may hold
/// the only copy of those keys, so it cannot be recovered until `top` has data.
#[test]
fn after_the_switch_the_source_is_kept_until_the_target_works() {
    let mut view = view_after(&[SPLIT]);
    switch(&mut view);
    assert!(
        advice_without_majority(&view, "r0")
            .unwrap()
            .ends_with("once top is available")
    );
    view.map = view.recover(&range(&view, "top")).unwrap();
    // `r0` can be recovered once the new leader of `top` reports a store that has keys. An empty
    // store is at revision 1.
    for (revision, may_recover_r0) in [(1, false), (99, true)] {
        view.reports = vec![LeaderReport {
            group: range(&view, "top").group,
            revision,
            ..LeaderReport::default()
        }];
        match phase_after_recovery(&view, "r0") {
            Ok(phase) => assert!(may_recover_r0 && phase == MigrationPhase::Switched),
            Err(err) => assert!(!may_recover_r0 && err.to_string().contains("range recover top")),
        }
    }

    // In a merge of `top` into `r0`, the emptied source needs no recovery, and recovering the
    // target does not abort the migration.
    let mut merge = view_after(&[SPLIT, MERGE]);
    switch(&mut merge);
    assert_eq!(advice_without_majority(&merge, "top"), None);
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
    // `r0` starts as `b..x`, shrinks twice, and grows twice. After each change, it ends at `to`,
    // and rejects (fences) the keys from there to "x".
    for (change_count, to) in [(1, "m"), (2, "g"), (3, "m"), (4, "x")] {
        let mut view = view_after(&changes[..change_count]);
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
    // Migration 3 has extended `r0` to `b..m`, and migration 4 is extending it to `b..x`.
    // `complete` returns the bounds within which a backup of `r0` has all keys, given its last
    // migration.
    let complete = |last_finished| view.map.complete_bounds(&range(&view, "r0"), last_finished);
    // The map no longer knows which keys migration 3 brought in, so any of them may be missing.
    assert_eq!(complete(2), None);
    assert_eq!(complete(3), bounds("b", "m"));
    assert_eq!(complete(4), bounds("b", "x"));
}
