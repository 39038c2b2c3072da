//! Choosing the sides of a partition.

use crate::model::action::Action;
use crate::model::nodes;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::view::ClusterView;

/// Starts choosing a side. The leader is preselected, so confirming at once has a visible effect.
pub fn begin(view: &ClusterView) -> Action {
    Action::PickPartitionSide(Some(Vec::from_iter(nodes::likely_leader(view))))
}

/// Adds a node to the chosen side, or removes it.
pub fn toggle(picked: &[u64], node: u64) -> Action {
    let mut picked = picked.to_vec();
    match picked.binary_search(&node) {
        Ok(at) => drop(picked.remove(at)),
        Err(at) => picked.insert(at, node),
    }
    Action::PickPartitionSide(Some(picked))
}

/// Separates `side` from the other nodes. Existing groups stay separated, so repeating this gives
/// three or more groups. Returns `None` if nothing would change.
pub fn cut_off(view: &ClusterView, side: &[u64]) -> Option<SimAction> {
    let mut before = Vec::from_iter(view.groups.iter().map(|group| group.nodes.clone()));
    let grouped = before.concat();
    let all = view.nodes.iter().map(|card| card.id);
    before.push(all.filter(|id| !grouped.contains(id)).collect());
    before.retain(|group| !group.is_empty());
    let mut after = Vec::new();
    for group in &before {
        let (inside, outside): (Vec<u64>, Vec<u64>) =
            group.iter().partition(|id| side.contains(id));
        after.extend([inside, outside]);
    }
    after.retain(|group| !group.is_empty());
    (after.len() > before.len()).then_some(SimAction::Partition(after))
}

/// Moves `node` to its place in `sides`, some of which may be empty. Links between other nodes stay
/// as they are.
pub fn change_sides(view: &ClusterView, node: u64, sides: &[Vec<u64>]) -> Vec<SimAction> {
    let sides = Vec::from_iter(sides.iter().filter(|side| !side.is_empty()).cloned());
    if sides.len() == 1 {
        return vec![SimAction::Reconnect(node)];
    }
    // A partition restores all links within a side, so cut those again.
    let is_within_a_side = |ends: [u64; 2]| {
        sides
            .iter()
            .any(|side| ends.iter().all(|end| *end != node && side.contains(end)))
    };
    let kept = view
        .cuts
        .iter()
        .filter(|(from, to)| is_within_a_side([*from, *to]));
    let mut actions = vec![SimAction::Partition(sides.clone())];
    actions.extend(kept.map(|&(from, to)| SimAction::Cut { from, to }));
    actions
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_sim::{History, Setup};

    #[test]
    fn changing_sides_keeps_other_cuts() {
        let mut history = History::new(Setup::playground(5, 1));
        history.act(SimAction::Isolate(5), 0).unwrap();
        history.act(SimAction::Cut { from: 1, to: 2 }, 0).unwrap();
        for action in change_sides(&history.view(0), 4, &[vec![1, 2, 3], vec![4, 5]]) {
            history.act(action, 0).unwrap();
        }
        let cuts = [(1, 2), (2, 1), (3, 4), (4, 5)]
            .map(|(from, to)| nodes::is_cut(&history.view(0), from, to));
        assert_eq!(cuts, [true, false, true, false]);
    }

    #[test]
    fn a_second_cut_keeps_the_first() {
        let mut history = History::new(Setup::playground(5, 1));
        // A side with none or all of the five nodes separates nothing.
        assert_eq!(cut_off(&history.view(0), &[]), None);
        assert_eq!(cut_off(&history.view(0), &[1, 2, 3, 4, 5]), None);
        let first = cut_off(&history.view(0), &[1, 2]).unwrap();
        history.act(first, 0).unwrap();
        // Cutting off the same side again changes nothing, but another side makes three.
        assert_eq!(cut_off(&history.view(0), &[1, 2]), None);
        let three = SimAction::Partition(vec![vec![5], vec![3, 4], vec![1, 2]]);
        assert_eq!(cut_off(&history.view(0), &[5]), Some(three));
    }
}
