//! The causes that the picture does not show: a slow or lossy network, a needless election, a
//! redirect and a lost request.

use super::Claim;
use super::recent::Disruption;
use super::situation::{Situation, is_quorum};
use raftwerk_wire::view::NodeView;

/// A smaller share of lost messages rarely costs a node all heartbeats of an election timeout.
const NOTABLE_LOSS_PER_MILLION: u32 = 50_000;

impl Situation<'_> {
    /// The details of a title. A cause matters more than the `usual` ones.
    pub(super) fn explain(self, title: &Claim, usual: Vec<Claim>) -> Vec<Claim> {
        use Claim::*;
        let network = self.slow_network().or_else(|| self.message_loss());
        let causes = match title {
            SplitVote { .. } | LeaderCrashed { .. } | PreVote { .. } => Vec::from_iter(network),
            NoLeader | Election { .. } | Unseated { .. } => match (network, self.disruption()) {
                (Some(network), _) => vec![network],
                (None, Some(Disruption { old, by, reason })) => vec![Disrupted { old, by, reason }],
                (None, None) => Vec::new(),
            },
            Deposed { .. } | Leaders { .. } => Vec::from_iter(self.message_loss()),
            Leads { .. } | Committed { .. } if let Some(op) = &self.recent.lost_request => {
                vec![RequestLost {
                    node: op.node,
                    label: op.label.clone(),
                }]
            }
            // A takeover fills the line, and explains a redirect too.
            _ if usual.iter().any(|claim| matches!(claim, TookOver { .. })) => Vec::new(),
            Leads { .. } | Committed { .. } | Replicating { .. } => {
                let redirect = self
                    .recent
                    .redirect
                    .map(|(node, to)| Redirected { node, to });
                return usual
                    .into_iter()
                    .chain(redirect.or_else(|| self.message_loss()))
                    .collect();
            }
            _ => Vec::new(),
        };
        if causes.is_empty() { usual } else { causes }
    }

    /// Set if a leader was deposed although it reaches a majority.
    pub(super) fn disruption(self) -> Option<Disruption> {
        self.recent.disruption.filter(|disruption| {
            self.running()
                .any(|node| node.id == disruption.old && self.has_quorum(node))
        })
    }

    /// Set if a link between two running nodes loses many messages.
    fn message_loss(self) -> Option<Claim> {
        let settings = self.view.settings.as_ref()?;
        let losses = Vec::from_iter(self.running().flat_map(|from| {
            let peers = self
                .running()
                .filter(|to| to.id != from.id && self.passes(from.id, to.id));
            peers
                .map(|to| settings.link(from.id, to.id).loss_per_million)
                .collect::<Vec<_>>()
        }));
        let worst = *losses.iter().max()?;
        (worst >= NOTABLE_LOSS_PER_MILLION).then(|| Claim::MessageLoss {
            per_million: worst,
            is_everywhere: losses.iter().all(|loss| *loss == worst),
        })
    }

    /// Set if some node reaches a majority, but none does so within an election timeout.
    fn slow_network(self) -> Option<Claim> {
        let settings = self.view.settings.as_ref()?;
        let to_majority = |node: &NodeView| {
            let round_trip = |id: u64| {
                let link = settings.link(node.id, id);
                if id == node.id {
                    0
                } else {
                    link.delay_min + link.delay_max
                }
            };
            let suffices = |limit: &u64| {
                is_quorum(node, |id| {
                    self.may_run(id) && self.is_open(node.id, id) && round_trip(id) <= *limit
                })
            };
            self.running()
                .map(|peer| round_trip(peer.id))
                .filter(suffices)
                .min()
        };
        let round_trip = self.running().filter_map(to_majority).min()?;
        let timeout = settings.timeouts.election_min;
        (round_trip > timeout).then_some(Claim::SlowNetwork {
            round_trip,
            timeout,
        })
    }
}
