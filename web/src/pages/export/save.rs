//! Downloads files through the browser.

use super::image::SvgImage;
use crate::base::browser::document;
use crate::base::text::{UserError, t};
use js_sys::{Array, Uint8Array, encode_uri_component};
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::{
    Blob, BlobPropertyBag, CanvasRenderingContext2d, HtmlAnchorElement, HtmlCanvasElement,
    HtmlImageElement, Url,
};

/// PNG pixels per CSS pixel, so that the image is also sharp in print.
const PNG_SCALE: f64 = 2.0;

/// Downloads a text file.
///
/// # Errors
/// The browser blocked the download.
pub fn text(name: &str, mime_type: &str, text: &str) -> Result<(), UserError> {
    bytes(name, &format!("{mime_type};charset=utf-8"), text.as_bytes()).map_err(UserError::new)
}

/// Downloads a binary file.
///
/// # Errors
/// The browser blocked the download.
pub fn bytes(name: &str, mime_type: &str, bytes: &[u8]) -> Result<(), String> {
    let save = || {
        let options = BlobPropertyBag::new();
        options.set_type(mime_type);
        let parts = Array::of1(&Uint8Array::from(bytes));
        let blob = Blob::new_with_u8_array_sequence_and_options(&parts, &options)?;
        let url = Url::create_object_url_with_blob(&blob)?;
        download(name, &url)?;
        Url::revoke_object_url(&url)
    };
    save().map_err(|_| blocked_message(name))
}

/// Converts the SVG to a PNG in the background, and then downloads it.
///
/// # Errors
/// The browser could not create the image.
pub fn png(name: &'static str, source: SvgImage) -> Result<(), UserError> {
    let image = HtmlImageElement::new().map_err(|_| UserError::new(blocked_message(name)))?;
    let encoded_svg = String::from(encode_uri_component(&source.svg));
    image.set_src(&format!("data:image/svg+xml,{encoded_svg}"));
    wasm_bindgen_futures::spawn_local(async move {
        // The caller has already returned, so a failure only appears in the browser's console.
        let _ = rasterize(name, &image, &source).await;
    });
    Ok(())
}

async fn rasterize(name: &str, image: &HtmlImageElement, source: &SvgImage) -> Result<(), JsValue> {
    JsFuture::from(image.decode()).await?;
    let document = document().ok_or(JsValue::NULL)?;
    let canvas: HtmlCanvasElement = document.create_element("canvas")?.dyn_into()?;
    let width = PNG_SCALE * source.width;
    let height = PNG_SCALE * source.height;
    canvas.set_width(width as u32);
    canvas.set_height(height as u32);
    let context = canvas.get_context("2d")?.ok_or(JsValue::NULL)?;
    let context: CanvasRenderingContext2d = context.dyn_into()?;
    context.draw_image_with_html_image_element_and_dw_and_dh(image, 0.0, 0.0, width, height)?;
    download(name, &canvas.to_data_url_with_type("image/png")?)
}

/// Downloads `url` by clicking a temporary link.
fn download(name: &str, url: &str) -> Result<(), JsValue> {
    let document = document().ok_or(JsValue::NULL)?;
    let link: HtmlAnchorElement = document.create_element("a")?.dyn_into()?;
    link.set_href(url);
    link.set_download(name);
    link.click();
    Ok(())
}

fn blocked_message(name: &str) -> String {
    t!("export.blocked", name)
}
