//! Draws the client and the writes. A write rests beside each replica whose log holds it, as it looks
//! in that log. The style sheet animates its way there: from the axis to the leader, and on to the
//! followers. That takes longer than the write does, which is over within a few ticks.

use super::RangesProps;
use super::layout::{Layout, fit, px, text_width, translate};
use crate::base::palette::term_class;
use crate::base::text::t;
use crate::model::display::truncate;
use crate::source::ranges::facts::read_result;
use crate::source::ranges::{EntryCopy, Write};
use raftwerk_wire::view::OperationView;
use yew::prelude::*;

/// A lower row or a narrower column has no room for a write's label.
const MIN_LABELED_ROW: f64 = 40.0;
const MIN_LABELED_COLUMN: f64 = 70.0;
const MAX_CLIENT_LABEL_CHARS: usize = 24;

impl RangesProps {
    pub(super) fn writes(&self, layout: &Layout) -> Html {
        let all = &self.scene.writes;
        // Writes to one group would cover each other. The user's win, and then the newest.
        let rank = |write: &Write| (write.label.is_some(), write.id);
        let is_covered = |write: &Write| {
            all.iter()
                .any(|other| other.group == write.group && rank(other) > rank(write))
        };
        let shown = all.iter().filter(|write| !is_covered(write));
        html! { <g class="writes">{ for shown.filter_map(|write| self.write(layout, write)) }</g> }
    }

    fn write(&self, layout: &Layout, write: &Write) -> Option<Html> {
        let group = self.scene.group(write.group)?;
        let column = layout.column(write.group)?;
        let key_x = write
            .key
            .as_ref()
            .and_then(|key| layout.segment_of(key))
            .unwrap_or(column)
            .center();
        let leader_y = self
            .scene
            .leader(group)
            .and_then(|leader| layout.row(leader.node));
        let radius = layout.radius(column);
        let has_room = layout.row_height >= MIN_LABELED_ROW && column.width >= MIN_LABELED_COLUMN;
        let label = write
            .label
            .as_ref()
            .filter(|_| has_room)
            .map(|label| fit(label, column.width.min(120.0) - 20.0, 12.0));
        let side = radius.clamp(3.0, 11.0);
        let (width, height, x, offset) = match &label {
            Some(label) => (
                text_width(label, 12.0) + 14.0,
                20.0,
                column.center(),
                radius + 2.0,
            ),
            None => (side, side, column.center() + 0.8 * radius, 0.6 * radius),
        };
        let copy = |copy: &EntryCopy| {
            let row = layout.row(copy.node)?;
            let y = row + offset;
            let relay = leader_y.filter(|leader| *leader != row);
            let (from_x, from_y) =
                relay.map_or((key_x - x, layout.axis_y - y), |leader| (0.0, leader - row));
            let class = classes!(
                "copy",
                term_class(copy.term),
                copy.is_committed.then_some("committed"),
                relay.map(|_| "relayed")
            );
            Some(html! {
                <g key={copy.node.0} transform={translate(x, y)} data-copy={copy.node.to_string()}>
                    <g {class} style={format!("--from-x:{from_x:.1}px;--from-y:{from_y:.1}px")}>
                        <rect x={px(-width / 2.0)} y={px(-height / 2.0)} width={px(width)} height={px(height)} rx={px(0.3 * height)} />
                        if let Some(label) = &label { <text y="4">{ label }</text> }
                    </g>
                </g>
            })
        };
        Some(html! {
            <g key={format!("{}-{}", write.id, write.group.0)} class="trip" data-key={write.key.clone()} data-to={group.name.clone()} translate="no">
                if write.key.is_some() { <circle class="key" cx={px(key_x)} cy={px(layout.axis_y)} r="3.5" /> }
                <g>{ for write.copies.iter().filter_map(copy) }</g>
            </g>
        })
    }

    /// The client with its latest request, above the request's key.
    pub(super) fn client(&self, layout: &Layout) -> Option<Html> {
        let (key, operation) = self.scene.request.as_ref()?;
        let key_x = layout.segment_of(key)?.center();
        let status = client_status(operation);
        let name = t!("client.name");
        let (height, font_size) = if layout.is_low {
            (22.0, 12.0)
        } else {
            (36.0, 14.0)
        };
        let width = text_width(&format!("{name} {status}"), font_size) + 20.0;
        let x = key_x
            .min(layout.width - width / 2.0 - 1.0)
            .max(width / 2.0 + 1.0);
        let outcome = operation
            .outcome
            .clone()
            .unwrap_or_else(|| "waits".to_string());
        Some(html! {
            <g class="requester" data-outcome={outcome}>
                <path d={format!("M{key_x:.1} {:.1}V{:.1}", height + 1.0, layout.axis_y)} />
                <circle cx={px(key_x)} cy={px(layout.axis_y)} r="5.5" />
                <rect x={px(x - width / 2.0)} y="1" width={px(width)} height={px(height)} rx="10" />
                <text x={px(x)} y={px(1.0 + height / 2.0 + 0.35 * font_size)}>{ format!("{name} {status}") }</text>
            </g>
        })
    }
}

fn client_status(operation: &OperationView) -> String {
    let label = truncate(&operation.label, MAX_CLIENT_LABEL_CHARS);
    let is_read = operation.mode.is_some();
    match (operation.outcome.as_deref(), read_result(operation)) {
        (None, _) if is_read => t!("ranges.client-reading", label),
        (None, _) => t!("ranges.client-writing", label),
        (Some("ok"), Some(read)) => t!(
            "ranges.client-read",
            result = truncate(read, MAX_CLIENT_LABEL_CHARS)
        ),
        (Some("ok"), None) => t!("ranges.client-wrote", label),
        _ if is_read => t!("ranges.client-not-read", label),
        (Some("failed"), _) => t!("ranges.client-failed", label),
        _ => t!("ranges.client-unknown", label),
    }
}
