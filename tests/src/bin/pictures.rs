//! Films a write, a crash, a partition and a heal in the playground, for the README, and takes the preview picture of
//! shared links. `cargo xtask pictures` runs it.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, FileServer, Viewport, dist, root};
use serde_json::json;
use std::io::Write;
use std::process::{Command, Stdio};

const LESSON: &str = "?lesson=leader-crash&view=present";
const FRAMES_A_SECOND: usize = 20;
/// How long each result stays on screen.
const SECONDS_AT_A_STOP: usize = 1;
/// A step that takes longer is stuck.
const MOST_FRAMES: usize = 30 * FRAMES_A_SECOND;

/// The buttons to press, each with the condition that ends its step.
const STEPS: [(&str, &str); 7] = [
    ("write", "holding('x=1') === 5"),
    ("crash", "count('.node.leader') === 1"),
    ("partition", "count('.node.caught') === 1"),
    ("cut-off", "count('.node.leader') === 2"),
    ("write", "holding('x=2') === 3"),
    ("heal", "holding('x=2') === 4"),
    ("read", "count('.result[data-outcome=ok]') === 1"),
];
const QUERIES: &str = "const count = css => document.querySelectorAll(css).length,
    holding = value => [...document.querySelectorAll('.node .value')]
        .filter(node => node.textContent === value).length;";

/// The page's time passes only when `advance` is called, so the film is smooth on any machine.
const CLOCK: &str = "let now = 0, waiting = [];
    performance.now = () => now;
    window.requestAnimationFrame = frame => waiting.push(frame);
    window.advance = passed => {
        now += passed;
        waiting.splice(0).forEach(frame => frame(now));
    };";

/// Hides unused controls and marks the last button pressed. Transitions would run by the real clock.
const STYLE: &str = "document.head.appendChild(document.createElement('style')).textContent =
    `.lesson :is(.head, .ask, .row), .topbar, footer, .suggestion { display: none !important }
    * { transition: none !important }
    .action-bar button { background: var(--paper) !important; color: var(--ink) !important; outline: none }
    .action-bar button[data-pressed] { background: var(--leader) !important }`";

#[tokio::main]
async fn main() -> Result<()> {
    let server = FileServer::start(&dist())?;
    film(&open(&(server.url() + "?mode=playground"), 960, 540).await?).await?;
    let preview = open(&(server.url() + LESSON), 1200, 630).await?;
    preview.screenshot(&root().join("static/social.png")).await
}

/// Opens the UI and waits for its first button.
async fn open(url: &str, width: u32, height: u32) -> Result<Browser> {
    let browser = Browser::open(Viewport {
        width,
        height,
        mobile: false,
    })
    .await?;
    let clock = json!({ "source": CLOCK });
    browser
        .devtools("Page.addScriptToEvaluateOnNewDocument", clock)
        .await?;
    browser.goto(url).await?;
    browser.script(STYLE).await?;
    browser
        .wait_for(
            "advance(50); return !!document.querySelector('#lesson-do, #lesson-on, .action-bar')",
        )
        .await?;
    Ok(browser)
}

/// Performs the steps, and gives each frame to ffmpeg.
async fn film(browser: &Browser) -> Result<()> {
    // One palette for all frames, without dithering, keeps the file small.
    let filter =
        "mpdecimate=hi=1:lo=1:frac=0,split[a][b];[a]palettegen=96[p];[b][p]paletteuse=dither=none";
    let mut ffmpeg = Command::new("ffmpeg")
        .args(["-y", "-loglevel", "error", "-f", "image2pipe"])
        .args(["-framerate", &FRAMES_A_SECOND.to_string(), "-i", "-"])
        .args(["-vf", filter, "-fps_mode", "vfr"])
        .args(["-final_delay", &(SECONDS_AT_A_STOP * 100).to_string()])
        .arg(root().join("docs/leader-dies.gif"))
        .stdin(Stdio::piped())
        .spawn()
        .context("cannot start ffmpeg")?;
    let mut frames = ffmpeg.stdin.take().context("no pipe to ffmpeg")?;
    // Three times the default speed keeps the animation short.
    for _ in 0..5 {
        browser.press("=").await?;
    }
    let advance = format!("advance({})", 1000 / FRAMES_A_SECOND);
    for (action, condition) in STEPS {
        let press = format!(
            "document.querySelector('[data-action={action}]').click(); \
             document.querySelector('[data-pressed]')?.removeAttribute('data-pressed')"
        );
        browser.script(&press).await?;
        let label = if action == "cut-off" {
            "partition"
        } else {
            action
        };
        let mark = format!(
            "document.querySelector('[data-action={label}]')?.toggleAttribute('data-pressed')"
        );
        browser.script(&mark).await?;
        for count in 0.. {
            ensure!(count < MOST_FRAMES, "{action} never led to {condition}");
            browser.script(&advance).await?;
            let frame = browser.client.screenshot().await?;
            frames.write_all(&frame)?;
            if browser
                .script(&format!("{QUERIES} return {condition}"))
                .await?
                == true
            {
                frames.write_all(&frame.repeat(SECONDS_AT_A_STOP * FRAMES_A_SECOND))?;
                break;
            }
        }
    }
    drop(frames);
    ensure!(ffmpeg.wait()?.success(), "ffmpeg failed");
    Ok(())
}
