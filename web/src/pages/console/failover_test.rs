//! The failover test: writes keys, kills the leader, measures how long writes were unavailable, and
//! verifies that no acknowledged write was lost.

pub mod load;

use super::charts::line;
use crate::base::browser::real_now;
use crate::base::handle::Handle;
use crate::base::text::t;
use crate::base::units::{format_duration, grouped};
use crate::model::action::Action;
use crate::source::live::endpoint;
use crate::source::live::stats::CachedStats;
use gloo_timers::callback::Interval;
use load::{LEASE_MINUTES, LoadRun, PREFIX, Phase};
use raftwerk_sim::Action as SimAction;
use yew::prelude::*;

/// The width of one chart bucket, which is also the redraw interval.
const BUCKET_MS: u32 = 100;
/// The minimum time span of the chart.
const MIN_CHART_SPAN_MS: f64 = 10_000.0;
/// How much time the chart shows before an outage.
const OUTAGE_LEAD_IN_MS: f64 = 2_000.0;
/// The maximum number of missing writes that the result lists.
const MAX_LISTED_MISSING: usize = 10;

/// Props of [`FailoverTest`].
#[derive(Properties, PartialEq)]
pub struct FailoverTestProps {
    /// Whether an earlier time is being viewed, which disables the controls.
    pub past: bool,
    /// Whether the cluster still has a quorum without its leader.
    pub has_spare: bool,
    /// The app owns the run, so that it continues while another tab of the console is shown.
    pub run: Handle<LoadRun>,
    pub dispatch: Callback<Action>,
}

/// Inputs to [`FailoverTest`].
pub enum Msg {
    /// The redraw timer fired.
    Tick,
    /// Starts or stops the write load.
    ToggleLoad,
    /// Kills the current leader.
    Kill,
}

/// The failover test's buttons, throughput chart and result.
pub struct FailoverTest {
    /// Whether the next tick redraws even if the test is no longer running.
    redraws_next_tick: bool,
    _redraw_timer: Interval,
}

impl Component for FailoverTest {
    type Message = Msg;
    type Properties = FailoverTestProps;

    fn create(ctx: &Context<FailoverTest>) -> FailoverTest {
        let link = ctx.link().clone();
        FailoverTest {
            redraws_next_tick: true,
            _redraw_timer: Interval::new(BUCKET_MS, move || link.send_message(Msg::Tick)),
        }
    }

    fn update(&mut self, ctx: &Context<FailoverTest>, msg: Msg) -> bool {
        let run = &ctx.props().run;
        let leader = run.borrow().leader;
        let is_busy = matches!(run.borrow().phase, Phase::Writing | Phase::Checking);
        match (msg, leader) {
            // Redraw while the test runs, and once more after it ends.
            (Msg::Tick, _) => {
                return std::mem::replace(&mut self.redraws_next_tick, is_busy) || is_busy;
            }
            (Msg::ToggleLoad, _) if is_busy => stop_load(run),
            (Msg::ToggleLoad, _) => ctx.props().dispatch.emit(Action::StartLoad),
            (Msg::Kill, Some(leader)) => {
                run.borrow_mut().killed = Some(leader);
                ctx.props()
                    .dispatch
                    .emit(Action::Intervene(SimAction::Crash(leader)));
            }
            _ => {}
        }
        self.redraws_next_tick = true;
        true
    }

    fn view(&self, ctx: &Context<FailoverTest>) -> Html {
        let run = &*ctx.props().run.borrow();
        let props = ctx.props();
        let is_writing = run.phase == Phase::Writing;
        // Each run allows one kill, and only before the leader has changed.
        let is_ready =
            is_writing && run.leader.is_some() && run.killed.is_none() && run.outage.is_none();
        let may_kill = is_ready && props.has_spare && !props.past;
        let may_load = is_writing || (run.phase != Phase::Checking && !props.past);
        let (result, hint) = status_text(run, props);
        // `kept` means that every acknowledged write was read back, and `open` that there is no
        // result yet.
        let state = match &run.phase {
            Phase::Checked { missing, .. } if missing.is_empty() => "kept",
            Phase::Checked { .. } => "lost",
            Phase::Failed(_) => "failed",
            _ => "open",
        };
        html! {
            <section id="drill" class="card" data-state={state} aria-label={t!("drill.name")}>
                <div>
                    <div class="row">
                        <button id="load" disabled={!may_load}
                            onclick={ctx.link().callback(|_| Msg::ToggleLoad)}>
                            { if is_writing { t!("drill.stop") } else { t!("drill.start") } }</button>
                        <button id="kill" disabled={!may_kill} onclick={ctx.link().callback(|_| Msg::Kill)}>
                            { t!("drill.kill") }</button>
                        <a id="to-poll" href={endpoint::base() + "poll"} target="_blank" rel="noopener" title={t!("drill.poll_about")}>{ t!("drill.poll") }</a>
                    </div>
                    <p id="drill-result" role="status"><strong>{ result }</strong>{ " " }<span>{ hint }</span></p>
                </div>
                if !run.acknowledged.is_empty() { { throughput_chart(run) } }
            </section>
        }
    }
}

/// Starts writing test keys, unless a run is in progress.
pub fn start_load(run: &Handle<LoadRun>, cached: &CachedStats) {
    if !matches!(run.borrow().phase, Phase::Writing | Phase::Checking) {
        load::begin(run.clone(), range_of_load(cached));
    }
}

/// Stops writing. The keys written so far are still verified and deleted.
pub fn stop_load(run: &Handle<LoadRun>) {
    if run.borrow().phase == Phase::Writing {
        run.borrow_mut().phase = Phase::Checking;
    }
}

/// The range that owns the test keys, or `None` for `main`.
fn range_of_load(cached: &CachedStats) -> Option<String> {
    // Skip the first range, `main`, which owns all keys outside the other ranges. A range with an
    // empty `to` has no upper bound.
    let mut ranges = cached.stats.as_ref()?.ranges.iter().skip(1);
    let found = ranges.find(|range| {
        let (from, to) = &range.interval;
        from.as_str() <= PREFIX && (to.is_empty() || PREFIX < to.as_str())
    });
    found.map(|range| range.name.clone())
}

/// Returns the failover test's result so far, and a hint about the current phase or the user's next
/// step. Its messages are the catalog's `drill.*` keys.
fn status_text(run: &LoadRun, props: &FailoverTestProps) -> (String, String) {
    let outage_text = run.outage.map_or_else(String::new, |outage| {
        let (old, new) = outage.leaders;
        let time = format_duration(((outage.to - outage.from) * 1_000.0) as u64);
        match run.killed == Some(old) {
            true => t!("drill.killed", old, new, time) + " ",
            false => t!("drill.replaced", old, new, time) + " ",
        }
    });
    let error_text = run
        .last_error
        .as_ref()
        .map(|err| t!("drill.last_failed", why = err) + " ");
    let error_text = error_text.unwrap_or_default();
    let hint = match (&run.phase, run.killed) {
        (Phase::Failed(err), _) => return (outage_text + err, error_text),
        (
            Phase::Checked {
                missing,
                is_cleaned_up,
            },
            _,
        ) => {
            let hint = match is_cleaned_up {
                true => t!("drill.deleted").to_string(),
                false => t!("drill.expire", minutes = LEASE_MINUTES),
            };
            return (
                outage_text + &verdict(run.acknowledged.len(), missing),
                error_text + &hint,
            );
        }
        (Phase::Checking, _) => t!("drill.verifying").to_string(),
        _ if props.past => t!("live.read_only").to_string(),
        (Phase::Idle, _) => t!("drill.about", prefix = PREFIX),
        _ if run.outage.is_some() => t!("drill.verify_soon").to_string(),
        _ if run.last_error.is_some() => t!(
            "drill.blocked",
            why = run.last_error.as_deref().unwrap_or_default()
        ),
        (_, Some(killed)) => t!("drill.waiting", killed),
        _ => match run.leader {
            None => t!("drill.starting").to_string(),
            Some(_) if !props.has_spare => t!("drill.no_spare").to_string(),
            Some(id) => t!("drill.kill_now", id),
        },
    };
    (outage_text, hint)
}

fn verdict(count: usize, missing: &[usize]) -> String {
    let count = grouped(count as u64);
    if missing.is_empty() {
        return t!("drill.verified", count);
    }
    let mut listed = Vec::from_iter(
        missing
            .iter()
            .take(MAX_LISTED_MISSING)
            .map(usize::to_string),
    );
    if missing.len() > MAX_LISTED_MISSING {
        listed.push("\u{2026}".to_string());
    }
    let lost = grouped(missing.len() as u64);
    t!("drill.missing", lost, count, numbers = listed.join(", "))
}

/// The number of writes acknowledged by `moment`, interpolated between acknowledgments. A steady
/// load then plots as a flat line, however its writes fall into buckets.
fn acknowledged_by(acknowledged: &[f64], moment: f64) -> f64 {
    let done = acknowledged.partition_point(|at| *at <= moment);
    match (acknowledged[..done].last(), acknowledged.get(done)) {
        (Some(last), Some(next)) => done as f64 + (moment - last) / (next - last),
        _ => done as f64,
    }
}

/// Charts acknowledged writes per second, in buckets that are small enough to show an election.
fn throughput_chart(run: &LoadRun) -> Html {
    // `from` and `to` are the times at the chart's edges. All times are in milliseconds.
    let step = f64::from(BUCKET_MS);
    // Align buckets to multiples of `step`, so that they do not shift as the chart scrolls. The
    // chart ends at least half a bucket before the present.
    let to = (run.ended.unwrap_or_else(real_now) / step - 0.5).floor() * step;
    let from = run
        .outage
        .map_or(to, |outage| outage.from - OUTAGE_LEAD_IN_MS)
        .min(to - MIN_CHART_SPAN_MS);
    // The horizontal position and writes per second of a bucket, counted back from the right edge.
    // `None` for a bucket that starts before the first acknowledgment.
    let rate = |buckets_ago: u32| {
        let end = to - f64::from(buckets_ago) * step;
        let done = acknowledged_by(&run.acknowledged, end)
            - acknowledged_by(&run.acknowledged, end - step);
        let x = (end - step / 2.0 - from) / (to - from);
        (end - step >= run.acknowledged[0]).then_some((x, done * 1_000.0 / step))
    };
    let rates = || (0..=((to - from) / step) as u32).filter_map(rate);
    let max_rate = rates().map(|(_, rate)| rate as u64).max().unwrap_or(0);
    // Scale the axis to the measured rate, in steps of ten, since a slow machine writes less.
    let top = (max_rate + 5).next_multiple_of(10);
    let mut points = rates().map(|(x, rate)| Some((x, rate / top as f64)));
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
                if let Some(outage) = run.outage {
                    <i class="pause" style={format!("left:{:.2}%;width:{:.2}%",
                        percent(outage.from - from), percent(outage.to - outage.from))} />
                }
            </div>
        </figure>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdict_lists_missing_writes() {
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
    fn rate_dips_while_a_write_waits() {
        // Writes are acknowledged every 20 ms, except for a pause of 400 ms. A quarter of that
        // pause counts as a quarter of a write.
        let acknowledged = [0.0, 20.0, 40.0, 440.0, 460.0];
        let rate =
            |from, to| acknowledged_by(&acknowledged, to) - acknowledged_by(&acknowledged, from);
        assert_eq!(
            (rate(0.0, 40.0), rate(140.0, 240.0), rate(500.0, 600.0)),
            (2.0, 0.25, 0.0)
        );
    }
}
