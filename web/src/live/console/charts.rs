//! Four curves over the minutes of the timeline, with its marks.

use super::{Console, ConsoleProps, Msg};
use crate::app::action::{Action, ReplayAction};
use crate::live::overview::{MarkKind, Overview};
use crate::panels::panel::{format_coarse, format_duration};
use crate::text::t;
use crate::widgets::lanes;
use crate::widgets::units::{DASH, format_size, grouped};
use raftwerk_wire::metrics::MetricsSample;
use std::fmt::Write;
use web_sys::Element;
use yew::prelude::*;

/// Width and height of a drawing, in its own units.
const SIDE: f64 = 1_000.0;
/// The newest second that the nodes have recorded is at most this old (microseconds).
const NEWEST: u64 = 4_000_000;

/// How numbers become heights.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Scale {
    /// From 0 to this number.
    Linear(u64),
    /// Between two powers of ten, since one slow request may take a thousand times longer than the rest.
    /// 0 has no place on it, and means that nothing was timed.
    Logarithmic(u32, u32),
}

impl Scale {
    /// From 0 to a round number.
    fn up_to(most: u64) -> Scale {
        let unit = 10_u64.pow(most.max(10).ilog10());
        let mut round = [1, 2, 5]
            .into_iter()
            .map(|times| unit.saturating_mul(times));
        Scale::Linear(
            round
                .find(|top| *top >= most)
                .unwrap_or(unit.saturating_mul(10)),
        )
    }

    fn of_times(least: u64, most: u64) -> Scale {
        let top = (most.max(1_000) - 1).ilog10().min(9) + 1;
        Scale::Logarithmic(least.max(1).ilog10().min(top - 1), top)
    }

    fn of_bytes(_: u64, most: u64) -> Scale {
        Scale::Linear(most.clamp(1 << 10, 1 << 62).next_power_of_two())
    }

    /// As a part of the whole height.
    fn height(self, value: u64) -> Option<f64> {
        match self {
            Scale::Linear(top) => Some(value as f64 / top as f64),
            Scale::Logarithmic(..) if value == 0 => None,
            Scale::Logarithmic(low, top) => {
                let power = (value as f64).log10();
                Some((power - f64::from(low)) / f64::from(top - low))
            }
        }
    }

    /// Its two ends.
    fn ends(self) -> (u64, u64) {
        match self {
            Scale::Linear(top) => (0, top),
            Scale::Logarithmic(low, top) => (10_u64.pow(low), 10_u64.pow(top)),
        }
    }
}

/// A line through points, given as parts of width and height, and the area below it. `None` is a gap.
pub fn line(class: &'static str, points: &mut dyn Iterator<Item = Option<(f64, f64)>>) -> Html {
    let (mut line, mut area, mut is_open) = (String::new(), String::new(), false);
    for point in points.chain([None]) {
        if let Some((x, y)) = point {
            let (x, y) = ((x * SIDE) as i32, ((1.0 - y) * SIDE) as i32);
            if !is_open {
                // With round ends, this is a dot if no other point follows.
                let _ = write!(line, "M{x} {y}");
                let _ = write!(area, "M{x} 1000");
            }
            let _ = write!(line, "L{x} {y}");
            let _ = write!(area, "L{x} {y}");
        } else if is_open {
            area.push_str("V1000Z");
        }
        is_open = point.is_some();
    }
    html! {
        <svg {class} viewBox="0 0 1000 1000" preserveAspectRatio="none" aria-hidden="true">
            <path class="area" d={area} /><path class="line" d={line} />
        </svg>
    }
}

/// One line of a chart.
struct Series {
    class: &'static str,
    /// Its name beside the value. May be empty.
    name: &'static str,
    value: fn(&MetricsSample) -> u64,
}

struct Chart {
    id: &'static str,
    title: &'static str,
    /// The main series comes last, so that it is drawn on top.
    series: Vec<Series>,
    /// The scale for a smallest and a largest value.
    scale: fn(u64, u64) -> Scale,
    format: fn(u64) -> String,
}

fn charts() -> [Chart; 4] {
    let series = |class, name, value| Series { class, name, value };
    let latency = |id, title, p50, p99| Chart {
        id,
        title,
        series: vec![series("p99", "p99", p99), series("p50", "p50", p50)],
        scale: Scale::of_times,
        format: time,
    };
    [
        Chart {
            id: "curve-requests",
            title: t!("chart.requests"),
            series: vec![
                series("failed", t!("chart.failed"), |it: &MetricsSample| it.failed),
                series("filled", "", |it| it.requests),
            ],
            scale: |_, max| Scale::up_to(max),
            format: grouped,
        },
        latency(
            "curve-latency",
            t!("chart.latency"),
            |it| it.latency_percentiles.0,
            |it| it.latency_percentiles.1,
        ),
        latency(
            "curve-sync",
            t!("chart.fsync"),
            |it| it.sync_percentiles.0,
            |it| it.sync_percentiles.1,
        ),
        Chart {
            id: "curve-store",
            title: t!("chart.store"),
            series: vec![series("filled", "", |it| it.bytes)],
            scale: Scale::of_bytes,
            format: format_size,
        },
    ]
}

fn time(micros: u64) -> String {
    match micros {
        0 => DASH.to_string(),
        1..100 => format!("{micros} \u{b5}s"),
        _ => format_duration(micros).replace(".0 ", " "),
    }
}

/// What all charts share.
struct Plot<'a> {
    props: &'a ConsoleProps,
    /// The time span and its marks.
    strip: Overview,
    /// The samples in that span.
    seconds: &'a [MetricsSample],
    /// The moment under the pointer, or else the moment in the past that is shown.
    selected: Option<u64>,
    on_point: Callback<Option<f64>>,
}

/// The charts, and the controls that they share.
pub fn charts_view(props: &ConsoleProps, console: &Console, send: &Callback<Msg>) -> Html {
    let plot = Plot::new(props, console, send.reform(Msg::Point));
    let present = props.live_timeline.overview.to;
    let when = plot.selected.map(|at| {
        t!(
            "chart.values_from",
            time = format_coarse(present.saturating_sub(at))
        )
    });
    let spans = [
        ("30 s", Some(30_000_000)),
        ("2 min", Some(120_000_000)),
        (t!("chart.all"), None),
    ];
    let choice = |(name, span): (&str, Option<u64>)| {
        html! {
            <button aria-pressed={(span == console.span).to_string()}
                onclick={send.reform(move |_| Msg::Span(span))}>{ name }</button>
        }
    };
    html! {
        <section id="curves" class="card" aria-label={t!("chart.name")}>
            <p class="key">
                <span class="segments" role="group" aria-label={t!("chart.span")}>{ for spans.map(choice) }</span>
                <span class="grow">{ when.unwrap_or_default() }</span>
                <span><i class="mark leads" />{ t!("timeline.election") }</span>
                <span><i class="mark fault" />{ t!("chart.fault") }</span>
                <span><i class="mark recovery" />{ t!("chart.recovery") }</span>
            </p>
            { for charts().iter().map(|chart| plot.figure(chart)) }
        </section>
    }
}

impl<'a> Plot<'a> {
    fn new(
        props: &'a ConsoleProps,
        console: &Console,
        on_point: Callback<Option<f64>>,
    ) -> Plot<'a> {
        let (known, mut strip) = (&props.stats, props.live_timeline.overview.clone());
        if let Some(span) = console.span {
            // In the past, the span is centered on the moment shown.
            let centered = props.live_timeline.cursor.map(|at| at + span / 2);
            strip.to = strip.to.min(centered.unwrap_or(u64::MAX));
            strip.from = strip.to.saturating_sub(span);
            strip
                .marks
                .retain(|mark| (strip.from..=strip.to).contains(&mark.at));
        }
        let all = known.stats.as_ref().map_or(&[][..], |it| &it.seconds);
        let first = all.partition_point(|it| known.timeline_time(it) + 1_000_000 < strip.from);
        let end = all.partition_point(|it| known.timeline_time(it) <= strip.to + 1_000_000);
        let pointed = console.pointer.map(|x| moment_at(strip.from, strip.to, x));
        Plot {
            props,
            seconds: &all[first..end.max(first)],
            selected: pointed.or(props.live_timeline.cursor),
            strip,
            on_point,
        }
    }

    /// The position of a moment, as a fraction of the width.
    fn x(&self, moment: u64) -> f64 {
        (moment as f64 - self.strip.from as f64) / (self.strip.to - self.strip.from).max(1) as f64
    }

    /// The sample whose values are printed.
    fn sample(&self) -> Option<&MetricsSample> {
        let (known, here) = (&self.props.stats, self.selected.unwrap_or(self.strip.to));
        let sample = self
            .seconds
            .iter()
            .rfind(|it| known.timeline_time(it) <= here + 500_000);
        sample.filter(|it| known.timeline_time(it) + NEWEST > here)
    }

    fn figure(&self, chart: &Chart) -> Html {
        let values = chart
            .series
            .iter()
            .flat_map(|it| self.seconds.iter().map(it.value));
        let min = values.clone().filter(|value| *value > 0).min();
        let scale = (chart.scale)(min.unwrap_or(100), values.max().unwrap_or(0));
        let (bottom, top) = scale.ends();
        let value = |series: &Series| {
            let value = self.sample().map(series.value);
            (series.class != "failed" || value > Some(0)).then(|| html! {
                <span class={series.class}>{ series.name }{ " " }<b>{ value.map_or(DASH.to_string(), chart.format) }</b></span>
            })
        };
        let (from, to) = (self.strip.from, self.strip.to);
        let onclick = self.props.dispatch.filter_reform(move |event: MouseEvent| {
            Some(Action::SeekTime(moment_at(from, to, place(&event)?)))
        });
        let tick = |at: u64| match (self.props.live_timeline.overview.to - at + 500_000) / 1_000_000
        {
            0 => t!("chart.now").to_string(),
            seconds => format!("\u{2212}{}:{:02}", seconds / 60, seconds % 60),
        };
        html! {
            <figure id={chart.id}>
                <figcaption><h2>{ chart.title }</h2>{ for chart.series.iter().rev().filter_map(value) }</figcaption>
                <p class="scale"><span>{ (chart.format)(top) }</span><span>{ (chart.format)(bottom) }</span></p>
                <div class="plot" onpointermove={self.on_point.reform(|event: PointerEvent| place(&event))}
                    onpointerleave={self.on_point.reform(|_| None)} onclick={move |event| _ = onclick.emit(event)}>
                    { for chart.series.iter().map(|series| self.line(series, scale)) }
                    <div class="marks">{ for self.marks() }</div>
                    if let Some(selected) = self.selected {
                        <i class="here" style={format!("left:{:.2}%", 100.0 * self.x(selected))} />
                    }
                </div>
                <p class="axis">{ for [from, from.midpoint(to), to].map(|at| html! { <span>{ tick(at) }</span> }) }</p>
            </figure>
        }
    }

    fn line(&self, series: &Series, scale: Scale) -> Html {
        let mut points = Vec::new();
        for (index, second) in self.seconds.iter().enumerate() {
            // One second is missed when a node is merely busy.
            if index > 0 && second.at > self.seconds[index - 1].at + 2 {
                points.push(None);
            }
            let (x, value) = (
                self.x(self.props.stats.timeline_time(second)),
                (series.value)(second),
            );
            match scale.height(value) {
                Some(_) if series.class == "failed" && value == 0 => points.push(None),
                Some(y) => points.push(Some((x, y))),
                // An idle second has no latency, so the line continues to the next request.
                None => {}
            }
        }
        line(series.class, &mut points.into_iter())
    }

    /// An election's mark opens its replay. Other marks go to their moment.
    fn marks(&self) -> Vec<Html> {
        let (mut row, mut marks) = (lanes::MarkerRow::default(), Vec::new());
        for mark in &self.strip.marks {
            let (class, action) = match mark.kind {
                MarkKind::Election => ("leads", Action::Replay(ReplayAction::Election(mark.at))),
                MarkKind::Fault => ("fault", Action::SeekTime(mark.at)),
                MarkKind::Recovery => ("recovery", Action::SeekTime(mark.at)),
            };
            if row.try_place(class, self.x(mark.at), false) {
                let open = self.props.dispatch.reform(move |_| action.clone());
                marks.push(lanes::mark(
                    mark.at,
                    class,
                    self.x(mark.at),
                    mark.text.clone(),
                    open,
                ));
            }
        }
        marks
    }
}

fn moment_at(from: u64, to: u64, x: f64) -> u64 {
    from + (x * (to - from) as f64) as u64
}

/// Where on a curve the pointer is, as a part of its width.
fn place(event: &MouseEvent) -> Option<f64> {
    let plot = event.target_dyn_into::<Element>()?;
    // A mark leads to its own moment.
    let rect = plot
        .class_list()
        .contains("plot")
        .then(|| plot.get_bounding_client_rect())?;
    let part = (f64::from(event.client_x()) - rect.left()) / rect.width().max(1.0);
    Some(part.clamp(0.0, 1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scales_end_at_round_numbers_beyond_their_data() {
        let tops = [0, 10, 11, 4_999, 5_001].map(|most| Scale::up_to(most).ends().1);
        assert_eq!(tops, [10, 10, 20, 5_000, 10_000]);
        assert_eq!(Scale::of_times(420, 380_000).ends(), (100, 1_000_000));
        assert_eq!(Scale::of_times(1_000, 1_000).ends(), (100, 1_000));
        assert_eq!(Scale::of_bytes(0, 3 << 20).ends(), (0, 4 << 20));
        assert!(Scale::up_to(u64::MAX).height(u64::MAX) <= Some(1.0));
    }
}
