//! The membership and leadership-transfer fields of the node pane.

use super::fields::{Field, field, remaining, untracked};
use crate::base::text::t;
use raftwerk_wire::view::{ChangeView, NodeView};

/// The node's configuration, and any membership change or leadership transfer in progress.
pub fn members(view: &NodeView, now: u64) -> Vec<Field> {
    let mut fields = vec![field(t!("inspector.voters"), names(&view.voters))];
    // During joint consensus, `outgoing` holds the voters of the old configuration.
    if !view.outgoing.is_empty() {
        fields.push(field(t!("inspector.old_voters"), names(&view.outgoing)));
    }
    if !view.learners.is_empty() {
        fields.push(field(t!("inspector.learners"), names(&view.learners)));
    }
    if !view.demote_later.is_empty() {
        fields.push(field(t!("inspector.be_demoted"), names(&view.demote_later)));
    }
    if let Some(change) = &view.change {
        fields.push(field(t!("inspector.change"), describe_change(change)));
    }
    if let Some(transfer) = &view.transfer {
        // `sent` is set once the leader has sent TimeoutNow to the transfer's target.
        let sent = if transfer.sent {
            format!(", {}", t!("inspector.timeoutnow_sent"))
        } else {
            String::new()
        };
        let value = t!(
            "inspector.transfer_status",
            node = transfer.to,
            sent,
            timeout = remaining(transfer.limit, now)
        );
        fields.push(untracked(t!("inspector.transfer"), value));
    }
    // The autopilot replaces failed voters automatically.
    if let Some(autopilot) = &view.autopilot {
        let last = autopilot.last.as_ref().map(|(_time, decision)| {
            format!("; {}", t!("inspector.last_decision", what = decision))
        });
        let value = t!(
            "inspector.keeps_voters",
            count = autopilot.wanted,
            last = last.unwrap_or_default()
        );
        fields.push(field(t!("inspector.autopilot"), value));
    }
    fields
}

/// Describes a membership change: who started it, its target, and each new voter's catch-up round.
fn describe_change(change: &ChangeView) -> String {
    let who = if change.by_autopilot {
        t!("inspector.autopilot")
    } else {
        t!("inspector.requested")
    };
    let mut text = t!(
        "inspector.target_voters",
        who,
        nodes = names(&change.voters)
    );
    if !change.learners.is_empty() {
        text.push_str(&format!(
            ", {}",
            t!("inspector.target_learners", nodes = names(&change.learners))
        ));
    }
    for (node, round, goal) in &change.rounds {
        text.push_str(&format!(
            "; {}",
            t!("inspector.catch_up", node, round, goal)
        ));
    }
    text
}

fn names(nodes: &[u64]) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("S{node}")).collect();
    if names.is_empty() {
        t!("common.none").to_string()
    } else {
        names.join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftwerk_wire::view::{AutopilotView, TimerView, TransferView};

    #[test]
    fn fields_appear_only_when_reported() {
        let mut view = NodeView {
            voters: vec![1, 2, 3],
            ..NodeView::default()
        };
        let shown = |view: &NodeView| {
            let fields = members(view, 0);
            let text = fields
                .iter()
                .map(|field| format!("{}: {}", field.name, field.value));
            text.collect::<Vec<String>>()
        };
        assert_eq!(shown(&view), ["voters: S1 S2 S3"]);
        // A joint configuration in which S4 replaces S3, during a leadership transfer.
        view.voters = vec![1, 2, 4];
        view.outgoing = vec![1, 2, 3];
        view.demote_later = vec![3];
        view.learners = vec![5];
        view.change = Some(ChangeView {
            by_autopilot: true,
            voters: vec![1, 2, 4],
            learners: vec![3, 5],
            // S4 is in its second catch-up round, which ends at index 70.
            rounds: vec![(4, 2, 70)],
        });
        let limit = TimerView {
            set: 0,
            due: u64::MAX,
        };
        view.transfer = Some(TransferView {
            to: 2,
            sent: true,
            limit,
        });
        view.autopilot = Some(AutopilotView {
            wanted: 3,
            last: Some((5, "S4 takes the place of S3".to_string())),
        });
        assert_eq!(
            shown(&view),
            [
                "voters: S1 S2 S4",
                "old voters: S1 S2 S3",
                "learners: S5",
                "to be demoted: S3",
                "change: autopilot: voters S1 S2 S4, learners S3 S5; S4 in round 2, up to 70",
                "transfer: to S2, TimeoutNow sent, timeout off",
                "autopilot: keeps 3 voters; last: S4 takes the place of S3",
            ]
        );
    }
}
