//! A figure: how the spread of election timeouts affects split votes. It simulates every election.

use super::SliderProps;
use super::slider::slider;
use crate::base::text::t;
use raftwerk_core::Span;
use raftwerk_core::trace::Role;
use raftwerk_sim::{Setup, World};
use yew::prelude::*;

const NODES: u64 = 5;
const ELECTIONS: u64 = 100;
const FIRST_TERM: u64 = 1;
/// The largest spread, in milliseconds. It is the paper's: 150 to 300 ms.
const MAX_SPREAD: u64 = 150;
/// The time at the right edge of the timer bars, in milliseconds.
const AXIS_MAX_MS: f64 = 310.0;

/// The first term of a new cluster.
struct Election {
    /// One timer per node, in ID order.
    timers: Vec<Timer>,
    /// `None` after a split vote.
    winner: Option<u64>,
}

/// One node's election timer.
struct Timer {
    timeout_us: u64,
    /// Whether the node became a candidate in term 1.
    campaigned: bool,
}

/// Simulates a new cluster until a node wins term 1, or a split vote leads to term 2. `spread` is
/// the width of the range of random election timeouts, in milliseconds.
fn elect(spread: u64, seed: u64) -> Election {
    let mut setup = Setup::playground(NODES, seed).with_paper_rules();
    setup.clients = 0;
    // The core rejects a spread of zero, so one microsecond stands in for it.
    setup.timing.election_max = Span(setup.timing.election_min.0 + (spread * 1_000).max(1));
    let mut world = World::new(&setup);
    let views = world.main().stage(0, None).nodes.into_iter();
    // The run starts at time 0, so a timer's due time is its timeout.
    let mut timers = Vec::from_iter(views.filter_map(|card| {
        Some(Timer {
            timeout_us: card.view?.election?.due,
            campaigned: false,
        })
    }));
    while world.main().newest_leader().is_none() && world.step() {
        for (node, timer) in (1..).zip(&mut timers) {
            match world.main().node_status(node) {
                Some((Role::Candidate, FIRST_TERM, _)) => timer.campaigned = true,
                // A later term means that the vote was split.
                Some((_, term, _)) if term > FIRST_TERM => {
                    return Election {
                        timers,
                        winner: None,
                    };
                }
                _ => {}
            }
        }
    }
    let winner = world.main().newest_leader();
    Election { timers, winner }
}

fn elections(spread: u64) -> Vec<Election> {
    (1..=ELECTIONS).map(|seed| elect(spread, seed)).collect()
}

fn split_votes(elections: &[Election]) -> usize {
    elections
        .iter()
        .filter(|election| election.winner.is_none())
        .count()
}

/// A slider for the spread of election timeouts, with the outcomes of the simulated elections.
#[function_component]
pub(super) fn Timeouts(_: &SliderProps) -> Html {
    let spread = use_state(|| 30);
    let all = use_memo(*spread, |spread| elections(*spread));
    let count = split_votes(&all);
    // The example shows the more common outcome.
    let most_are_split = 2 * count > all.len();
    let is_typical = |election: &Election| election.winner.is_none() == most_are_split;
    let example = all.iter().position(is_typical).unwrap_or(0);
    let dot = |(index, election): (usize, &Election)| {
        let split = election.winner.is_none().then_some("split");
        html! { <i class={classes!(split, (index == example).then_some("example"))} /> }
    };
    let min_ms = Setup::playground(NODES, 0).timing.election_min.0 / 1_000;
    let range = t!(
        "slider.timeout_range",
        least = min_ms,
        most = min_ms + *spread
    );
    html! { <>
        <p role="status">{ t!("slider.split_votes", count, all = ELECTIONS) }</p>
        <div class="panes">
            <div><h3>{ t!("slider.one_election") }</h3>{ timers(&all[example]) }</div>
            <div>
                <h3>{ t!("slider.all_elections", all = ELECTIONS) }</h3>
                <div class="dots" aria-hidden="true">{ for all.iter().enumerate().map(dot) }</div>
                <div class="key">
                    <span><i />{ t!("slider.leader") }</span><span><i class="split" />{ t!("slider.split") }</span>
                </div>
            </div>
        </div>
        { slider(t!("slider.timeouts"), range, &spread, 0..=MAX_SPREAD, 5) }
    </> }
}

/// One bar per node, as long as its timeout.
fn timers(election: &Election) -> Html {
    let bar = |(node, timer): (u64, &Timer)| {
        let (class, role) = if election.winner == Some(node) {
            ("won", t!("slider.leader"))
        } else if timer.campaigned {
            ("campaigned", t!("slider.candidate"))
        } else {
            ("voted", t!("slider.follower"))
        };
        // Microseconds to a percentage of the axis: divide by 1,000 and multiply by 100.
        let style = format!("width:{:.1}%", timer.timeout_us as f64 / 10.0 / AXIS_MAX_MS);
        html! {
            <li {class}>
                <b>{ format!("S{node}") }</b>
                <span class="bar"><span {style}>{ format!("{} ms", timer.timeout_us / 1_000) }</span></span>
                <span>{ role }</span>
            </li>
        }
    };
    html! { <ol class="timers">{ for (1..).zip(&election.timers).map(bar) }</ol> }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wider_spread_splits_fewer_votes() {
        let [none, narrow, wide] =
            [0, 20, MAX_SPREAD].map(|spread| split_votes(&elections(spread)));
        // Without any spread, all 100 elections end in a split vote.
        assert_eq!(none, 100);
        assert!(none > narrow && narrow > wide, "{narrow}, {wide}");
        assert!(wide < 15, "{wide}");
    }
}
