//! Records the README's animation, and takes the link preview and the manual's screenshots.
//! `cargo xtask screenshots` runs it.

use anyhow::{Context, Result, bail, ensure};
use raftwerk_tests::{
    Browser, FileServer, Raftwerk, Viewport, binary, dist, free_port, root, until_true,
};
use serde_json::json;
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

const FRAMES_PER_SECOND: usize = 20;
/// How long each result stays on screen.
const RESULT_SECONDS: usize = 2;
/// A step that takes longer is stuck.
const MAX_FRAMES: usize = 30 * FRAMES_PER_SECOND;

/// The playground buttons to press, each with a JavaScript condition that holds once its effect is
/// visible. `count(css)` counts elements, and `holding(text)` counts the nodes with that state.
type Steps = [(&'static str, &'static str)];

const ANIMATION: &Steps = &[
    ("write", "holding('x=1') === 5"),
    (
        "crash",
        "count('.node.leader') === 1 && !count('.cell.pending')",
    ),
    // A partition takes two buttons: one selects the nodes (`.caught`), and one cuts them off.
    ("partition", "count('.node.caught') === 1"),
    ("cut-off", "count('.island') && !count('.sliding')"),
    (
        "write",
        "count('.node.leader') === 2 && count('.cell.conflict')",
    ),
    (
        "heal",
        "!count('.cell.pending') && count('.node.leader') === 1",
    ),
];
/// The steps that lead to two leaders with conflicting logs, for the still pictures. Each is a
/// button and the condition to wait for. `.caught` nodes are selected for a partition, an `.island`
/// is a side of one, `.sliding` nodes are still moving, and a `.cell` is a log entry.
const TWO_LEADERS: &Steps = &[
    ("write", "holding('x=1') === 5"),
    ("partition", "count('.node.caught')"),
    ("cut-off", "count('.island') && !count('.sliding')"),
    (
        "write",
        "count('.cell.conflict') && !count('.cell.pending:not(.conflict)')",
    ),
    ("write", "count('.cell.pending:not(.conflict)') >= 2"),
];
/// The JavaScript helpers that the step conditions use.
const QUERIES: &str = "const count = css => document.querySelectorAll(css).length,
    holding = value => [...document.querySelectorAll('.log-state')]
        .filter(state => state.textContent === value).length;";

/// Opens a recorded failover by simulating a drag and drop of its file.
const OPEN_FAILOVER: &str =
    "return fetch('failover.json').then(response => response.blob()).then(blob => {
    const data = new DataTransfer();
    data.items.add(new File([blob], 'failover.json'));
    document.dispatchEvent(new DragEvent('drop', {dataTransfer: data, cancelable: true}));
})";

/// The contents of the real cluster. A repeated key gets a history.
const KEYS: [(&str, &str); 6] = [
    ("config", r#"{"replicas": 2, "log": "info"}"#),
    ("config", r#"{"replicas": 3, "log": "info"}"#),
    ("features/dark-mode", "on"),
    ("jobs/nightly", "02:00"),
    ("services/web-1", "10.0.0.11:8080"),
    ("services/web-2", "10.0.0.12:8080"),
];
/// How long the load runs before the leader is killed.
const LOAD_TIME: Duration = Duration::from_secs(12);

/// The page's time passes only when `advance` is called, so the animation is smooth on any machine.
const FAKE_CLOCK: &str = "let now = 0, waiting = [];
    performance.now = () => now;
    window.requestAnimationFrame = frame => waiting.push(frame);
    window.advance = passed => {
        now += passed;
        waiting.splice(0).forEach(frame => frame(now));
    };";

/// Disables CSS transitions and animations, which would run on the real clock.
const NO_ANIMATIONS_CSS: &str = "* { transition: none !important; animation: none !important } .ghost { display: none !important }";
/// Hides everything except the cluster diagram, the logs and the event feed.
const HIDE_CONTROLS_CSS: &str =
    ".topbar, footer, .rule-sets, .tab-rows, .ask-why, .show-steps, .advice, .replay-controls, #live-notice { display: none !important }
    .workspace .tab-rows + .pane { border: 0 }";
/// Marks the last button pressed, instead of the suggested one.
const PRESSED_BUTTON_CSS: &str = ".action-bar button { background: var(--paper) !important; color: var(--ink) !important; outline: none }
    .action-bar button[data-pressed] { background: var(--ink) !important; color: var(--paper) !important }";

#[tokio::main]
async fn main() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let playground = server.url() + "?mode=playground";
    record_animation(
        &open(
            &playground,
            (1120, 600),
            &[HIDE_CONTROLS_CSS, PRESSED_BUTTON_CSS],
        )
        .await?,
    )
    .await?;
    for (path, size, styles) in [
        ("static/social.png", (1200, 630), &[HIDE_CONTROLS_CSS][..]),
        ("docs/images/playground.png", (1280, 800), &[]),
    ] {
        let browser = open(&playground, size, styles).await?;
        perform(&browser, TWO_LEADERS, async |_| Ok(())).await?;
        browser.screenshot(&root().join(path)).await?;
    }
    // The page's clock is stopped, and the script `advance(ms)` moves it forward.
    let lesson = open(&(server.url() + "?lesson=two-leaders"), (1280, 800), &[]).await?;
    // Click the lesson's action button (`#lesson-do`) or its next button (`#lesson-on`) until two
    // logs conflict. Then wait until no node is moving (`.sliding`) and the lesson has paused,
    // which removes its `#lesson-skip` button.
    let click_until_conflict = "if (document.querySelector('.cell.conflict') && !document.querySelector('#lesson-skip, .sliding')) return true; \
        if (!document.querySelector('.cell.conflict, .sliding')) document.querySelector('#lesson-do, #lesson-on')?.click()";
    lesson
        .wait_for(&format!("advance(200); {click_until_conflict}"))
        .await?;
    save(lesson, "lesson").await?;
    // Crash S5, wait until its groups have new leaders, and then show a write in three logs.
    let ranges = open(&(server.url() + "?ranges"), (1280, 720), &[]).await?;
    for key in ["5", "x", "Escape"] {
        ranges.press(key).await?;
    }
    ranges
        .wait_for("advance(100); return document.querySelector('.situation h2').textContent.includes('S5 is down')")
        .await?;
    ranges.click("[data-action=write]").await?;
    ranges
        .wait_for(
            "advance(50); return document.querySelectorAll('[data-key=pin] .copy').length === 3",
        )
        .await?;
    ranges
        .wait_for(
            "return document.getElementById('ranges').getAnimations({subtree: true}).length === 0",
        )
        .await?;
    save(ranges, "ranges").await?;
    screenshot_real_cluster().await
}

async fn save(browser: Browser, name: &str) -> Result<()> {
    browser
        .screenshot(&root().join(format!("docs/images/{name}.png")))
        .await
}

/// Takes the screenshots of the web UI while it is connected to a real cluster.
async fn screenshot_real_cluster() -> Result<()> {
    let port = free_port()?.to_string();
    let _cluster = Raftwerk::start(&[
        "play",
        "--no-open",
        "--nodes",
        "5",
        "--port",
        &port,
        "--data",
        "{dir}/data",
    ])?;
    let url = format!("http://127.0.0.1:{port}");
    for (key, value) in KEYS {
        let mut put = Command::new(binary()?);
        put.args(["put", key, value, "--endpoint", &url]);
        until_true("a write", async || Ok(put.output()?.status.success())).await?;
    }
    let browser = Browser::open(desktop((1280, 860))).await?;
    browser.goto(&format!("{url}/?mode=live&metrics")).await?;
    // Start a write load on the healthy cluster, and kill its leader. `#drill` then shows the state
    // `kept` once the UI has checked that no acknowledged write was lost.
    browser.find("#health[data-state=well]").await?;
    browser.click("#load").await?;
    browser.click("#confirm").await?;
    tokio::time::sleep(LOAD_TIME).await;
    browser.click("#kill").await?;
    browser.find("#drill[data-state=kept]").await?;
    browser
        .screenshot(&root().join("docs/images/console.png"))
        .await?;
    browser.resize(desktop((1280, 720))).await?;
    // Replay the election, and pause while a vote is in flight. In the script, `play` is the
    // play/pause button with that ID.
    for link in ["#tab-cluster", ".replay-election"] {
        browser.click(link).await?;
    }
    browser.find("#replay-title").await?;
    browser.wait_for("const vote = document.querySelector('[data-flight][data-kind=VoteReply]'); if (vote) play.click(); return !!vote").await?;
    browser
        .screenshot(&root().join("docs/images/replay.png"))
        .await?;
    for link in ["#tab-data", "[data-key='config']"] {
        browser.click(link).await?;
    }
    browser.find("#data-versions li").await?;
    save(browser, "data").await
}

fn desktop((width, height): (u32, u32)) -> Viewport {
    Viewport {
        width,
        height,
        mobile: false,
    }
}

/// Opens the UI with a stopped clock and additional styles.
async fn open(url: &str, size: (u32, u32), styles: &[&str]) -> Result<Browser> {
    let browser = Browser::open(desktop(size)).await?;
    let clock = json!({ "source": FAKE_CLOCK });
    browser
        .devtools("Page.addScriptToEvaluateOnNewDocument", clock)
        .await?;
    browser.goto(url).await?;
    let css = json!([&[NO_ANIMATIONS_CSS], styles].concat().join("\n"));
    browser
        .script(&format!(
            "document.head.appendChild(document.createElement('style')).textContent = {css}"
        ))
        .await?;
    browser
        .wait_for("advance(50); return !!document.querySelector('.node.leader, #lesson, #ranges')")
        .await?;
    Ok(browser)
}

/// Performs the animation's steps, and gives each frame to ffmpeg.
async fn record_animation(browser: &Browser) -> Result<()> {
    // To keep the GIF small, drop duplicate frames, and use one 96-color palette without dithering.
    let filter =
        "mpdecimate=hi=1:lo=1:frac=0,split[a][b];[a]palettegen=96[p];[b][p]paletteuse=dither=none";
    let mut ffmpeg = Command::new("ffmpeg")
        .args(["-y", "-loglevel", "error", "-f", "image2pipe"])
        .args(["-framerate", &FRAMES_PER_SECOND.to_string(), "-i", "-"])
        .args(["-vf", filter, "-fps_mode", "vfr"])
        // The last frame's duration, in hundredths of a second.
        .args(["-final_delay", &(RESULT_SECONDS * 100).to_string()])
        .arg(root().join("docs/leader-dies.gif"))
        .stdin(Stdio::piped())
        .spawn()
        .context("cannot start ffmpeg")?;
    let mut frames = ffmpeg.stdin.take().context("no pipe to ffmpeg")?;
    // The last frame of each step is repeated, so that its result stays on screen.
    let mut on_frame = async |is_last: bool| {
        let copies = if is_last {
            RESULT_SECONDS * FRAMES_PER_SECOND
        } else {
            1
        };
        Ok(frames.write_all(&browser.client.screenshot().await?.repeat(copies))?)
    };
    perform(browser, ANIMATION, &mut on_frame).await?;
    play_failover(browser, &mut on_frame).await?;
    drop(frames);
    ensure!(ffmpeg.wait()?.success(), "ffmpeg failed");
    Ok(())
}

/// Opens the recorded failover of real processes, and plays it frame by frame at twice its speed.
async fn play_failover(
    browser: &Browser,
    mut on_frame: impl AsyncFnMut(bool) -> Result<()>,
) -> Result<()> {
    browser.script(OPEN_FAILOVER).await?;
    browser
        .wait_for("advance(1); return !!document.querySelector('#replay-title')")
        .await?;
    let advance = format!("advance({})", 2 * 1000 / FRAMES_PER_SECOND);
    for _ in 0..MAX_FRAMES {
        browser.script(&advance).await?;
        // The button `#play` changes its text back to "Play" when the replay ends.
        let is_last = browser.script("return play.textContent === 'Play'").await? == true;
        on_frame(is_last).await?;
        if is_last {
            return Ok(());
        }
    }
    bail!("the replay did not end")
}

/// Performs steps frame by frame. `on_frame` is told whether a frame ends its step.
async fn perform(
    browser: &Browser,
    steps: &Steps,
    mut on_frame: impl AsyncFnMut(bool) -> Result<()>,
) -> Result<()> {
    // The `=` key raises the playback speed. Five presses triple it, which keeps the animation
    // short.
    for _ in 0..5 {
        browser.press("=").await?;
    }
    let advance = format!("advance({})", 1000 / FRAMES_PER_SECOND);
    for (action, condition) in steps {
        let press = format!(
            "document.querySelector('[data-action={action}]').click(); \
             document.querySelector('[data-pressed]')?.removeAttribute('data-pressed')"
        );
        browser.script(&press).await?;
        // `cut-off` is the second step of a partition, so the partition button stays highlighted.
        let highlighted = if *action == "cut-off" {
            "partition"
        } else {
            action
        };
        let highlight = format!(
            "document.querySelector('[data-action={highlighted}]')?.toggleAttribute('data-pressed')"
        );
        browser.script(&highlight).await?;
        for count in 0.. {
            ensure!(count < MAX_FRAMES, "{action} never led to {condition}");
            browser.script(&advance).await?;
            let is_last = browser
                .script(&format!("{QUERIES} return !!({condition})"))
                .await?
                == true;
            on_frame(is_last).await?;
            if is_last {
                break;
            }
        }
    }
    Ok(())
}
