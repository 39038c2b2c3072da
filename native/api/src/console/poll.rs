//! `/poll`: serves a demo web app for lectures from `native/api/poll`, and renders its QR code. The
//! app uses only the public API.

use crate::http::query::QueryParams;
use axum::http::{Uri, header};
use axum::response::{IntoResponse, Response};
use qrcodegen::{QrCode, QrCodeEcc};
use raftwerk_net::problem::ApiError;
use raftwerk_net::time_slice;
use raftwerk_wire::problem::ErrorKind;

/// Each file's path, content type and contents.
#[rustfmt::skip]
const FILES: [(&str, &str, &str); 6] = [
    ("/poll", "text/html", include_str!("../../poll/index.html")),
    ("/poll/poll.css", "text/css", include_str!("../../poll/poll.css")),
    ("/poll/page.js", "text/javascript", include_str!("../../poll/page.js")),
    ("/poll/nodes.js", "text/javascript", include_str!("../../poll/nodes.js")),
    ("/poll/poll.js", "text/javascript", include_str!("../../poll/poll.js")),
    ("/poll/client.js", "text/javascript", include_str!("../../poll/client.js")),
];

/// The content security policy. The page may connect to other nodes, so that it survives this one.
const POLICY: &str = "default-src 'self'; img-src * data:; connect-src *; base-uri 'none'; \
                      form-action 'none'; frame-ancestors 'none'";

/// The maximum QR code text, in bytes.
const LINK_BYTES: usize = 400;

/// `GET /poll` and the files below it, for a node and for `raftwerk play`.
///
/// # Errors
/// There is no such file, or the text of a QR code is invalid.
pub async fn serve(uri: Uri) -> Result<Response, ApiError> {
    if uri.path() == "/poll/code.svg" {
        return code(uri.query().unwrap_or_default()).await;
    }
    match FILES.iter().find(|(path, ..)| *path == uri.path()) {
        Some((_, kind, text)) => Ok(file(kind, *text)),
        None => Err(ApiError::new(
            ErrorKind::NoSuchPath,
            format!("no route for {}", uri.path()),
        )),
    }
}

fn file(kind: &str, text: impl IntoResponse) -> Response {
    let kind = format!("{kind}; charset=utf-8");
    let headers = [
        (header::CONTENT_TYPE, kind.as_str()),
        (header::CACHE_CONTROL, "no-cache"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (headers, text).into_response()
}

/// `GET /poll/code.svg?text=`.
async fn code(query: &str) -> Result<Response, ApiError> {
    let query = QueryParams::parse(query, &["text"])?;
    let text = query.bytes("text").filter(|text| text.len() <= LINK_BYTES);
    // A long text takes milliseconds to encode, and many requests may arrive at once.
    time_slice::wait().await;
    let Some(Ok(code)) = text.map(|text| QrCode::encode_binary(text, QrCodeEcc::Low)) else {
        let message = format!("text is required and must be at most {LINK_BYTES} bytes");
        return Err(ApiError::new(ErrorKind::BadParameter, message));
    };
    let size = code.size();
    let squares = (0..size * size).map(|index| (index % size, index / size));
    let dark = squares.filter(|(x, y)| code.get_module(*x, *y));
    let path: String = dark.map(|(x, y)| format!("M{x} {y}h1v1h-1z")).collect();
    // Scanners need a margin of four squares.
    let side = size + 8;
    let svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='-4 -4 {side} {side}' \
         shape-rendering='crispEdges'><path d='{path}'/></svg>"
    );
    Ok(file("image/svg+xml", svg))
}
