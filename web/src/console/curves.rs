//! Four curves over the minutes of the timeline, with its marks.

use super::{Console, ConsoleProps, Msg};
use crate::action::Action;
use crate::live::bar::marks;
use crate::panel::{coarse, span};
use crate::units::{DASH, grouped, size};
use raftwerk_wire::figures::Second;
use std::fmt::Write;
use web_sys::Element;
use yew::prelude::*;

/// Width and height of a drawing, in its own units.
const SIDE: f64 = 1_000.0;
/// The newest second that the nodes have recorded is at most this old (microseconds).
const NEWEST: u64 = 4_000_000;

/// The selectable time spans (microseconds). `None` is the whole timeline.
const SPANS: [(&str, Option<u64>); 3] = [
    ("30 s", Some(30_000_000)),
    ("2 min", Some(120_000_000)),
    ("All", None),
];

/// How numbers become heights.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Scale {
    /// From 0 to this number.
    Linear(u64),
    /// Between two powers of ten, since one slow request may take a thousand times longer than the rest.
    /// 0 has no place on it, and means that nothing was timed.
    Powers(u32, u32),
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
        Scale::Powers(least.max(1).ilog10().min(top - 1), top)
    }

    fn of_bytes(_: u64, most: u64) -> Scale {
        Scale::Linear(most.clamp(1 << 10, 1 << 62).next_power_of_two())
    }

    /// As a part of the whole height.
    fn height(self, value: u64) -> Option<f64> {
        match self {
            Scale::Linear(top) => Some(value as f64 / top as f64),
            Scale::Powers(..) if value == 0 => None,
            Scale::Powers(low, top) => {
                let power = (value as f64).log10();
                Some((power - f64::from(low)) / f64::from(top - low))
            }
        }
    }

    /// Its two ends.
    fn ends(self) -> (u64, u64) {
        match self {
            Scale::Linear(top) => (0, top),
            Scale::Powers(low, top) => (10_u64.pow(low), 10_u64.pow(top)),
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

/// One of the curves.
struct Curve {
    id: &'static str,
    name: &'static str,
    /// The main number of a second, and the other one.
    numbers: fn(&Second) -> (u64, u64),
    /// What the other one is; empty if there is none.
    other: &'static str,
    scale: fn(u64, u64) -> Scale,
    words: fn(u64) -> String,
}

const CURVES: [Curve; 4] = [
    Curve {
        id: "curve-requests",
        name: "Requests per second",
        numbers: |second| (second.requests, second.failed),
        other: "failed",
        scale: |_, most| Scale::up_to(most),
        words: grouped,
    },
    Curve {
        id: "curve-latency",
        name: "Latency",
        numbers: |second| second.latency,
        other: "slowest",
        scale: Scale::of_times,
        words: time,
    },
    Curve {
        id: "curve-sync",
        name: "fsync latency",
        numbers: |second| second.sync,
        other: "slowest",
        scale: Scale::of_times,
        words: time,
    },
    Curve {
        id: "curve-store",
        name: "Store size",
        numbers: |second| (second.bytes, 0),
        other: "",
        scale: Scale::of_bytes,
        words: size,
    },
];

fn time(micros: u64) -> String {
    match micros {
        0 => "idle".to_string(),
        1..100 => format!("{micros} \u{b5}s"),
        _ => span(micros).replace(".0 ", " "),
    }
}

/// The curves. Their numbers are those under the pointer, else those of the moment shown.
pub fn curves(props: &ConsoleProps, console: &Console, send: &Callback<Msg>) -> Html {
    let (known, mut strip) = (&props.known, props.reel.strip.clone());
    let (pointer, point, present) = (console.pointer, send.reform(Msg::Point), strip.to);
    if let Some(span) = console.span {
        // In the past, the span is centered on the moment shown.
        strip.to = props
            .reel
            .cursor
            .map_or(present, |at| present.min(at + span / 2));
        strip.from = strip.to.saturating_sub(span);
        strip
            .marks
            .retain(|mark| (strip.from..=strip.to).contains(&mark.at));
    }
    let strip = &strip;
    let tick = |at: u64| match (present - at + 500_000) / 1_000_000 {
        0 => "now".to_string(),
        seconds => format!("\u{2212}{}:{:02}", seconds / 60, seconds % 60),
    };
    let ticks = [strip.from, strip.from.midpoint(strip.to), strip.to].map(tick);
    let (from, length) = (strip.from, (strip.to - strip.from).max(1) as f64);
    let moment = move |part: f64| from + (part * length) as u64;
    let part = |moment: u64| (moment as f64 - from as f64) / length;
    let all = known
        .figures
        .as_ref()
        .map_or(&[][..], |figures| &figures.seconds);
    let seconds = &all[all.partition_point(|one| known.moment(one) + 1_000_000 < from)..];
    let seconds =
        &seconds[..seconds.partition_point(|one| known.moment(one) <= strip.to + 1_000_000)];
    let chosen = pointer.map(moment).or(props.reel.cursor);
    let here = chosen.unwrap_or(strip.to);
    let shown = seconds
        .iter()
        .rfind(|one| known.moment(one) <= here + 500_000);
    let shown = shown.filter(|one| known.moment(one) + NEWEST > here);

    let onpointermove = point.reform(|event: PointerEvent| place(&event));
    let onpointerleave = point.reform(|_| None);
    let seek = move |event: MouseEvent| Some(Action::SeekTime(moment(place(&event)?)));
    let act = props.act.clone();
    let onclick =
        Callback::from(move |event| seek(event).into_iter().for_each(|seek| act.emit(seek)));
    let one = |curve: &Curve| {
        let numbers = || seconds.iter().map(curve.numbers);
        let least = numbers().map(|both| both.0).filter(|main| *main > 0).min();
        let most = numbers().map(|(main, other)| main.max(other)).max();
        let scale = (curve.scale)(least.unwrap_or(100), most.unwrap_or(0));
        let draw = |class, pick: fn((u64, u64)) -> Option<u64>| {
            let mut points = seconds.iter().enumerate().flat_map(|(at, second)| {
                // One second is missed when a node is merely busy.
                let is_after_gap = at > 0 && second.at > seconds[at - 1].at + 2;
                let height = pick((curve.numbers)(second)).and_then(|value| scale.height(value));
                let point = height.map(|height| (part(known.moment(second)), height));
                is_after_gap.then_some(None).into_iter().chain([point])
            });
            line(class, &mut points)
        };
        let now = shown.map(curve.numbers);
        let (low, top) = scale.ends();
        html! {
            <figure id={curve.id}>
                <figcaption>
                    <h2>{ curve.name }</h2>
                    if let Some((_, other @ 1..)) = now {
                        <span class={curve.other}>{ format!("{} {}", curve.other, (curve.words)(other)) }</span>
                    }
                    <b>{ now.map_or(DASH.to_string(), |(main, _)| (curve.words)(main)) }</b>
                </figcaption>
                <div class="plot" onpointermove={&onpointermove} onpointerleave={&onpointerleave}
                    onclick={&onclick}>
                    { draw(curve.other, |(_, other)| Some(other).filter(|other| *other > 0)) }
                    { draw(if low == 0 { "filled" } else { "mean" }, |(main, _)| Some(main)) }
                    <small>{ (curve.words)(top) }</small>
                    if low > 0 { <small class="low">{ (curve.words)(low) }</small> }
                    <div class="marks">{ marks(strip, &props.act) }</div>
                    if let Some(chosen) = chosen {
                        <i class="here" style={format!("left:{:.2}%", 100.0 * part(chosen))} />
                    }
                </div>
                <p class="axis">{ for ticks.iter().map(|tick| html! { <span>{ tick }</span> }) }</p>
            </figure>
        }
    };
    let when =
        chosen.map(|chosen| format!("Values from {} ago", coarse(present.saturating_sub(chosen))));
    let choice = |(name, span): (&str, Option<u64>)| {
        html! {
            <button aria-pressed={(span == console.span).to_string()}
                onclick={send.reform(move |_| Msg::Span(span))}>{ name }</button>
        }
    };
    html! {
        <section id="curves" aria-label="Charts">
            { for CURVES.iter().map(one) }
            <p class="key">
                <span class="segments" role="group" aria-label="Time span">{ for SPANS.map(choice) }</span>
                <span class="grow">{ when.unwrap_or_default() }</span>
                <span><i class="mark leads" />{ "election" }</span>
                <span><i class="mark fault" />{ "fault" }</span>
                <span><i class="mark recovery" />{ "recovery" }</span>
            </p>
        </section>
    }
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
