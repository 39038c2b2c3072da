//! Outlines around the voters whose majority a membership change still needs.

use super::geometry::{Geometry, Point};
use super::hull;
use crate::model::membership::VoterSet;
use yew::prelude::*;

#[derive(Properties, PartialEq)]
pub struct QuorumsProps {
    pub geometry: Geometry,
    pub voter_sets: Vec<VoterSet>,
    /// The current language, so that changing it redraws the text.
    pub lang: &'static str,
}

/// One outline per set of voters. Its count is in an upper corner, which the ring leaves empty.
#[function_component]
pub fn Quorums(props: &QuorumsProps) -> Html {
    let geometry = &props.geometry;
    let outline = |(index, voter_set): (usize, &VoterSet)| {
        let points: Vec<Point> = voter_set
            .nodes
            .iter()
            .filter_map(|id| geometry.node_center(*id))
            .collect();
        // In joint consensus, nest the second outline inside the first and label it on the right.
        let margin = geometry.radius + 7.0 - 4.0 * index as f64;
        // The legend is in a top corner of the stage, underlined by an SVG path of 56 pixels.
        let (x, legend_line, anchor) = match index {
            0 => (2.0, "M0 16H56", "start"),
            _ => (geometry.width - 2.0, "M0 16H-56", "end"),
        };
        html! {
            <g key={voter_set.name} class={classes!("hull", voter_set.is_reached().then_some("quorum"))}
                data-half={voter_set.name} data-quorum={voter_set.is_reached().to_string()}>
                <path class="outline" d={hull::outline(&hull::corners(&points), margin)} />
                <g class={classes!("sum", anchor)} transform={format!("translate({x:.0} 4)")}>
                    <text y="9">{ voter_set.to_string() }</text>
                    <path d={legend_line} />
                </g>
            </g>
        }
    };
    html! { <g>{ for props.voter_sets.iter().enumerate().map(outline) }</g> }
}
