//! How the range map stores and shows the reasons for its decisions.

use crate::ids::NodeId;
use crate::ranges::{Action, RangeMap};
use crate::reason::Reason;
use crate::{reason, text};

/// Adds a reason to the map's history, with an action that changes nothing else in the map.
fn record(map: &mut RangeMap, reason: Reason) {
    map.apply(
        &Action::TransferLeadership(NodeId(1))
            .with_reason(reason)
            .unwrap(),
    );
}

/// A placement decision is stored in English and translated for display. A range named "node 2"
/// must not be mistaken for a node.
#[test]
fn the_stored_sentence_is_english_and_values_are_not_rewritten() {
    text::set_language("de");
    let mut map = RangeMap::default();
    let summary = reason!("placement.leader", node = 14, name = "node 2");
    record(
        &mut map,
        summary.due_to(reason!("placement.draining", node = 1)),
    );
    let map: RangeMap = serde_json::from_value(serde_json::json!(map)).unwrap();
    assert_eq!(
        map.decisions,
        ["Node 14 becomes the leader of node 2: node 1 is being drained."]
    );
    assert!(
        map.localized_decisions()
            .eq(["S14 wird Leader von node 2: S1 wird geleert."])
    );
}

/// An older version stores only the English sentence, and a newer one may use an unknown
/// message key. Both are shown as stored. The map keeps the last 24 decisions.
#[test]
fn decisions_of_other_versions_fall_back_to_the_stored_sentence() {
    let old = r#"{"generation":1,"ranges":[],"labels":[],"decisions":["Old."]}"#;
    let mut map: RangeMap = serde_json::from_str(old).unwrap();
    record(&mut map, reason!("placement.draining", node = 1));
    map.decisions.push("New.".into());
    map.reasons.push(Reason::new("placement.unknown", &[]));
    assert!(
        map.localized_decisions()
            .eq(["New.", "S1 is being drained.", "Old."])
    );
    for node in 0..100 {
        record(&mut map, reason!("placement.draining", node));
    }
    assert_eq!((map.reasons.len(), map.decisions.len()), (24, 24));
}
