//! A figure: the stage, the logs beside it, and the words about them. The story, a lesson, a
//! presentation and an article all draw this; only their style sheets differ.

use yew::prelude::*;

/// What a figure is made of.
pub struct Figure {
    /// What is said about this moment, with the buttons that lead on.
    pub words: Html,
    /// The cluster.
    pub stage: Html,
    /// The logs or the space-time diagram, if there is something to see in them.
    pub beside: Option<Html>,
    /// How many nodes there are, so that each log gets its room.
    pub nodes: usize,
    /// Whether time runs.
    pub playing: bool,
    /// Whether the picture is only looked at, so that keys and fingers pass over it.
    pub inert: bool,
}

impl Figure {
    /// Draws it.
    pub fn view(self) -> Html {
        html! {
            <div class={classes!("figure", self.playing.then_some("playing"))}>
                { self.words }
                <div class="picture" inert={self.inert} style={format!("--rows:{}", self.nodes)}>
                    <section class="center">{ self.stage }</section>
                    if let Some(beside) = self.beside { <section class="beside">{ beside }</section> }
                </div>
            </div>
        }
    }
}
