//! The real kill on one screen: a little load, the death of the leader, how long writes paused, and
//! whether every acknowledged write is still there.

mod load;

use super::charts::line;
use super::stats::{self, sign_in};
use crate::app::action::Action;
use crate::panels::panel::format_duration;
use crate::playground::driver::real_now;
use crate::text::t;
use crate::widgets::units::grouped;
use gloo_timers::callback::Interval;
use load::{LEASE_MINUTES, LoadRun, PREFIX, Phase, RUN};
use raftwerk_sim::Action as SimAction;
use yew::prelude::*;

/// One step of the curve, which is also the time between two draws (milliseconds).
const STEP: u32 = 100;
/// The curve shows at least this time, and so much before a pause (milliseconds).
const SHOWN: (f64, f64) = (10_000.0, 2_000.0);
/// So many missing keys are named.
const NAMED: usize = 10;

/// Props of [`FailoverTest`].
#[derive(Properties, PartialEq)]
pub struct FailoverTestProps {
    /// Whether the server of the page kills processes.
    pub can_kill: bool,
    /// The node that serves the page, if it is one.
    pub serving_node: Option<u64>,
    /// Whether a moment of the past is shown.
    pub past: bool,
    /// Whether a majority is left without the leader.
    pub has_spare: bool,
    /// Whether the cluster has users, and the viewer has not signed in.
    pub signed_out: bool,
    /// What to do.
    pub dispatch: Callback<Action>,
}

/// What happens to the drill.
pub enum Msg {
    /// Time has passed.
    Tick,
    /// The load is to begin, or to end.
    Load,
    /// The leader is to die.
    Kill,
}

/// Its buttons, its curve and its result.
pub struct FailoverTest {
    was_busy: bool,
    _clock: Interval,
}

impl Component for FailoverTest {
    type Message = Msg;
    type Properties = FailoverTestProps;

    fn create(ctx: &Context<FailoverTest>) -> FailoverTest {
        let link = ctx.link().clone();
        FailoverTest {
            was_busy: true,
            _clock: Interval::new(STEP, move || link.send_message(Msg::Tick)),
        }
    }

    fn update(&mut self, ctx: &Context<FailoverTest>, msg: Msg) -> bool {
        let (phase, leader) = RUN.with_borrow(|run| (run.phase.clone(), run.leader));
        let is_busy = matches!(phase, Phase::Writing | Phase::Checking);
        match (msg, leader) {
            (Msg::Tick, _) => return std::mem::replace(&mut self.was_busy, is_busy) || is_busy,
            (Msg::Load, _) if is_busy => stop_load(),
            (Msg::Load, _) => ctx.props().dispatch.emit(Action::StartLoad),
            (Msg::Kill, Some(leader)) => {
                RUN.with_borrow_mut(|run| run.killed = Some(leader));
                ctx.props()
                    .dispatch
                    .emit(Action::Intervene(SimAction::Crash(leader)));
            }
            _ => {}
        }
        self.was_busy = true;
        true
    }

    fn view(&self, ctx: &Context<FailoverTest>) -> Html {
        RUN.with_borrow(|run| {
            let props = ctx.props();
            let writes = run.phase == Phase::Writing;
            let is_ready = writes && run.leader.is_some() && run.killed.is_none() && run.outage.is_none();
            let may_kill = is_ready && props.has_spare && !props.past;
            let may_load = writes || run.phase != Phase::Checking && !props.past && !props.signed_out;
            let (result, remark) = words(run, props);
            let state = match &run.phase {
                Phase::Checked(missing, _) if missing.is_empty() => "kept",
                Phase::Checked(..) => "lost",
                Phase::Failed(_) => "failed",
                _ => "open",
            };
            html! {
                <section id="drill" class="card" data-state={state} aria-label={t!("drill.name")}>
                    <div>
                        <div class="row">
                            if props.signed_out { { sign_in(&props.dispatch) } }
                            <button id="load" disabled={!may_load}
                                onclick={ctx.link().callback(|_| Msg::Load)}>
                                { if writes { t!("drill.stop") } else { t!("drill.start") } }</button>
                            if props.can_kill {
                                <button id="kill" disabled={!may_kill} onclick={ctx.link().callback(|_| Msg::Kill)}>
                                    { t!("drill.kill") }</button>
                            }
                            <a id="to-poll" href="poll" target="_blank" rel="noopener" title={t!("drill.poll_about")}>{ t!("drill.poll") }</a>
                        </div>
                        <p id="drill-result" role="status"><strong>{ result }</strong>{ " " }<span>{ remark }</span></p>
                    </div>
                    if !run.acknowledged.is_empty() { { curve(run) } }
                </section>
            }
        })
    }
}

/// Starts writing test keys, unless a run is in progress.
pub fn start_load() {
    if !RUN.with_borrow(|run| matches!(run.phase, Phase::Writing | Phase::Checking)) {
        load::begin(range_of_load());
    }
}

/// Stops writing. The keys written so far are still verified and deleted.
pub fn stop_load() {
    RUN.with_borrow_mut(|run| {
        if run.phase == Phase::Writing {
            run.phase = Phase::Checking;
        }
    });
}

/// The range that has the keys of the load; `None`: `main`.
fn range_of_load() -> Option<String> {
    let known = stats::cached_stats();
    let mut ranges = known.stats.as_ref()?.ranges.iter().skip(1);
    let found = ranges.find(|range| {
        let (from, to) = &range.interval;
        from.as_str() <= PREFIX && (to.is_empty() || PREFIX < to.as_str())
    });
    found.map(|range| range.name.clone())
}

/// What came of it, and what else there is to say or to do.
fn words(run: &LoadRun, props: &FailoverTestProps) -> (String, String) {
    let paused = run.outage.map_or_else(String::new, |pause| {
        let (old, new) = pause.leaders;
        let time = format_duration(((pause.to - pause.from) * 1_000.0) as u64);
        match run.killed == Some(old) {
            true => t!("drill.killed", old, new, time) + " ",
            false => t!("drill.replaced", old, new, time) + " ",
        }
    });
    let refused = run
        .last_error
        .as_ref()
        .map(|why| t!("drill.last_failed", why) + " ");
    let refused = refused.unwrap_or_default();
    let remark = match (&run.phase, run.killed) {
        (Phase::Failed(why), _) => return (paused + why, refused),
        (Phase::Checked(missing, deleted), _) => {
            let remark = match deleted {
                true => t!("drill.deleted").to_string(),
                false => t!("drill.expire", minutes = LEASE_MINUTES),
            };
            return (
                paused + &verdict(run.acknowledged.len(), missing),
                refused + &remark,
            );
        }
        (Phase::Checking, _) => t!("drill.verifying").to_string(),
        _ if props.past => t!("live.read_only").to_string(),
        (Phase::Idle, _) if props.signed_out => t!("drill.sign_in").to_string(),
        (Phase::Idle, _) if props.can_kill => t!("drill.about", prefix = PREFIX),
        (Phase::Idle, _) => t!("drill.about", prefix = PREFIX) + " " + t!("drill.kill_yourself"),
        _ if run.outage.is_some() => t!("drill.verify_soon").to_string(),
        _ if run.last_error.is_some() => t!(
            "drill.blocked",
            why = run.last_error.as_deref().unwrap_or_default()
        ),
        (_, Some(killed)) => t!("drill.waiting", killed),
        _ => match run.leader {
            None => t!("drill.starting").to_string(),
            Some(_) if !props.has_spare => t!("drill.no_spare").to_string(),
            Some(id) if props.serving_node == Some(id) => t!("drill.own_leader", id),
            Some(id) if !props.can_kill => t!("drill.kill_by_hand", id),
            Some(id) => t!("drill.kill_now", id),
        },
    };
    (paused, remark)
}

fn verdict(count: usize, missing: &[usize]) -> String {
    let count = grouped(count as u64);
    if missing.is_empty() {
        return t!("drill.verified", count);
    }
    let mut named = Vec::from_iter(missing.iter().take(NAMED).map(usize::to_string));
    if missing.len() > NAMED {
        named.push("\u{2026}".to_string());
    }
    let lost = grouped(missing.len() as u64);
    t!("drill.missing", lost, count, numbers = named.join(", "))
}

/// How many writes were acknowledged by a moment. Each counts little by little during its wait, so that
/// an even load makes an even curve, however its writes fall into steps.
fn done_by(acknowledged: &[f64], moment: f64) -> f64 {
    let done = acknowledged.partition_point(|at| *at <= moment);
    match (acknowledged[..done].last(), acknowledged.get(done)) {
        (Some(last), Some(next)) => done as f64 + (moment - last) / (next - last),
        _ => done as f64,
    }
}

/// Acknowledged writes a second, in steps that are fine enough to show an election.
fn curve(run: &LoadRun) -> Html {
    let step = f64::from(STEP);
    // The steps stay where they are while the curve moves on.
    let to = (run.ended.unwrap_or_else(real_now) / step - 0.5).floor() * step;
    let from = run
        .outage
        .map_or(to, |pause| pause.from - SHOWN.1)
        .min(to - SHOWN.0);
    let rate = |back: u32| {
        let end = to - f64::from(back) * step;
        let done = done_by(&run.acknowledged, end) - done_by(&run.acknowledged, end - step);
        let part = (end - step / 2.0 - from) / (to - from);
        (end - step >= run.acknowledged[0]).then_some((part, done * 1_000.0 / step))
    };
    let rates = || (0..=((to - from) / step) as u32).filter_map(rate);
    let most = rates().map(|(_, rate)| rate as u64).max().unwrap_or(0);
    // In steps of ten, since a slow machine writes less.
    let top = (most + 5).next_multiple_of(10);
    let mut points = rates().map(|(part, rate)| Some((part, rate / top as f64)));
    let percent = |time: f64| 100.0 * time / (to - from);
    html! {
        <figure id="drill-curve">
            <figcaption>
                <h2>{ t!("drill.rate", seconds = ((to - from) / 1_000.0).round()) }</h2>
                <span>{ t!("drill.total", count = grouped(run.acknowledged.len() as u64)) }</span>
            </figcaption>
            <p class="scale"><span>{ grouped(top) }</span><span>{ "0" }</span></p>
            <div class="plot">
                { line("filled", &mut points) }
                if let Some(pause) = run.outage {
                    <i class="pause" style={format!("left:{:.2}%;width:{:.2}%",
                        percent(pause.from - from), percent(pause.to - pause.from))} />
                }
            </div>
        </figure>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_names_what_is_missing() {
        assert_eq!(
            verdict(1_200, &[]),
            "Verified 1,200 of 1,200 acknowledged writes. None were lost."
        );
        assert_eq!(
            verdict(9, &[4, 7]),
            "Missing or changed: 2 of 9 acknowledged writes (number 4, 7)."
        );
    }

    #[test]
    fn the_curve_dips_while_a_write_waits() {
        let acknowledged = [0.0, 20.0, 40.0, 440.0, 460.0];
        let rate = |from, to| done_by(&acknowledged, to) - done_by(&acknowledged, from);
        assert_eq!(
            (rate(0.0, 40.0), rate(140.0, 240.0), rate(500.0, 600.0)),
            (2.0, 0.25, 0.0)
        );
    }
}
