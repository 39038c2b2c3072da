//! A first-time visitor writes, crashes, partitions, heals and reads, using only visible labels.

use anyhow::{Result, ensure};
use raftwerk_tests::{Browser, FileServer, Raftwerk, Viewport, cli, dist, free_port, until};

/// A phone, without the height that the browser's own bars take.
const PHONE: Viewport = Viewport {
    height: 664,
    ..Viewport::PHONE
};
const LEADER: &str = ":root:not([data-story]) .app .node.leader.up";
const HEALED: &str = "return !document.querySelector('.link.cut')";

/// A browser that is operated only through visible labels, by touch or by mouse.
struct Visitor {
    browser: Browser,
    touch: bool,
}

impl Visitor {
    /// Opens the front page and follows a label in the top bar.
    async fn arrive(url: &str, viewport: Viewport, page: &str) -> Result<Visitor> {
        let browser = crate::history::without_replays(viewport).await?;
        browser.goto(url).await?;
        let visitor = Visitor {
            browser,
            touch: viewport.mobile,
        };
        visitor.press(page).await?;
        visitor.browser.find(LEADER).await?;
        Ok(visitor)
    }

    async fn tap(&self, css: &str) -> Result<()> {
        if self.touch {
            self.browser.tap(css).await
        } else {
            self.browser.click(css).await
        }
    }

    /// Presses the button whose label starts with `label`. It must be visible without scrolling.
    async fn press(&self, label: &str) -> Result<()> {
        let find = format!(
            "document.querySelector('[data-found]')?.removeAttribute('data-found'); \
             return [...document.querySelectorAll('button:enabled:not([aria-disabled])')].findLast(button => {{ \
                const {{x, y, width, height}} = button.getBoundingClientRect(); \
                return button.innerText.startsWith('{label}') \
                    && button.contains(document.elementFromPoint(x + width / 2, y + height / 2)) \
             }})?.toggleAttribute('data-found')"
        );
        self.browser.wait_for(&find).await?;
        self.tap("[data-found]").await
    }

    /// Waits until exactly one button on the screen is highlighted, apart from Play, and presses it.
    async fn press_highlighted(&self, label: &str) -> Result<()> {
        let find = format!(
            "document.querySelector('[data-found]')?.removeAttribute('data-found'); \
             const found = [...document.querySelectorAll('.primary:not(#play)')].filter(button => {{ \
                const {{x, y, width, height}} = button.getBoundingClientRect(); \
                return button.contains(document.elementFromPoint(x + width / 2, y + height / 2)) }}); \
             return found.length === 1 && found[0].innerText.includes('{label}') \
                && found[0].toggleAttribute('data-found')"
        );
        self.browser.wait_for(&find).await?;
        self.tap("[data-found]").await
    }

    /// Waits until the headline or a row has this text, and is neither clipped nor covered.
    async fn wait_until_readable(&self, text: &str) -> Result<()> {
        let is_in_view = format!(
            "return [...document.querySelectorAll('.situation > *, .feed .sentence')].some(text => {{ \
                const {{x, width, bottom}} = text.getBoundingClientRect(); \
                return text.textContent.includes('{text}') && text.scrollHeight <= text.clientHeight + 1 \
                    && text.contains(document.elementFromPoint(x + width / 2, bottom - 3)) }})"
        );
        self.browser.wait_for(&is_in_view).await.map(drop)
    }

    async fn wait_for_stage_text(&self, text: &str) -> Result<()> {
        self.browser.wait_for_text(".stage", text).await
    }

    /// The steps that follow the write. `value` is how the page shows the result of the read.
    async fn inject_faults_and_read(&mut self, value: &str) -> Result<()> {
        // The playground has a client on the stage, and Live has only the feed.
        let results = ".playground .stage, .is-live .feed";
        self.browser.wait_for_text(results, " wrote ").await?;
        self.press("Crash").await?;
        self.browser.find(".node.crashed").await?;
        // In Live, the sentence soon continues with who took over.
        self.wait_for_stage_text("is down").await?;
        self.browser.find(LEADER).await?;
        self.press("Partition").await?;
        self.press("Cut off").await?;
        self.browser.find(".island.quorum").await?;
        self.browser.find(".island:not(.quorum)").await?;
        self.press("Heal").await?;
        self.browser.wait_for(HEALED).await?;
        // Only the playground suggests steps.
        self.browser
            .find(".is-live #identity[data-health=Degraded], [data-action=read].primary")
            .await?;
        self.press("Read").await?;
        self.browser.wait_for_text(results, value).await?;
        self.browser.find(".stage:not(.sliding)").await?;
        self.tap(".node.crashed .restart").await?;
        self.browser
            .wait_for("return document.querySelectorAll('.node.up').length === 5")
            .await?;
        self.browser.ensure_no_console_errors().await
    }
}

/// Checks that the playground is uncluttered, and then runs the first-visit steps in it.
async fn playground(viewport: Viewport) -> Result<()> {
    let server = FileServer::start(&dist())?;
    let mut visitor = Visitor::arrive(&server.url(), viewport, "Playground").await?;
    // The action bar takes the focus when the page opens, but only its buttons and fields are controls.
    let layout = "const area = css => (e => e.offsetWidth * e.offsetHeight)(document.querySelector(css)); \
        const controls = [...document.querySelectorAll('a, button, input, select, summary, [tabindex]')] \
            .filter(one => one.checkVisibility() && !one.matches('.action-bar, .node, .log-name, .feed *, .edge *, .tools *')); \
        return [controls.length, (area('.stage-card') + area('.logs-card')) / area('body')]";
    let (controls, share): (u32, f64) =
        serde_json::from_value(visitor.browser.script(layout).await?)?;
    ensure!(
        controls <= 30,
        "{controls} controls besides the nodes and the feed"
    );
    ensure!(share >= 0.6, "stage and logs fill {share} of the window");
    visitor.press("Write").await?;
    visitor.inject_faults_and_read("read x=1").await
}

/// Presses only the highlighted button, from the start page into the course. Each outcome and its
/// reason must be in view.
async fn follow_hints(viewport: Viewport) -> Result<()> {
    let server = FileServer::start(&dist())?;
    let mut visitor = Visitor {
        browser: Browser::open(viewport).await?,
        touch: viewport.mobile,
    };
    visitor.browser.goto(&server.url()).await?;
    visitor.press_highlighted("playground").await?;
    visitor.wait_until_readable("Each circle is a node").await?;
    let browser = &visitor.browser;
    // Native tests cover the pace of the default speed.
    for _ in 0..6 {
        browser.press("=").await?;
    }
    for (button, outcome) in [
        ("Write", "x=1 is committed, because a majority stored it"),
        ("Crash S5", "timed out, and a majority elected it"),
        ("Partition", "choose which ones"),
        ("Cut off", "Two leaders"),
        ("Write to S", "reaches only 1 of 5 nodes"),
        ("Heal", "No majority acknowledged entry x=2"),
        ("Read", "reads x=1, after a majority confirmed"),
    ] {
        visitor.press_highlighted(button).await?;
        visitor.wait_until_readable(outcome).await?;
    }
    for conclusion in ["x=1 survived, and x=2 did not", "x=1 was committed, so"] {
        visitor.wait_until_readable(conclusion).await?;
    }
    visitor.press_highlighted("Learn why").await?;
    browser
        .wait_for_text("#lesson h2", "The network breaks")
        .await?;
    let press = "if (document.querySelector('#lesson-next')) return true; \
        document.querySelector('#lesson :is(.ask.open button, .primary)')?.click()";
    browser.wait_for(press).await?;
    browser
        .wait_for_text("#lesson .said", "x = 2 is gone")
        .await?;
    visitor.press_highlighted("Be a node").await?;
    browser.find("#decision-facts").await?;
    visitor.browser.ensure_no_console_errors().await
}

#[tokio::test]
async fn highlighted_buttons_lead_into_the_course_on_a_laptop() -> Result<()> {
    follow_hints(Viewport {
        width: 1366,
        height: 650,
        mobile: false,
    })
    .await
}

#[tokio::test]
async fn highlighted_buttons_lead_into_the_course_on_a_phone() -> Result<()> {
    follow_hints(PHONE).await
}

/// Starts a five-node cluster and opens its Live page.
async fn arrive_live(viewport: Viewport) -> Result<(Raftwerk, String, Visitor)> {
    let port = free_port()?;
    let line = format!("play --no-open --nodes 5 --port {port} --data {{dir}}/data");
    let play = Raftwerk::start(&Vec::from_iter(line.split(' ')))?;
    let url = format!("http://127.0.0.1:{port}");
    until("a leader", async || Ok(crate::history::leader(&url).ok())).await?;
    let visitor = Visitor::arrive(&url, viewport, "Live").await?;
    visitor
        .browser
        .wait_for_text("#identity", "Healthy")
        .await?;
    Ok((play, url, visitor))
}

async fn live(viewport: Viewport) -> Result<()> {
    let (_play, url, mut visitor) = arrive_live(viewport).await?;
    crate::own_nodes::wait_for_key(&visitor.browser, "demo/x").await?;
    visitor.press("Write").await?;
    visitor.press("Unlock and continue").await?;
    // `demo/x` is the key that the Write and Read buttons use in a live cluster.
    visitor.inject_faults_and_read("read demo/x: 1").await?;
    ensure!(cli(&url, &["get", "demo/x"])? == "1");
    // The next write has a different value, or reading it back would prove nothing.
    visitor.press("Write").await?;
    visitor.browser.wait_for_text(".feed", "demo/x=2").await
}

#[tokio::test]
async fn playground_on_a_desktop() -> Result<()> {
    playground(Viewport::DESKTOP).await
}

#[tokio::test]
async fn playground_on_a_phone() -> Result<()> {
    playground(PHONE).await
}

#[tokio::test]
async fn live_on_a_desktop() -> Result<()> {
    live(Viewport::DESKTOP).await
}

#[tokio::test]
async fn live_on_a_phone() -> Result<()> {
    live(PHONE).await
}

#[tokio::test]
async fn a_heal_waits_for_the_partition_before_it() -> Result<()> {
    let (_play, _, visitor) = arrive_live(Viewport::DESKTOP).await?;
    let browser = &visitor.browser;
    // Delay the response to the first fault request until the test calls `release()`.
    let delay_first_fault = "const send = fetch, held = new Promise(done => window.release = done); \
        window.faults = 0; \
        window.fetch = async (to, options) => { \
            const first = (to.url ?? to).includes('chaos') && ++faults === 1; \
            const response = await send(to, options); \
            if (first) await held; \
            return response }";
    browser.script(delay_first_fault).await?;
    for label in ["Unlock changes", "Partition", "Cut off", "Heal"] {
        visitor.press(label).await?;
    }
    // The heal must not be sent while the partition request is outstanding.
    ensure!(browser.script("return faults").await? == 1);
    browser.script("release()").await?;
    browser.wait_for(HEALED).await.map(drop)
}

#[tokio::test]
async fn a_swipe_partitions_and_a_tap_on_the_cut_heals() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let visitor = Visitor::arrive(&server.url(), Viewport::DESKTOP, "Playground").await?;
    let browser = &visitor.browser;
    browser.find("#rules-paper[aria-pressed=true]").await?;
    visitor.press("Production").await?;
    let (x, y) = browser.center(".board").await?;
    browser
        .drag((x - 380.0, y + 30.0), (x + 380.0, y + 30.0))
        .await?;
    // The swipe passes just below the center, which cuts off S3 and S4.
    browser.find("[data-group='34']").await?;
    visitor.wait_for_stage_text("pre-vote").await?;
    browser.find(".stage:not(.sliding)").await?;
    visitor.tap(".divide").await?;
    browser.wait_for(HEALED).await.map(drop)
}

#[tokio::test]
async fn panels_open_for_a_released_link_and_stay_open_on_request() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let visitor = Visitor::arrive(&server.url(), Viewport::DESKTOP, "Playground").await?;
    let browser = &visitor.browser;
    let playground = server.url() + "?mode=playground";
    // This run was shared by a released version. The simulator's tests pin its fingerprint.
    let run = "2BQcAAQACZJSTIhYBAQABeAExhwHZpCcAAQChAQABoQHlyiu-6KH6CQAAcv_Qzw";
    browser
        .goto(&format!("{playground}&select=S1#run={run}"))
        .await?;
    browser
        .wait_for_text("body", "S5 leads term 1, and x=1 is committed")
        .await?;
    browser.wait_for_text("#inspector", "S1").await?;
    browser.goto(&playground).await?;
    browser.find(".feed").await?;
    visitor.press("Inspect").await?;
    browser.goto(&playground).await?;
    browser.find("#inspector").await.map(drop)
}

#[tokio::test]
async fn figure_2_opens_beside_the_stage_and_is_remembered() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let visitor = Visitor::arrive(&server.url(), Viewport::DESKTOP, "Playground").await?;
    visitor.press("Figure 2").await?;
    visitor
        .browser
        .goto(&(server.url() + "?mode=playground"))
        .await?;
    visitor.browser.find(".side-card .figure2").await?;
    visitor.press("Write").await?;
    visitor.wait_for_stage_text("committed").await
}

#[tokio::test]
async fn feed_describes_a_write_and_steps_one_event_at_a_time() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let visitor = Visitor::arrive(&server.url(), Viewport::DESKTOP, "Playground").await?;
    let browser = &visitor.browser;
    let settled = "return document.querySelectorAll('.cell.committed').length === 5";
    browser.wait_for(settled).await?;
    visitor.press("Write").await?;
    browser
        .wait_for_text(".feed .newest > .sentence", "x=1 is committed")
        .await?;
    browser
        .click(".feed .newest .show-steps[aria-expanded=false]")
        .await?;
    for sentence in ["sends x=1", "appends x=1", "commits x=1", "x=1 is written"] {
        browser.wait_for_text(".feed", sentence).await?;
    }
    let appended = "const line = [...document.querySelectorAll('.feed .sentence')] \
        .find(line => line.textContent.includes('appends x=1')); line.click()";
    browser.script(appended).await?;
    browser
        .wait_for_text(".feed .latest", "appends x=1")
        .await?;
    browser.find(".node.leader.named").await?;
    browser.wait_for_text(".cell.named", "x=1").await?;
    visitor.press("Step").await?;
    browser.wait_for_text(".feed .latest", "adds x=1").await?;
    visitor.press("Back").await?;
    browser
        .wait_for_text(".feed .latest", "appends x=1")
        .await?;
    browser.click(".feed .latest .ask-why").await?;
    browser.find(".feed .reason.open .chain").await.map(drop)
}
