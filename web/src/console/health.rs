//! Whether the cluster is well, and what to do if it is not.

use crate::action::Action;
use crate::panel::{coarse, span};

use crate::units::{counted, grouped, nodes, size};
use raftwerk_core::trace::Role;
use raftwerk_sim::Action as SimAction;
use raftwerk_wire::client::health::Severity;
use raftwerk_wire::figures::{Figures, RangeFigures};
use raftwerk_wire::view::{ClusterView, NodeCard, NodeCondition, NodeView};
use yew::prelude::*;

/// A leader that has not heard a running node for so long does not reach it (microseconds).
const UNHEARD: u64 = 3_000_000;
/// So many entries behind the leader, a node would be of little help in a failure.
const FAR_BEHIND: u64 = 10_000;
/// With fewer free bytes, a disk is nearly full.
const LITTLE_ROOM: u64 = 256 << 20;
/// A sync that takes longer on average slows every write down (microseconds).
const SLOW_SYNC: u64 = 100_000;
/// So many seconds count as "now" for failures and slow syncs.
const RECENT: usize = 5;

/// Something that is wrong.
#[derive(Debug, PartialEq)]
pub struct Finding {
    /// Whether clients are refused because of it.
    pub grave: bool,
    /// What it is.
    pub what: String,
    /// What to do.
    pub remedy: String,
    /// The same as a button, where the page can do it.
    pub button: Option<(String, SimAction)>,
}

fn finding(grave: bool, what: String, remedy: &str) -> Finding {
    Finding {
        grave,
        what,
        remedy: remedy.to_string(),
        button: None,
    }
}

/// A cluster as its newest report describes it.
pub struct Members<'a> {
    view: &'a ClusterView,
    newest: &'a NodeView,
}

impl<'a> Members<'a> {
    /// `None`: no node has reported yet.
    #[must_use]
    pub fn of(view: &'a ClusterView) -> Option<Members<'a>> {
        let all = view.nodes.iter();
        let reports = all.filter_map(|card| Some((card.condition, card.view.as_ref()?)));
        // A node may have stopped in a term of which no other has heard.
        let (_, newest) = reports.max_by_key(|(condition, one)| {
            let counts = (!one.voters.is_empty(), *condition == NodeCondition::Up);
            (counts, one.term, one.role == Role::Leader, one.commit)
        })?;
        Some(Members { view, newest })
    }

    fn cards(&self) -> impl Iterator<Item = &'a NodeCard> {
        let lists = [
            &self.newest.voters,
            &self.newest.outgoing,
            &self.newest.learners,
        ];
        let all = self.view.nodes.iter();
        all.filter(move |card| lists.iter().any(|list| list.contains(&card.id)))
    }

    fn runs(&self, id: u64) -> bool {
        let mut all = self.view.nodes.iter();
        all.any(|card| card.id == id && card.condition == NodeCondition::Up)
    }

    /// The node that leads the newest term, if it runs.
    #[must_use]
    pub fn leader(&self) -> Option<&'a NodeView> {
        Some(self.newest).filter(|one| one.role == Role::Leader && self.runs(one.id))
    }

    /// How many more voters may fail; `None`: those that run are no majority.
    #[must_use]
    pub fn spare(&self) -> Option<usize> {
        let lists = [&self.newest.voters, &self.newest.outgoing];
        let spare = lists
            .into_iter()
            .filter(|list| !list.is_empty())
            .map(|list| {
                let running = list.iter().filter(|id| self.runs(**id)).count();
                running.checked_sub(list.len() / 2 + 1)
            });
        spare.min().flatten()
    }

    /// Whether the page has only just opened, and still waits for the first report of a member.
    #[must_use]
    pub fn is_opening(&self) -> bool {
        let is_unknown = |card: &&NodeCard| card.condition == NodeCondition::Unknown;
        let mut unknown = self.cards().filter(is_unknown);
        unknown.any(|card| card.view.is_none() && card.age < UNHEARD)
    }

    /// Whether a node is a learner.
    #[must_use]
    pub fn is_learner(&self, id: u64) -> bool {
        self.newest.learners.contains(&id)
    }

    /// How many committed entries a node lacks. The leader's account is of one moment, which the reports
    /// of two nodes are not.
    #[must_use]
    pub fn lag(&self, card: &NodeCard) -> Option<u64> {
        let peer = self.newest.peers.iter().find(|peer| peer.id == card.id);
        let matched = peer.map(|peer| peer.matched).filter(|matched| *matched > 0);
        let has = matched.or_else(|| Some(card.view.as_ref()?.log.last))?;
        Some(self.newest.commit.saturating_sub(has))
    }

    /// The members that do not run. `whose` is from [`whose_voters`].
    fn absent(&self, whose: &str) -> Option<Finding> {
        let absent = Vec::from_iter(self.cards().filter(|card| !self.runs(card.id)));
        let first = absent.first()?;
        let names = nodes(&Vec::from_iter(absent.iter().map(|card| card.id)));
        let mut what = match (absent.len(), first.condition) {
            (1, NodeCondition::Crashed) => format!("{names} is down"),
            (1, NodeCondition::Frozen) => format!("{names} is frozen"),
            (1, _) => format!("{names} is unreachable"),
            _ => format!("{names} are unreachable"),
        };
        if absent.len() == 1 && first.view.is_some() && first.age > UNHEARD {
            what += &format!(", last seen {} ago", coarse(first.age));
        }
        what += &match self.spare() {
            None => ". Quorum is lost, so writes fail.".to_string(),
            Some(0) => ". One more failure stops all writes.".to_string(),
            Some(spare) => format!(
                ". Tolerates the failure of {}{whose}.",
                counted(spare as u64, "voter")
            ),
        };
        let may_run = |card: &&NodeCard| card.condition != NodeCondition::Crashed;
        let remedy = match (self.spare(), first.condition) {
            // They may well be working without this node, and a recovery would then lose their writes.
            (None, _) if absent.iter().any(may_run) => {
                "Restart them. If they are running, check the network and open the console on one of them."
            }
            (None, _) => "Restart them. If their data is lost, see raftwerk help recover.",
            (_, NodeCondition::Frozen) => "Resume its process.",
            _ if absent.len() == 1 => "Restart or replace it.",
            _ => "Restart or replace them.",
        };
        let button = match first.condition {
            NodeCondition::Crashed => Some(("Restart", SimAction::Restart(first.id))),
            NodeCondition::Frozen => Some(("Thaw", SimAction::Thaw(first.id))),
            _ => None,
        };
        Some(Finding {
            button: button.map(|(verb, action)| (format!("{verb} S{}", first.id), action)),
            ..finding(self.spare().is_none(), what, remedy)
        })
    }

    /// What the reports of the nodes show.
    fn findings(&self, whose: &str, silence: Option<u64>) -> Vec<Finding> {
        let some = |condition| self.cards().any(|card| card.condition == condition);
        let remedy = "Check that this node is running, or open another node's console.";
        if !some(NodeCondition::Up) && (some(NodeCondition::Unknown) || self.cards().count() == 0) {
            let what = "The console has no contact with the cluster.".to_string();
            return vec![finding(true, what, remedy)];
        }
        if let Some(silence) = silence.filter(|_| some(NodeCondition::Up)) {
            let what = format!("No updates from the cluster for {}.", coarse(silence));
            return vec![finding(false, what, remedy)];
        }
        let mut all = Vec::from_iter(self.absent(whose));
        if !self.view.cuts.is_empty() {
            let cuts = if self.view.groups.len() > 1 {
                "The network is partitioned"
            } else {
                "Links between nodes are cut"
            };
            let (what, grave) = match self.leader() {
                Some(_) => (format!("{cuts} by an injected fault."), false),
                None => (format!("{cuts}, and no leader is known."), true),
            };
            // The failure tolerance that `absent` reports does not hold during a partition.
            let rank = all.iter().filter(|one| one.grave).count();
            all.insert(
                rank,
                Finding {
                    button: Some(("Heal".to_string(), SimAction::Heal)),
                    ..finding(grave, what, "Heal the network.")
                },
            );
        } else if self.leader().is_none() && !all.iter().any(|one| one.grave) {
            let remedy =
                "If the election does not finish soon, check the network between the nodes.";
            all.push(finding(
                true,
                "There is no leader, so writes are blocked.".to_string(),
                remedy,
            ));
        }
        for card in self.cards().filter(|card| self.runs(card.id)) {
            all.extend(self.of_node(card));
        }
        all
    }

    fn of_node(&self, card: &NodeCard) -> Option<Finding> {
        let (own, id) = (card.view.as_ref()?, card.id);
        let peer = self.newest.peers.iter().find(|peer| peer.id == id);
        let peer = peer.filter(|_| id != self.newest.id && self.view.cuts.is_empty());
        let heard = peer.and_then(|peer| peer.heard);
        let unheard = heard.map_or(0, |heard| self.newest.clock.saturating_sub(heard));
        let lag = self.lag(card).unwrap_or(0);
        let (what, remedy) = if let Some(why) = own.fenced.as_ref().or(own.outside.as_ref()) {
            (
                format!("S{id} is not participating: {why}."),
                "See its log for details.",
            )
        } else if let Some(lost) = &own.suspect {
            let what = format!("S{id}'s log is corrupted: {lost}.");
            (
                what,
                "It recovers from the leader automatically. Check its disk.",
            )
        } else if peer.is_some() && heard.is_none() {
            let what =
                format!("S{id} is running, but has not responded to the leader in this term.");
            (what, "If this persists, check the network between them.")
        } else if unheard > UNHEARD {
            let what = format!(
                "S{id} is running, but has not responded to the leader for {}.",
                coarse(unheard)
            );
            (what, "Check the network between them.")
        } else if lag > FAR_BEHIND {
            let what = format!("S{id} is {} entries behind.", grouped(lag));
            (
                what,
                "If it does not catch up, check its disk and its network.",
            )
        } else {
            return None;
        };
        Some(finding(false, what, remedy))
    }
}

fn is_range_shown() -> bool {
    crate::replicas::shown().range().is_some()
}

/// Names the group whose voters are counted, if there are others: a range with fewer replicas bears
/// fewer failures.
fn whose_voters(figures: Option<&Figures>) -> &'static str {
    match figures {
        _ if is_range_shown() => " of this range",
        Some(figures) if figures.ranges.len() > 1 => " of main",
        _ => "",
    }
}

/// What the measurements of the nodes show.
fn of_figures(figures: &Figures) -> Vec<Finding> {
    const MAKE_ROOM: &str = "Delete keys, then run raftwerk compact and raftwerk alarm disarm.";
    let mut all = Vec::new();
    for alarm in &figures.alarms {
        let (effect, remedy) = match alarm.as_str() {
            "NOSPACE" => (
                "the quota or a node's memory is exhausted, so new data is rejected",
                MAKE_ROOM,
            ),
            _ => (
                "writes are rejected",
                "Replace any node with corrupt data, then run raftwerk alarm disarm CORRUPT.",
            ),
        };
        all.push(finding(
            true,
            format!("The {alarm} alarm is active: {effect}."),
            remedy,
        ));
    }
    // A hot range is not ill; the screen of ranges names it.
    let is_ill = |range: &&RangeFigures| !range.trouble.is_empty() && !range.hot;
    for range in figures.ranges.iter().filter(is_ill) {
        all.push(finding(range.stopped, range.trouble.clone(), &range.remedy));
    }
    for node in &figures.nodes {
        let own = Vec::from_iter(
            node.problems
                .iter()
                .filter(|problem| problem.node.is_some()),
        );
        if !own.is_empty() {
            all.extend(own.iter().map(|problem| {
                let what = format!("S{}: {}.", node.id, problem.message);
                finding(
                    problem.severity == Severity::Critical,
                    what,
                    &problem.remedy,
                )
            }));
        } else if !node.trouble.is_empty() {
            // Older nodes report one problem, without a severity.
            let leads = figures.ranges.iter().any(|range| range.leader == node.id);
            all.push(finding(leads, node.trouble.clone(), &node.remedy));
        } else if node.disk_used > 0 && node.disk_free < LITTLE_ROOM {
            let what = format!(
                "S{} has only {} of free disk space.",
                node.id,
                size(node.disk_free)
            );
            all.push(finding(false, what, "Free some disk space."));
        }
    }
    let recent = || figures.seconds.iter().rev().take(RECENT);
    let failed: u64 = recent()
        .map(|second| second.failed)
        .fold(0, u64::saturating_add);
    if failed > 0 {
        let what = format!(
            "{} failed in the last {RECENT} s.",
            counted(failed, "request")
        );
        all.push(finding(
            false,
            what,
            "Check the client errors for the cause.",
        ));
    }
    if let Some(sync) = recent()
        .map(|second| second.sync.0)
        .min()
        .filter(|sync| *sync > SLOW_SYNC)
    {
        let what = format!("The disks are slow: fsync takes {} or more.", span(sync));
        all.push(finding(false, what, "Check for competing disk I/O."));
    }
    all
}

/// All that is wrong, the gravest first. `silence`: for so long no node has reported.
#[must_use]
pub fn findings(
    members: &Members,
    figures: Option<&Figures>,
    silence: Option<u64>,
) -> Vec<Finding> {
    let mut all = members.findings(whose_voters(figures), silence);
    all.extend(figures.map(of_figures).unwrap_or_default());
    all.sort_by_key(|one| !one.grave);
    all
}

/// The line above the console. `figures` must be of the moment shown; `can_act`: faults can be undone here.
pub fn line(
    view: &ClusterView,
    figures: Option<&Figures>,
    silence: Option<u64>,
    can_act: bool,
    act: &Callback<Action>,
) -> Html {
    let Some(members) = Members::of(view) else {
        return html! {};
    };
    let mut all = findings(&members, figures, silence).into_iter();
    let (state, first) = match all.next() {
        Some(first) => (if first.grave { "grave" } else { "warning" }, first),
        None => {
            let spare = match members.spare() {
                Some(spare @ 1..) => format!(
                    "tolerates the failure of {}{}",
                    counted(spare as u64, "voter"),
                    whose_voters(figures)
                ),
                _ => "tolerates no failures".to_string(),
            };
            let (leader, count) = (members.newest.id, members.cards().count() as u64);
            let (what, unknown) = match figures {
                Some(_) if is_range_shown() => ("This range is healthy.", ""),
                Some(_) => ("The cluster is healthy.", ""),
                None => (
                    "The cluster has a leader.",
                    " Alarm and disk status is unknown.",
                ),
            };
            let facts = format!(
                "S{leader} leads {}; {spare}.{unknown}",
                counted(count, "node")
            );
            ("well", finding(false, what.to_string(), &facts))
        }
    };
    let button = first.button.filter(|_| can_act).map(|(name, action)| {
        let onclick = act.reform(move |_| Action::Do(action.clone()));
        html! { <button id="remedy" {onclick}>{ name }</button> }
    });
    html! {
        <section id="health" data-state={state} aria-label="Health">
            <i />
            <p><strong>{ first.what }</strong>{ " " }<span>{ first.remedy }</span></p>
            { button }
        </section>
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use NodeCondition::{Crashed, Unknown, Up};
    use raftwerk_core::trace::Pace;
    use raftwerk_wire::view::PeerView;

    /// S1 has led last.
    fn cluster(conditions: &[NodeCondition]) -> ClusterView {
        let card = |(id, condition): (u64, &NodeCondition)| NodeCard {
            id,
            condition: *condition,
            age: 720_000_000,
            last_event: None,
            view: Some(NodeView {
                id,
                role: if id == 1 {
                    Role::Leader
                } else {
                    Role::Follower
                },
                voters: vec![1, 2, 3],
                ..NodeView::default()
            }),
        };
        ClusterView {
            nodes: (1..).zip(conditions).map(card).collect(),
            ..ClusterView::default()
        }
    }

    fn first(view: &ClusterView, figures: Option<&Figures>) -> Option<(bool, String)> {
        let first = findings(&Members::of(view)?, figures, None)
            .into_iter()
            .next()?;
        assert!(!first.remedy.is_empty());
        Some((first.grave, first.what))
    }

    #[test]
    fn the_gravest_trouble_comes_first() {
        #[rustfmt::skip]
        let cases = [
            ([Up, Up, Crashed], false, "S3 is down, last seen 12 min ago. One more failure stops all writes."),
            ([Crashed, Up, Up], true, "There is no leader, so writes are blocked."),
            ([Up, Unknown, Crashed], true, "S2 and S3 are unreachable. Quorum is lost, so writes fail."),
            ([Unknown, Unknown, Unknown], true, "The console has no contact with the cluster."),
            ([Unknown, Unknown, Crashed], true, "The console has no contact with the cluster."),
        ];
        for (conditions, grave, what) in cases {
            assert_eq!(
                first(&cluster(&conditions), None),
                Some((grave, what.to_string()))
            );
        }
    }

    #[test]
    fn a_cluster_that_has_fallen_silent_is_not_called_well() {
        let view = cluster(&[Up, Up, Up]);
        let all = findings(&Members::of(&view).unwrap(), None, Some(4_000_000));
        assert_eq!(all[0].what, "No updates from the cluster for 4.0 s.");
    }

    #[test]
    fn a_node_that_was_removed_is_not_missed() {
        assert_eq!(first(&cluster(&[Up, Up, Up, Crashed]), None), None);
    }

    #[test]
    fn the_term_of_a_dead_candidate_hides_no_leader() {
        let mut view = cluster(&[Up, Up, Crashed]);
        view.nodes[2].view.as_mut().unwrap().term = 9;
        let (grave, what) = first(&view, None).unwrap();
        assert!(!grave && what.starts_with("S3 is down"), "{what}");
    }

    #[test]
    fn a_node_that_the_leader_has_never_heard_is_not_well() {
        let mut view = cluster(&[Up, Up, Up]);
        let peer = |id, heard| PeerView {
            id,
            heard,
            pace: Pace::Probe,
            next: 1,
            matched: 0,
            in_flight: 0,
            full: false,
            round: 0,
            snapshot: None,
            suspect: false,
        };
        view.nodes[0].view.as_mut().unwrap().peers = vec![peer(2, Some(0)), peer(3, None)];
        let what = "S3 is running, but has not responded to the leader in this term.";
        assert_eq!(first(&view, None), Some((false, what.to_string())));
    }

    #[test]
    fn a_follower_alone_is_not_well_even_if_the_page_knows_no_other_node() {
        let mut view = cluster(&[Up, Up]);
        view.nodes.remove(0);
        assert!(first(&view, None).unwrap().0);
    }

    #[test]
    fn silence_is_no_reason_to_recover_and_none_to_warn_while_the_page_opens() {
        let mut view = cluster(&[Up, Unknown, Unknown]);
        let members = Members::of(&view).unwrap();
        assert!(!findings(&members, None, None)[0].remedy.contains("recover"));
        assert!(!members.is_opening());
        (view.nodes[1].view, view.nodes[1].age) = (None, UNHEARD - 1);
        assert!(Members::of(&view).unwrap().is_opening());
    }

    #[test]
    fn every_problem_of_a_node_is_listed() {
        let problem = |message: &str| raftwerk_wire::client::health::HealthProblem {
            severity: Severity::Warning,
            kind: String::new(),
            node: Some(2),
            message: message.to_string(),
            remedy: String::new(),
        };
        let node = raftwerk_wire::figures::NodeFigures {
            id: 2,
            problems: vec![problem("certificate"), problem("backup")],
            ..Default::default()
        };
        let found = of_figures(&Figures {
            nodes: vec![node],
            ..Figures::default()
        });
        assert!(
            found
                .iter()
                .map(|one| &one.what)
                .eq(["S2: certificate.", "S2: backup."])
        );
    }

    #[test]
    fn measurements_count_too() {
        let view = cluster(&[Up, Up, Up]);
        for (stopped, hot, is_grave) in [
            (true, false, Some(true)),
            (false, false, Some(false)),
            (false, true, None),
        ] {
            let range = RangeFigures {
                trouble: "It lacks node 2.".to_string(),
                remedy: "Start it.".to_string(),
                stopped,
                hot,
                ..RangeFigures::default()
            };
            let figures = Figures {
                ranges: vec![RangeFigures::default(), range],
                ..Figures::default()
            };
            let expected = is_grave.map(|grave| (grave, "It lacks node 2.".to_string()));
            assert_eq!(first(&view, Some(&figures)), expected);
        }
    }
}
