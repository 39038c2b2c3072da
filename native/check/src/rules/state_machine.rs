//! Advice for a wrong state machine. The checker sees one only through reads, long after the mistake,
//! so it points at the steps in which the node may have replaced it.

use crate::Rule;
use crate::cluster::{Step, Trigger};
use crate::failure::Advice;
use crate::protocol::Body;
use std::collections::BTreeSet;

/// Advice about a node's last restart, and about the snapshots that it has received.
#[derive(Default)]
pub struct Restores {
    restart: Option<Advice>,
    installed_snapshot: Option<Advice>,
    late_snapshot: Option<Advice>,
}

impl Restores {
    pub fn record(&mut self, step: &Step) {
        let (node, _, after) = step.parts();
        let number = step.number;
        let snapshot_advice = |text| {
            Some(Advice {
                text,
                lesson: Rule::Snapshots.lesson(),
            })
        };
        if matches!(step.action.trigger, Trigger::Restart) {
            let index = after.program_index(after.snapshot_len);
            self.restart = match after.snapshot_len {
                0 => Some(Advice {
                    text: format!(
                        "{node} restarted in step {number}. It must rebuild its state machine from the first entry on."
                    ),
                    lesson: Rule::PersistentState.lesson(),
                }),
                _ => snapshot_advice(format!(
                    "{node} restarted in step {number} from its snapshot up to entry {index}. It must save and \
                     load that snapshot's data, and apply entry {} next.",
                    index + 1
                )),
            };
        }
        if let Some(advice) = explain_late_snapshot(step) {
            self.late_snapshot = Some(advice);
        } else if step.installed_snapshot() {
            let index = after.program_index(after.snapshot_len);
            self.installed_snapshot = snapshot_advice(format!(
                "{node} installed a snapshot up to entry {index} in step {number}. Its data must be the state \
                 after that entry, and replace the state machine. Entry {} is applied next.",
                index + 1
            ));
        }
    }

    /// Follows a description of the wrong value with the steps that may have caused it.
    pub fn explain(&self, problem: &str) -> Advice {
        let mut advice = Advice {
            text: problem.into(),
            lesson: Rule::AppendAndRespond.lesson(),
        };
        // The snapshots come last, so that their lesson takes precedence.
        for restore in [&self.restart, &self.installed_snapshot, &self.late_snapshot]
            .into_iter()
            .flatten()
        {
            advice.text = format!("{}\n{}", advice.text, restore.text);
            advice.lesson = restore.lesson;
        }
        advice
    }

    /// Explains a list that is not a prefix of the committed appends.
    pub fn explain_list(&self, values: &[i64]) -> Advice {
        let mut seen = BTreeSet::new();
        let Some(repeated) = values.iter().find(|value| !seen.insert(**value)) else {
            return self.explain(
                "Each committed `append` must appear once, in log order, and no other. Skip an entry only \
                 if its `seq` is at most the last one applied for its `client_id`.",
            );
        };
        let mut advice = self.explain(&format!(
            "The append of {repeated} was applied twice. When you apply an entry, skip it unless its `seq` is \
             above the last one applied for its `client_id`. Every node must keep that table, also in snapshots."
        ));
        advice.lesson = if advice.lesson == Rule::Snapshots.lesson() {
            advice.text += "\nCopy the state machine deeply into and out of a snapshot, or later appends change both.";
            "break=s11-no-sessions"
        } else {
            Rule::ExactlyOnce.lesson()
        };
        advice
    }
}

/// Advice about a step in which the node receives a snapshot of entries that it has committed.
pub fn explain_late_snapshot(step: &Step) -> Option<Advice> {
    let (node, before, _) = step.parts();
    let &Body::InstallSnapshot {
        last_included_index: index,
        ..
    } = step.received_body()?
    else {
        return None;
    };
    (before.position_of(index) <= before.commit).then(|| Advice {
        text: format!(
            "{node} received a snapshot up to entry {index} in step {}, when it had already committed \
             entry {}. Such a snapshot must not roll back the state machine.",
            step.number,
            before.program_index(before.commit)
        ),
        lesson: Rule::Snapshots.lesson(),
    })
}
