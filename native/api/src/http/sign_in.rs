//! The page that a browser gets instead of the console when it must sign in, or on any other error.
//!
//! The form passes its credentials to the browser's HTTP Basic cache, so there are no cookies or
//! server-side sessions, and signing in works without a quorum.

use axum::body::Body;
use axum::http::{HeaderValue, Method, Request, StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine};
use raftwerk_net::problem::ApiError;
use raftwerk_net::route;
use raftwerk_wire::problem::ErrorKind;
use raftwerk_wire::routes::Route;
use ring::digest::{SHA256, digest};

const PAGE: &str = include_str!("../../sign_in/index.html");
const SCRIPT: &str = include_str!("../../sign_in/form.js");

/// Makes a browser ask for a password.
const BASIC: &str = r#"Basic realm="Raftwerk", charset="UTF-8""#;

/// A browser's navigation to the console.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Visit {
    Console,
    /// `?prompt`: use the browser's own password dialog instead of the form.
    Prompt,
    /// `?sign-out`.
    SignOut,
}

impl Visit {
    /// Returns `None` unless the request is for the console's page and accepts HTML.
    pub fn of(request: &Request<Body>) -> Option<Visit> {
        if !is_console(request) {
            return None;
        }
        let accept = request.headers().get(header::ACCEPT)?.to_str().ok()?;
        accept.contains("text/html").then(|| {
            if has_flag(request, "sign-out") {
                Visit::SignOut
            } else if has_flag(request, "prompt") {
                Visit::Prompt
            } else {
                Visit::Console
            }
        })
    }
}

/// How errors are presented to the sender of a request.
#[derive(Clone, Copy)]
pub struct ErrorStyle {
    /// A browser is navigating to the console, and needs HTML.
    is_visit: bool,
    allows_dialog: bool,
}

impl ErrorStyle {
    pub fn of(request: &Request<Body>) -> ErrorStyle {
        let visit = Visit::of(request);
        // A script that sends a token must not trigger the browser's password dialog. Neither must
        // the console or its own requests, because the dialog would hide the sign-in form.
        let authorization = request.headers().get(header::AUTHORIZATION);
        let has_token = authorization.is_some_and(|value| value.as_bytes().starts_with(b"Bearer"));
        let is_script = request.headers().contains_key("x-requested-with");
        // The form needs one challenge to send its password. After a second, WebKit opens the dialog.
        let is_form_password =
            is_console(request) && has_flag(request, "prompt") && !wants_challenge(request);
        ErrorStyle {
            is_visit: visit.is_some(),
            allows_dialog: !(has_token
                || is_script
                || is_form_password
                || visit == Some(Visit::Console)),
        }
    }

    pub fn render(self, error: ApiError) -> Response {
        if self.is_visit {
            error_page(&error)
        } else {
            error.into_response()
        }
    }

    /// Completes a 401. A `Basic` challenge opens a browser's password dialog, and `Bearer` does not.
    pub fn add_challenge(self, response: &mut Response) {
        if response.status() == StatusCode::UNAUTHORIZED {
            let scheme =
                HeaderValue::from_static(if self.allows_dialog { BASIC } else { "Bearer" });
            response
                .headers_mut()
                .insert(header::WWW_AUTHENTICATE, scheme);
        }
    }
}

/// Whether a request selects the console or signs in to it, where `/` alone opens the tutorial.
pub fn selects_console(request: &Request<Body>) -> bool {
    is_console(request) && (has_flag(request, "mode=live") || has_flag(request, "prompt"))
}

fn is_console(request: &Request<Body>) -> bool {
    request.method() == Method::GET && route::of(request.extensions()) == Route::Page
}

fn has_flag(request: &Request<Body>, name: &str) -> bool {
    let mut parameters = request.uri().query().unwrap_or_default().split('&');
    parameters.any(|parameter| parameter.trim_end_matches('=') == name)
}

/// Whether to respond with 401 instead of 403. A browser that is already identified, for example by
/// a client certificate, sends a new password only after such a challenge.
///
/// `?prompt` is requested in two ways. A navigation is always challenged, so that the browser shows
/// its password dialog. The sign-in form's script is challenged only until it has sent a password.
/// After that it needs to see the 403, to report that this user is denied.
pub fn wants_challenge(request: &Request<Body>) -> bool {
    let is_navigation = Visit::of(request).is_some();
    let has_credentials = request.headers().contains_key(header::AUTHORIZATION);
    is_console(request) && has_flag(request, "prompt") && (is_navigation || !has_credentials)
}

/// Renders an error as a page with the same status.
fn error_page(error: &ApiError) -> Response {
    let problem = error.problem();
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let page = match status {
        StatusCode::UNAUTHORIZED => page(
            /* mode */ "form",
            "Sign in",
            "Any user can browse their own keys. The cluster views require the root role.",
        ),
        StatusCode::FORBIDDEN if error.kind() != ErrorKind::ForeignHost => {
            page(
                /* mode */ "form",
                "Access denied",
                "Sign in as a different user.",
            )
        }
        _ => page(
            /* mode */ "error",
            "The console is unavailable",
            &problem.detail,
        ),
    };
    (status, page).into_response()
}

pub fn sign_out_page() -> Response {
    page(
        /* mode */ "sign-out",
        "Signing out",
        "Clearing the cached password.",
    )
}

/// Fills in the HTML template. `mode` is `form` to show the sign-in form, `sign-out` to run the
/// sign-out script, or `error` to show only the message.
fn page(mode: &str, title: &str, message: &str) -> Response {
    let script = BASE64_STANDARD.encode(digest(&SHA256, SCRIPT.as_bytes()));
    let policy = format!(
        "default-src 'none'; script-src 'sha256-{script}'; style-src 'unsafe-inline'; img-src data:; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    // The message can quote the request, so it is escaped and inserted last.
    let html = PAGE
        .replace("{state}", mode)
        .replace("{title}", title)
        .replace("{script}", SCRIPT)
        .replace(
            "{message}",
            &message.replace('&', "&amp;").replace('<', "&lt;"),
        );
    let headers = [
        (header::CONTENT_SECURITY_POLICY, policy.as_str()),
        (header::CACHE_CONTROL, "no-store"),
    ];
    (headers, Html(html)).into_response()
}
