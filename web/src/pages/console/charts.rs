//! Charts of request rate, latency, fsync latency and store size, with the timeline's marks.

use super::{Console, ConsoleProps, Msg};
use crate::base::text::t;
use crate::base::units::{format_coarse, format_duration, format_size, grouped};
use crate::model::action::{Action, ReplayAction};
use crate::source::live::overview::{MarkKind, Overview};
use crate::widgets::lanes;
use raftwerk_wire::metrics::MetricsSample;
use std::fmt::Write;
use web_sys::Element;
use yew::prelude::*;

/// The width and height of a chart's SVG `viewBox`.
const VIEW_BOX_SIZE: f64 = 1_000.0;
/// A sample's values are printed for at most this long after it was taken (microseconds).
const MAX_SAMPLE_AGE: u64 = 4_000_000;
/// The most intervals between axis labels that fit a chart's height.
const MAX_AXIS_STEPS: u32 = 5;

/// Maps values to the vertical axis.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Scale {
    /// From 0 to this number.
    Linear(u64),
    /// From `10^low` to `10^top`, since one slow request may take a thousand times longer than the
    /// rest. A value of 0 means that nothing was measured, and is not plotted.
    Logarithmic { low: u32, top: u32 },
}

impl Scale {
    /// A linear scale from 0 to the next 1, 2 or 5 times a power of ten.
    fn up_to(max: u64) -> Scale {
        let unit = 10_u64.pow(max.max(10).ilog10());
        let mut round = [1, 2, 5]
            .into_iter()
            .map(|times| unit.saturating_mul(times));
        Scale::Linear(
            round
                .find(|top| *top >= max)
                .unwrap_or(unit.saturating_mul(10)),
        )
    }

    /// A logarithmic scale for durations in microseconds, whose top is at least 1 ms.
    fn for_durations(min: u64, max: u64) -> Scale {
        // `top` and `low` are exponents: `max` is rounded up to a power of ten, but no further than
        // 10^10, and `min` is rounded down.
        let top = (max.max(1_000) - 1).ilog10().min(9) + 1;
        let low = min.max(1).ilog10().min(top - 1);
        // A tall axis labels every second power of ten, so it must span an even number of them.
        let decades = top - low;
        let padding = if decades > MAX_AXIS_STEPS {
            decades % 2
        } else {
            0
        };
        Scale::Logarithmic {
            low,
            top: top + padding,
        }
    }

    /// A linear scale from 0 to the next power of two, and at least 1 KiB.
    fn for_bytes(_: u64, max: u64) -> Scale {
        Scale::Linear(max.clamp(1 << 10, 1 << 62).next_power_of_two())
    }

    /// A value's position as a fraction of the chart's height, or `None` if it is not plotted.
    fn height(self, value: u64) -> Option<f64> {
        match self {
            Scale::Linear(top) => Some(value as f64 / top as f64),
            Scale::Logarithmic { .. } if value == 0 => None,
            Scale::Logarithmic { low, top } => {
                let power = (value as f64).log10();
                Some((power - f64::from(low)) / f64::from(top - low))
            }
        }
    }

    /// The evenly spaced values that are labeled on the axis, from the bottom to the top.
    fn ticks(self) -> Vec<u64> {
        match self {
            Scale::Linear(top) => vec![0, top / 2, top],
            Scale::Logarithmic { low, top } => {
                let step = (top - low).div_ceil(MAX_AXIS_STEPS) as usize;
                (low..=top)
                    .step_by(step)
                    .map(|power| 10_u64.pow(power))
                    .collect()
            }
        }
    }
}

/// Draws a line and the area below it. Coordinates are fractions of the chart; `None` is a gap.
pub fn line(class: &'static str, points: &mut dyn Iterator<Item = Option<(f64, f64)>>) -> Html {
    let mut line = String::new();
    let mut area = String::new();
    let mut is_in_segment = false;
    // The final `None` closes the last segment's area.
    for point in points.chain([None]) {
        if let Some((x, y)) = point {
            let x = (x * VIEW_BOX_SIZE) as i32;
            let y = ((1.0 - y) * VIEW_BOX_SIZE) as i32;
            if !is_in_segment {
                // Start a new segment. The line has round caps, so a lone point is drawn as a dot.
                let _ = write!(line, "M{x} {y}");
                let _ = write!(area, "M{x} 1000");
            }
            let _ = write!(line, "L{x} {y}");
            let _ = write!(area, "L{x} {y}");
        } else if is_in_segment {
            // Close the area: go down to the chart's bottom edge, at y = 1000, and back to its start.
            area.push_str("V1000Z");
        }
        is_in_segment = point.is_some();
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
    /// The label shown next to the value. May be empty.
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
        scale: Scale::for_durations,
        format: format_latency,
    };
    [
        Chart {
            id: "curve-requests",
            title: t!("chart.requests"),
            series: vec![
                series("failed", t!("chart.failed"), |sample: &MetricsSample| {
                    sample.failed
                }),
                series("filled", "", |sample| sample.requests),
            ],
            scale: |_, max| Scale::up_to(max),
            format: grouped,
        },
        latency(
            "curve-latency",
            t!("chart.latency"),
            |sample| sample.latency_percentiles.0,
            |sample| sample.latency_percentiles.1,
        ),
        latency(
            "curve-sync",
            t!("chart.fsync"),
            |sample| sample.sync_percentiles.0,
            |sample| sample.sync_percentiles.1,
        ),
        Chart {
            id: "curve-store",
            title: t!("chart.store"),
            series: vec![series("filled", "", |sample| sample.bytes)],
            scale: Scale::for_bytes,
            format: format_size,
        },
    ]
}

fn format_latency(micros: u64) -> String {
    match micros {
        0..100 => format!("{micros} \u{b5}s"),
        _ => format_duration(micros).replace(".0 ", " "),
    }
}

/// What all charts share.
struct Plot<'a> {
    props: &'a ConsoleProps,
    /// The charts' time span, with the elections, faults and recoveries to mark in it.
    overview: Overview,
    /// The samples in that span.
    samples: &'a [MetricsSample],
    /// The time under the pointer, or else the past time being viewed.
    selected: Option<u64>,
    /// Receives the pointer's position as a fraction of a chart's width, or `None` when it leaves.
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
                <span><i class="mark commit" />{ t!("chart.membership") }</span>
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
        let cached = &props.stats;
        let mut overview = props.live_timeline.overview.clone();
        if let Some(span) = console.span {
            // While an earlier time is being viewed, center the charts on that time.
            let centered = props.live_timeline.cursor.map(|at| at + span / 2);
            overview.to = overview.to.min(centered.unwrap_or(u64::MAX));
            overview.from = overview.to.saturating_sub(span);
            overview
                .marks
                .retain(|mark| (overview.from..=overview.to).contains(&mark.at));
        }
        // Include an extra second on each side, so that lines reach the edges.
        let all = cached
            .stats
            .as_ref()
            .map_or(&[][..], |stats| &stats.seconds);
        let first =
            all.partition_point(|sample| cached.timeline_time(sample) + 1_000_000 < overview.from);
        let end =
            all.partition_point(|sample| cached.timeline_time(sample) <= overview.to + 1_000_000);
        let pointed = console
            .pointer
            .map(|x| moment_at(overview.from, overview.to, x));
        Plot {
            props,
            samples: &all[first..end.max(first)],
            selected: pointed.or(props.live_timeline.cursor),
            overview,
            on_point,
        }
    }

    /// The position of a moment, as a fraction of the width.
    fn x(&self, moment: u64) -> f64 {
        (moment as f64 - self.overview.from as f64)
            / (self.overview.to - self.overview.from).max(1) as f64
    }

    /// The sample whose values the legends show. It is the last one that began by the selected
    /// time, unless that is too long ago.
    fn legend_sample(&self) -> Option<&MetricsSample> {
        let cached = &self.props.stats;
        let shown_time = self.selected.unwrap_or(self.overview.to);
        let sample = self
            .samples
            .iter()
            .rfind(|sample| cached.timeline_time(sample) <= shown_time + 500_000);
        sample.filter(|sample| cached.timeline_time(sample) + MAX_SAMPLE_AGE > shown_time)
    }

    /// Renders one chart with its legend, axes and marks. Clicking on it seeks to that time.
    fn figure(&self, chart: &Chart) -> Html {
        let values = chart
            .series
            .iter()
            .flat_map(|series| self.samples.iter().map(series.value));
        let min = values.clone().filter(|value| *value > 0).min();
        // Only latency scales use the minimum. Without data, they start at 100 µs.
        let scale = (chart.scale)(min.unwrap_or(100), values.max().unwrap_or(0));
        let ticks = scale.ticks();
        let legend_entry = |series: &Series| {
            // The legend lists failures only if the chart shows any.
            let is_plotted = series.class != "failed"
                || self.samples.iter().any(|sample| (series.value)(sample) > 0);
            let value = self.legend_sample().map(series.value);
            let value = value.filter(|value| scale.height(*value).is_some());
            is_plotted.then(|| html! {
                <span class={series.class}>{ series.name }{ " " }
                    if let Some(value) = value { <b>{ (chart.format)(value) }</b> } else { <em>{ t!("chart.no_data") }</em> }
                </span>
            })
        };
        let from = self.overview.from;
        let to = self.overview.to;
        let onclick = self.props.dispatch.filter_reform(move |event: MouseEvent| {
            Some(Action::SeekTime(moment_at(
                from,
                to,
                pointer_fraction(&event)?,
            )))
        });
        // Axis labels give the time before the present, rounded to seconds.
        let tick = |at: u64| match (self.props.live_timeline.overview.to - at + 500_000) / 1_000_000
        {
            0 => t!("chart.now").to_string(),
            seconds => format!("\u{2212}{}:{:02}", seconds / 60, seconds % 60),
        };
        html! {
            <figure id={chart.id}>
                <figcaption><h2>{ chart.title }</h2>{ for chart.series.iter().rev().filter_map(legend_entry) }</figcaption>
                <p class="scale">{ for ticks.iter().rev().map(|value| html! { <span>{ (chart.format)(*value) }</span> }) }</p>
                <div class="plot" style={format!("--steps:{}", ticks.len() - 1)}
                    onpointermove={self.on_point.reform(|event: PointerEvent| pointer_fraction(&event))}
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
        for (index, sample) in self.samples.iter().enumerate() {
            // Break the line at gaps. A busy node may skip a single sample, which is not a gap.
            if index > 0 && sample.at > self.samples[index - 1].at + 2 {
                points.push(None);
            }
            let time = self.props.stats.timeline_time(sample);
            let value = (series.value)(sample);
            // The line of failed requests is drawn only for the seconds in which some failed.
            let is_plotted = series.class != "failed" || value > 0;
            let height = scale.height(value).filter(|_| is_plotted);
            // After a gap, start half a second early, so that a lone sample is a visible dash.
            let follows_gap = matches!(points.last(), None | Some(None));
            if let Some(y) = height.filter(|_| follows_gap) {
                points.push(Some((self.x(time.saturating_sub(500_000)), y)));
            }
            points.push(height.map(|y| (self.x(time), y)));
        }
        line(series.class, &mut points.into_iter())
    }

    /// An election's mark opens its replay, if it has one. Other marks go to their moment.
    fn marks(&self) -> Vec<Html> {
        let mut row = lanes::MarkerRow::default();
        let mut marks = Vec::new();
        for mark in &self.overview.marks {
            let (class, action) = match mark.kind {
                MarkKind::Election { has_replay: false } => ("leads", Action::SeekTime(mark.at)),
                MarkKind::Election { has_replay: true } => {
                    ("leads", Action::Replay(ReplayAction::Election(mark.at)))
                }
                MarkKind::Fault => ("fault", Action::SeekTime(mark.at)),
                MarkKind::Membership => ("commit", Action::SeekTime(mark.at)),
                MarkKind::Recovery => ("recovery", Action::SeekTime(mark.at)),
            };
            // Skip a mark only if it would overlap the previous mark of the same class.
            let yields_to_other_classes = false;
            if row.try_place(class, self.x(mark.at), yields_to_other_classes) {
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

/// The pointer's position as a fraction of the plot's width.
fn pointer_fraction(event: &MouseEvent) -> Option<f64> {
    let plot = event.target_dyn_into::<Element>()?;
    // Ignore events on a mark, which seeks to its own time.
    let rect = plot
        .class_list()
        .contains("plot")
        .then(|| plot.get_bounding_client_rect())?;
    let fraction = (f64::from(event.client_x()) - rect.left()) / rect.width().max(1.0);
    Some(fraction.clamp(0.0, 1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scales_end_at_round_numbers_beyond_their_data() {
        let tops = [0, 10, 11, 4_999, 5_001].map(|max| Scale::up_to(max).ticks()[2]);
        assert_eq!(tops, [10, 10, 20, 5_000, 10_000]);
        assert_eq!(Scale::for_durations(1_000, 1_000).ticks(), [100, 1_000]);
        assert_eq!(Scale::for_bytes(0, 3 << 20).ticks(), [0, 2 << 20, 4 << 20]);
        assert!(Scale::up_to(u64::MAX).height(u64::MAX) <= Some(1.0));
    }

    #[test]
    fn latency_axis_labels_powers_of_ten() {
        let labels = |min, max| {
            let ticks = Scale::for_durations(min, max).ticks();
            Vec::from_iter(ticks.into_iter().map(format_latency))
        };
        assert_eq!(
            labels(420, 380_000),
            ["0.1 ms", "1 ms", "10 ms", "100 ms", "1 s"]
        );
        // Seven powers of ten do not fit, so every second one is labeled.
        assert_eq!(
            labels(5, 4_000_000),
            ["1 \u{b5}s", "0.1 ms", "10 ms", "1 s", "100 s"]
        );
    }
}
