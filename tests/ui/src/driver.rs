//! Runs a WebDriver server as a child process, and defines chromedriver's non-standard commands.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use fantoccini::wd::WebDriverCompatibleCommand;
use http::Method;
use serde_json::{Value, json};
use tempfile::TempDir;
use url::{ParseError, Url};

use crate::Process;
use crate::wait::until;

/// The maximum number of attempts to start chromedriver.
const ATTEMPTS: usize = 3;

/// A running driver, with a temporary directory for its log and the browser profile.
pub(crate) struct Driver {
    process: Process,
    /// WebKit's X server. The browser exits with it.
    display: Option<Process>,
    dir: TempDir,
    port: u16,
}

impl Driver {
    /// Starts chromedriver, with retries: it picks a port that is free for IPv6, and exits if that
    /// port happens to be in use for IPv4.
    pub(crate) async fn start() -> Result<Self> {
        for _ in 1..ATTEMPTS {
            if let Ok(driver) = Driver::launch().await {
                return Ok(driver);
            }
        }
        Driver::launch().await
    }

    /// Starts chromedriver once and reads the port that it chose from its output.
    async fn launch() -> Result<Self> {
        let dir = tempfile::tempdir().context("cannot create a directory for the browser")?;
        let mut command = Command::new(find_program("CHROMEDRIVER", &["chromedriver"])?);
        // Redirect the browser's temporary files, so that they are deleted with the directory.
        command.arg("--port=0").env("TMPDIR", dir.path());
        let mut process = Process::start(command, &dir.path().join("driver.log"))?;
        let port = until("chromedriver to report its port", async || {
            process.ensure_running()?;
            Ok(parse_port(&process.output()))
        })
        .await?;
        Ok(Self {
            process,
            display: None,
            dir,
            port,
        })
    }

    /// Starts WebKit's driver on a virtual display, because that browser has no headless mode.
    pub(crate) async fn start_webkit() -> Result<Self> {
        let dir = tempfile::tempdir().context("cannot create a directory for the browser")?;
        let mut command = Command::new("Xvfb");
        command.args("-displayfd 1 -screen 0 1600x1000x24 -nolisten tcp".split(' '));
        let mut display = Process::start(command, &dir.path().join("display.log"))?;
        let number = until("Xvfb to report its display", async || {
            display.ensure_running()?;
            Ok(display
                .output()
                .lines()
                .find_map(|line| line.parse::<u16>().ok()))
        })
        .await?;
        let port = crate::free_port()?;
        let mut command = Command::new("WebKitWebDriver");
        command.arg(format!("--port={port}")).env_clear();
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command
            .env("HOME", dir.path())
            .env("DISPLAY", format!(":{number}"));
        command.env("WEBKIT_SKIA_ENABLE_CPU_RENDERING", "1");
        let mut process = Process::start(command, &dir.path().join("driver.log"))?;
        until("WebKitWebDriver to listen", async || {
            process.ensure_running()?;
            Ok(std::net::TcpStream::connect(("127.0.0.1", port)).ok())
        })
        .await?;
        Ok(Self {
            process,
            display: Some(display),
            dir,
            port,
        })
    }

    /// The WebDriver URL.
    pub(crate) fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// chromedriver's output, for error messages.
    pub(crate) fn output(&self) -> String {
        self.process.output()
    }

    /// The capabilities of a session: headless, an empty profile, no background traffic.
    pub(crate) fn capabilities(&self) -> Result<serde_json::Map<String, Value>> {
        if self.display.is_some() {
            // WebKit's driver finds its own browser.
            return Ok(serde_json::Map::new());
        }
        let profile = self.dir.path().join("profile");
        let mut args: Vec<String> = [
            "--headless",
            "--disable-gpu",
            "--disable-quic",
            "--disable-dev-shm-usage",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            // These parts of the browser's own UI are web pages, and loading them takes a third of
            // a short test.
            "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,InitialWebUI,\
             WebUIReloadButton,PreloadTopChromeWebUI",
        ]
        .map(str::to_owned)
        .to_vec();
        // Chromium's sandbox refuses to run as root.
        if rustix::process::geteuid().is_root() {
            args.push("--no-sandbox".to_owned());
        }
        args.push(format!("--user-data-dir={}", profile.display()));
        let browser = find_program(
            "CHROMIUM",
            &[
                "chromium",
                "chromium-browser",
                "google-chrome",
                "google-chrome-stable",
            ],
        )?;
        let all = json!({
            "goog:chromeOptions": { "args": args, "binary": browser },
            "goog:loggingPrefs": { "browser": "ALL" },
        });
        all.as_object()
            .cloned()
            .context("the capabilities are not a JSON object")
    }
}

fn parse_port(output: &str) -> Option<u16> {
    let line = output
        .lines()
        .find(|line| line.contains("started successfully on port"))?;
    let digits = line.trim_end_matches('.').rsplit(' ').next()?;
    digits.parse().ok()
}

/// The path in the environment variable, or else the first of `names` on the `PATH`.
fn find_program(variable: &str, names: &[&str]) -> Result<PathBuf> {
    if let Some(configured) = std::env::var_os(variable) {
        return Ok(PathBuf::from(configured));
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut candidates =
        std::env::split_paths(&path).flat_map(|dir| names.iter().map(move |name| dir.join(name)));
    candidates
        .find(|candidate| candidate.is_file())
        .with_context(|| {
            format!(
                "no {} on the PATH; on Debian: apt-get install chromium chromium-driver",
                names[0]
            )
        })
}

/// A non-standard chromedriver command: a POST under the session's URL.
#[derive(Debug)]
pub(crate) struct VendorCommand {
    /// The path, relative to the session's URL.
    pub(crate) path: &'static str,
    /// The request body.
    pub(crate) body: Value,
}

impl WebDriverCompatibleCommand for VendorCommand {
    fn endpoint(&self, base: &Url, session: Option<&str>) -> Result<Url, ParseError> {
        base.join(&format!(
            "session/{}/{}",
            session.unwrap_or_default(),
            self.path
        ))
    }

    fn method_and_body(&self, _: &Url) -> (Method, Option<String>) {
        (Method::POST, Some(self.body.to_string()))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn finds_the_port() {
        let text = "Starting ChromeDriver 1.2\nSafe.\n\
                    ChromeDriver was started successfully on port 45117.\n";
        assert_eq!(super::parse_port(text), Some(45117));
        assert_eq!(super::parse_port("Starting"), None);
    }
}
