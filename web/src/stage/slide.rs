//! Keeps the layout up to date, and slides the nodes into and out of islands.

use super::geometry::{Contents, LabelSize, Point};
use super::{Msg, Stage, clients, islands};
use crate::base::browser::real_now;
use gloo_render::request_animation_frame;
use yew::prelude::*;

/// A larger stage is laid out at this size and then scaled up, text included.
const NATURAL_SIZE: (f64, f64) = (860.0, 600.0);
/// The natural size in presentation mode.
const LARGE_NATURAL_SIZE: (f64, f64) = (520.0, 440.0);
/// How long nodes take to slide into or out of islands (milliseconds).
const SLIDE_MS: f64 = 550.0;

impl Stage {
    /// Updates the layout if the stage's contents have changed, or if `force` is set.
    pub(super) fn lay_out(&mut self, ctx: &Context<Self>, force: bool) {
        let props = ctx.props();
        let (width, height) = self.size;
        let natural = if props.large {
            LARGE_NATURAL_SIZE
        } else {
            NATURAL_SIZE
        };
        self.scale = (width / natural.0).min(height / natural.1).clamp(1.0, 3.0);
        self.islands = islands::of(&props.view);
        let has_addresses = props
            .display
            .labels
            .values()
            .any(|label| label.address.is_some());
        let contents = Contents {
            max_labels: if has_addresses {
                LabelSize::WithAddress
            } else {
                LabelSize::Full
            },
            nodes: props.view.nodes.iter().map(|card| card.id).collect(),
            islands: self
                .islands
                .iter()
                .map(|group| group.nodes.clone())
                .collect(),
            clients: if props.display.clients {
                clients::visible(&props.view, props.display.is_lesson)
            } else {
                Vec::new()
            },
        };
        if !force && contents == self.contents {
            return;
        }
        // Animate only a change of partition.
        if !force && !props.reduced_motion && contents.islands != self.contents.islands {
            self.start_slide(ctx);
        }
        self.final_geometry = self.final_geometry.next(
            (width / self.scale, height / self.scale),
            &contents,
            &props.layout,
        );
        self.contents = contents;
        self.blend();
    }

    /// Slides a released node from `at` to its place.
    pub(super) fn slide_from(&mut self, ctx: &Context<Self>, node: u64, at: Point) {
        let at = self.geometry.keep_on_stage(at);
        if !ctx.props().reduced_motion
            && let Some(slot) = self.geometry.slots.iter_mut().find(|slot| slot.id == node)
        {
            slot.at = at;
            self.start_slide(ctx);
        }
    }

    fn start_slide(&mut self, ctx: &Context<Self>) {
        // A running slide has already requested its next frame.
        if self
            .slide
            .replace((self.geometry.clone(), real_now()))
            .is_none()
        {
            self.request_slide_frame(ctx);
        }
    }

    pub(super) fn advance_slide(&mut self, ctx: &Context<Self>) {
        self.slide
            .take_if(|(_, start)| real_now() - *start >= SLIDE_MS);
        self.blend();
        if self.slide.is_some() {
            self.request_slide_frame(ctx);
        }
    }

    fn request_slide_frame(&mut self, ctx: &Context<Self>) {
        let link = ctx.link().clone();
        let on_frame = move |_| link.send_message(Msg::Slide);
        self.slide_frame = Some(request_animation_frame(on_frame));
    }

    /// Sets the on-screen layout from the slide's progress, with smoothstep easing.
    fn blend(&mut self) {
        self.geometry = match &self.slide {
            Some((from, start)) => {
                let t = ((real_now() - start) / SLIDE_MS).clamp(0.0, 1.0);
                self.final_geometry.blend(from, t * t * (3.0 - 2.0 * t))
            }
            None => self.final_geometry.clone(),
        };
    }
}
