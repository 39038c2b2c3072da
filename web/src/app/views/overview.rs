//! The playground's default view: the cluster and its logs, without panels.

use crate::app::App;
use crate::text::t;
use yew::prelude::*;

impl App {
    pub(super) fn overview(&self, ctx: &Context<Self>) -> Html {
        let content = html! { <>
            <>{ self.banners() }{ self.notice() }</>
            <main style={format!("--rows:{}", self.feed.view.nodes.len())}>
                { self.stage() }
                <section class="beside"><h2>{ t!("panel.logs") }</h2>{ self.large_logs() }</section>
                { self.figure2_aside() }
            </main>
            <footer>{ self.time() }</footer>
        </> };
        self.frame(ctx, classes!("overview"), content)
    }
}
