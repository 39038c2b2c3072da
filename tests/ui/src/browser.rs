//! A separate browser session for each test.
//!
//! [`Browser::open`] starts with an empty profile, so tests share no storage. Console output is
//! collected from the start, and [`Browser::ensure_no_console_errors`] fails on any error.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use fantoccini::actions::ActionSequence;
use fantoccini::elements::Element;
use fantoccini::{Client, ClientBuilder, Locator};
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::{Value, json};

use crate::driver::{Driver, VendorCommand};
use crate::input;
use crate::wait::until;

/// The size and input type of the browser's viewport.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Viewport {
    /// In CSS pixels.
    pub width: u32,
    /// In CSS pixels.
    pub height: u32,
    /// Emulates a phone: touch input and mobile layout.
    pub mobile: bool,
}

impl Viewport {
    /// A laptop.
    pub const DESKTOP: Self = Self {
        width: 1440,
        height: 900,
        mobile: false,
    };
    /// A phone in portrait orientation.
    pub const PHONE: Self = Self {
        width: 390,
        height: 844,
        mobile: true,
    };
}

/// Logs errors that have no exception, such as `ResizeObserver` loops, which otherwise reach only
/// the window.
const LOG_WINDOW_ERRORS: &str =
    "addEventListener('error', event => { if (!event.error) console.error(event.message) })";

/// A browser console message.
#[derive(Clone, Debug)]
pub struct ConsoleLine {
    /// `SEVERE`, `WARNING`, `INFO` or `DEBUG`.
    pub level: String,
    /// The message, preceded by its source.
    pub text: String,
}

/// A browser and its WebDriver session. Both are closed on drop.
pub struct Browser {
    /// The WebDriver client, for anything that this type does not wrap.
    pub client: Client,
    console: Vec<ConsoleLine>,
    process_id: Option<u32>,
    // Declared last, so that it is dropped after the session.
    _driver: Driver,
}

/// Whether a command failed because the page is loading another, as the console does for a new user.
/// ChromeDriver has no standard error code for this.
fn is_navigating(error: &dyn std::error::Error) -> bool {
    error.to_string().contains("aborted by navigation")
}

impl Browser {
    /// Starts a browser with a window of this size on an empty page.
    pub async fn open(viewport: Viewport) -> Result<Self> {
        let browser = Self::connect(Driver::start().await?).await?;
        browser.resize(viewport).await?;
        let script = json!({"source": LOG_WINDOW_ERRORS});
        browser
            .devtools("Page.addScriptToEvaluateOnNewDocument", script)
            .await?;
        Ok(browser)
    }

    /// Starts WebKit with a desktop window. It has no DevTools commands and no console log.
    pub async fn open_webkit() -> Result<Self> {
        let browser = Self::connect(Driver::start_webkit().await?).await?;
        let Viewport { width, height, .. } = Viewport::DESKTOP;
        browser.client.set_window_size(width, height).await?;
        Ok(browser)
    }

    async fn connect(driver: Driver) -> Result<Self> {
        let client = ClientBuilder::new(HttpConnector::new())
            .capabilities(driver.capabilities()?)
            .connect(&driver.url())
            .await
            .with_context(|| format!("no session; the driver's output:\n{}", driver.output()))?;
        let process_id = client
            .capabilities()
            .and_then(|all| all.get("goog:processID"))
            .and_then(Value::as_u64)
            .and_then(|id| u32::try_from(id).ok());
        Ok(Self {
            client,
            console: Vec::new(),
            process_id,
            _driver: driver,
        })
    }

    /// The browser's PID, if the driver reported it.
    pub fn process_id(&self) -> Option<u32> {
        self.process_id
    }

    /// Sets the viewport size. It uses DevTools emulation, because a window cannot be as narrow as
    /// a phone.
    pub async fn resize(&self, viewport: Viewport) -> Result<()> {
        let Viewport {
            width,
            height,
            mobile,
        } = viewport;
        // Chromium's window is at least 500 pixels wide.
        self.client.set_window_size(width.max(500), height).await?;
        self.devtools(
            "Emulation.setDeviceMetricsOverride",
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": mobile}),
        )
        .await?;
        let touch = json!({"enabled": mobile, "maxTouchPoints": if mobile { 5 } else { 1 }});
        self.devtools("Emulation.setTouchEmulationEnabled", touch)
            .await?;
        Ok(())
    }

    /// Opens a URL and waits for it to load. The application may still be starting.
    pub async fn goto(&self, url: &str) -> Result<()> {
        self.client
            .goto(url)
            .await
            .with_context(|| format!("cannot open {url}"))
    }

    /// Runs a DevTools protocol command, such as `Network.emulateNetworkConditions`.
    pub async fn devtools(&self, command: &str, params: Value) -> Result<Value> {
        let body = json!({"cmd": command, "params": params});
        let sent = self
            .client
            .issue_cmd(VendorCommand {
                path: "goog/cdp/execute",
                body,
            })
            .await;
        sent.with_context(|| format!("{command} failed"))
    }

    /// Emulates media features, such as `("prefers-color-scheme", "dark")`.
    pub async fn prefer(&self, features: &[(&str, &str)]) -> Result<()> {
        let features: Vec<Value> = features
            .iter()
            .map(|(name, value)| json!({"name": name, "value": value}))
            .collect();
        self.devtools("Emulation.setEmulatedMedia", json!({"features": features}))
            .await?;
        Ok(())
    }

    /// Runs a script and returns its result.
    pub async fn script(&self, script: &str) -> Result<Value> {
        let returned = self.client.execute(script, Vec::new()).await;
        returned.with_context(|| format!("the script failed: {script}"))
    }

    /// Waits for an element that matches the selector.
    pub async fn find(&self, css: &str) -> Result<Element> {
        let found = until(css, async || {
            match self.client.find(Locator::Css(css)).await {
                Ok(element) => Ok(Some(element)),
                Err(error) if error.is_no_such_element() || is_navigating(&error) => Ok(None),
                Err(error) => Err(error.into()),
            }
        })
        .await;
        if found.is_err() {
            let visible = self.script("return location.href + ': ' + document.body.innerText");
            return found.context(format!("the page shows {}", visible.await?));
        }
        found
    }

    /// Waits until a script returns a truthy value, and returns it.
    pub async fn wait_for(&self, script: &str) -> Result<Value> {
        until(script, async || {
            let value = match self.script(script).await {
                Err(error) if is_navigating(error.root_cause()) => return Ok(None),
                result => result?,
            };
            let is_falsy = matches!(value, Value::Null | Value::Bool(false))
                || value == json!(0)
                || value == json!("");
            Ok((!is_falsy).then_some(value))
        })
        .await
    }

    /// Waits until the element's visible text contains `text`.
    pub async fn wait_for_text(&self, css: &str, text: &str) -> Result<()> {
        until(&format!("{text:?} in {css}"), async || {
            let visible = self.find(css).await?.text().await;
            // The element may be replaced between the two calls, in which case both are retried.
            Ok(visible
                .is_ok_and(|visible| visible.contains(text))
                .then_some(()))
        })
        .await
    }

    /// Presses a key or a chord: `a`, `Space`, `ArrowLeft`, `Control+Shift+z`.
    pub async fn press(&self, keys: &str) -> Result<()> {
        self.perform(input::chord(keys)?).await
    }

    /// Clicks the center of the element with real pointer events.
    pub async fn click(&self, css: &str) -> Result<()> {
        let middle = self.center(css).await?;
        self.perform(input::mouse_path(&[middle])?).await
    }

    /// Clicks a node on the stage.
    pub async fn click_node(&self, node: u64) -> Result<()> {
        let middle = self.node_center(node).await?;
        self.perform(input::mouse_path(&[middle])?).await
    }

    /// Taps the center of the element.
    pub async fn tap(&self, css: &str) -> Result<()> {
        let middle = self.center(css).await?;
        self.perform(input::finger_path(&[middle])?).await
    }

    /// Moves the mouse to the center of the element.
    pub async fn hover(&self, css: &str) -> Result<()> {
        let middle = self.center(css).await?;
        self.perform(input::hover(middle)).await
    }

    /// Drags with the mouse from one point of the window to another.
    pub async fn drag(&self, from: (f64, f64), to: (f64, f64)) -> Result<()> {
        self.perform(input::mouse_path(&input::line(from, to))?)
            .await
    }

    /// Drags with the mouse along a path of points.
    pub async fn draw(&self, points: &[(f64, f64)]) -> Result<()> {
        self.perform(input::mouse_path(points)?).await
    }

    /// Fills in and submits a node's sign-in form.
    pub async fn sign_in(&self, user: &str, password: &str) -> Result<()> {
        self.find("[data-state=form] #sign-in:enabled").await?;
        self.script(&format!(
            "user.value = '{user}'; password.value = '{password}'"
        ))
        .await?;
        self.click("#sign-in").await
    }

    /// Scrolls the element into view and returns the viewport coordinates of its center.
    pub async fn center(&self, css: &str) -> Result<(f64, f64)> {
        let element = self.find(css).await?;
        let script = "const e = arguments[0]; e.scrollIntoView({block: 'nearest'}); \
                      const r = e.getBoundingClientRect(); \
                      return [r.left + r.width / 2, r.top + r.height / 2];";
        let found = self
            .client
            .execute(script, vec![serde_json::to_value(&element)?])
            .await?;
        let coordinate = |index: usize| found[index].as_f64();
        coordinate(0)
            .zip(coordinate(1))
            .with_context(|| format!("{css} has no position"))
    }

    /// Like [`Browser::center`], for a node on the stage.
    ///
    /// A node's element includes its label, so the element's center can lie outside the node,
    /// depending on the label's text. This returns the center of the node's body instead.
    pub async fn node_center(&self, node: u64) -> Result<(f64, f64)> {
        self.center(&format!(".node[data-node='{node}'] .body"))
            .await
    }

    async fn perform(&self, actions: impl Into<ActionSequence>) -> Result<()> {
        self.client.perform_actions(actions).await?;
        self.client.release_actions().await?;
        Ok(())
    }

    /// Saves a screenshot as a PNG.
    pub async fn screenshot(&self, path: &Path) -> Result<()> {
        let png = self.client.screenshot().await?;
        if let Some(dir) = path.parent() {
            std::fs::create_dir_all(dir)?;
        }
        std::fs::write(path, png).with_context(|| format!("cannot write {}", path.display()))
    }

    /// Everything that was written to the console since the browser was opened.
    pub async fn console(&mut self) -> Result<&[ConsoleLine]> {
        let body = json!({"type": "browser"});
        let new = self
            .client
            .issue_cmd(VendorCommand {
                path: "se/log",
                body,
            })
            .await?;
        for entry in new.as_array().context("the console log is not a list")? {
            let field = |name: &str| entry[name].as_str().unwrap_or_default().to_owned();
            self.console.push(ConsoleLine {
                level: field("level"),
                text: field("message"),
            });
        }
        Ok(&self.console)
    }

    /// Fails if the console shows an error, such as a failed load or an uncaught exception.
    pub async fn ensure_no_console_errors(&mut self) -> Result<()> {
        let lines = self.console().await?;
        let errors: Vec<&str> = lines
            .iter()
            .filter(|entry| entry.level == "SEVERE")
            .map(|entry| entry.text.as_str())
            .collect();
        ensure!(
            errors.is_empty(),
            "errors on the console:\n{}",
            errors.join("\n")
        );
        Ok(())
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Closing the session needs an async call, which `drop` cannot make. So kill the browser.
        if let Some(id) = self.process_id {
            raftwerk_launcher::kill_other(id);
        }
    }
}
