//! Films the death of a leader on the real page, for the README, and takes the preview picture of
//! shared links. `cargo xtask pictures` runs it.

use anyhow::{Context, Result, ensure};
use raftwerk_tests::{Browser, FileServer, Viewport, dist, root};
use serde_json::json;
use std::io::Write;
use std::process::{Command, Stdio};

const LESSON: &str = "?lesson=leader-crash&view=present";
const FRAMES_A_SECOND: usize = 20;
/// How long a sentence stands, so that it can be read.
const SECONDS_AT_A_STOP: usize = 4;
/// A lesson that takes longer does not end.
const MOST_FRAMES: usize = 90 * FRAMES_A_SECOND;

/// The page's time passes only when `advance` is called, so the film is smooth on any machine.
const CLOCK: &str = "let now = 0, waiting = [];
    performance.now = () => now;
    window.requestAnimationFrame = frame => waiting.push(frame);
    window.advance = passed => {
        now += passed;
        waiting.splice(0).forEach(frame => frame(now));
    };";

/// Nobody can press a button in a film, and transitions would run by the real clock.
const STYLE: &str = "document.head.appendChild(document.createElement('style')).textContent =
    '.lesson :is(.head, .ask, .row), .controls { display: none !important } * { transition: none !important }'";

#[tokio::main]
async fn main() -> Result<()> {
    let server = FileServer::start(&dist())?;
    let url = server.url() + LESSON;
    film(&open(&url, 960, 500).await?).await?;
    let preview = open(&url, 1200, 630).await?;
    preview.screenshot(&root().join("static/social.png")).await
}

/// The lesson at its first stop.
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
        .wait_for("advance(50); return !!document.querySelector('#lesson-do, #lesson-on')")
        .await?;
    Ok(browser)
}

/// Plays the lesson to its end, and gives each frame to ffmpeg.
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
    let advance = format!("advance({})", 1000 / FRAMES_A_SECOND);
    for count in 0.. {
        ensure!(count < MOST_FRAMES, "the lesson does not end");
        browser.script(&advance).await?;
        let frame = browser.client.screenshot().await?;
        frames.write_all(&frame)?;
        let over = "return lesson.dataset.standing === 'over'";
        if browser.script(over).await? == true {
            break;
        }
        let on =
            "const on = document.querySelector('#lesson-do, #lesson-on'); on?.click(); return !!on";
        if browser.script(on).await? == true {
            frames.write_all(&frame.repeat(SECONDS_AT_A_STOP * FRAMES_A_SECOND))?;
        }
    }
    drop(frames);
    ensure!(ffmpeg.wait()?.success(), "ffmpeg failed");
    Ok(())
}
