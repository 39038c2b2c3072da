//! The layout of a caption, the stage and a side panel. The story, lessons, presentations and
//! embeds share it, and differ only in their style sheets.

use yew::prelude::*;

/// The parts of the layout.
pub struct Figure {
    /// The caption and its buttons.
    pub caption: Html,
    /// The cluster diagram.
    pub stage: Html,
    /// The logs or the space-time diagram, unless they are empty.
    pub side_panel: Option<Html>,
    /// The number of nodes, which determines the height of the logs.
    pub nodes: usize,
    pub playing: bool,
    /// Whether the figure ignores keyboard and pointer input.
    pub inert: bool,
}

impl Figure {
    pub fn view(self) -> Html {
        html! {
            <div class={classes!("figure", self.playing.then_some("playing"))}>
                { self.caption }
                <div class="picture" inert={self.inert} style={format!("--rows:{}", self.nodes)}>
                    <section class="center">{ self.stage }</section>
                    if let Some(panel) = self.side_panel { <section class="beside">{ panel }</section> }
                </div>
            </div>
        }
    }
}
