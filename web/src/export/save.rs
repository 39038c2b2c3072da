//! Files that the browser saves.

use super::picture::Picture;
use crate::text::t;
use js_sys::{Array, Uint8Array, encode_uri_component};
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::{
    Blob, BlobPropertyBag, CanvasRenderingContext2d, HtmlAnchorElement, HtmlCanvasElement,
    HtmlImageElement, Url,
};

/// Pixels of an image for one of the page, so that it is sharp on paper too.
const SHARP: f64 = 2.0;

/// Saves a text.
///
/// # Errors
/// That the browser refuses.
pub fn text(name: &str, kind: &str, text: &str) -> Result<(), String> {
    bytes(name, &format!("{kind};charset=utf-8"), text.as_bytes())
}

/// Saves bytes.
///
/// # Errors
/// That the browser refuses.
pub fn bytes(name: &str, kind: &str, bytes: &[u8]) -> Result<(), String> {
    let save = || {
        let about = BlobPropertyBag::new();
        about.set_type(kind);
        let parts = Array::of1(&Uint8Array::from(bytes));
        let blob = Blob::new_with_u8_array_sequence_and_options(&parts, &about)?;
        let address = Url::create_object_url_with_blob(&blob)?;
        follow(name, &address)?;
        Url::revoke_object_url(&address)
    };
    save().map_err(|_| refused(name))
}

/// Draws a picture as an image, and saves it when that is done.
///
/// # Errors
/// That the browser refuses.
pub fn png(name: &'static str, picture: Picture) -> Result<(), String> {
    let image = HtmlImageElement::new().map_err(|_| refused(name))?;
    let drawing = String::from(encode_uri_component(&picture.svg));
    image.set_src(&format!("data:image/svg+xml,{drawing}"));
    wasm_bindgen_futures::spawn_local(async move {
        // What fails here cannot be reported any more; the browser has it on its console.
        let _ = paint(name, &image, &picture).await;
    });
    Ok(())
}

async fn paint(name: &str, image: &HtmlImageElement, picture: &Picture) -> Result<(), JsValue> {
    JsFuture::from(image.decode()).await?;
    let document = web_sys::window().and_then(|window| window.document());
    let document = document.ok_or(JsValue::NULL)?;
    let canvas: HtmlCanvasElement = document.create_element("canvas")?.dyn_into()?;
    let (width, height) = (SHARP * picture.width, SHARP * picture.height);
    canvas.set_width(width as u32);
    canvas.set_height(height as u32);
    let context = canvas.get_context("2d")?.ok_or(JsValue::NULL)?;
    let context: CanvasRenderingContext2d = context.dyn_into()?;
    context.draw_image_with_html_image_element_and_dw_and_dh(image, 0.0, 0.0, width, height)?;
    follow(name, &canvas.to_data_url_with_type("image/png")?)
}

/// Lets the browser save what is behind an address.
fn follow(name: &str, address: &str) -> Result<(), JsValue> {
    let document = web_sys::window().and_then(|window| window.document());
    let document = document.ok_or(JsValue::NULL)?;
    let link: HtmlAnchorElement = document.create_element("a")?.dyn_into()?;
    link.set_href(address);
    link.set_download(name);
    link.click();
    Ok(())
}

fn refused(name: &str) -> String {
    t!("export.blocked", name)
}
