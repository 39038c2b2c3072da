//! Puts the exported image into the document while the browser prints it. `print.css` hides the rest.

use super::Subject;
use super::image::{self, Medium};
use crate::base::browser::{document, find};

/// Selects the light theme without transitions, whichever theme the screen has.
const LIGHT_ATTRIBUTE: &str = "data-printing";

/// Adds the image. Returns `None` if no stage is visible, so that the page itself is printed.
pub fn prepare(subject: &Subject) -> Option<()> {
    clear();
    let document = document()?;
    let root = document.document_element()?;
    root.set_attribute(LIGHT_ATTRIBUTE, "").ok()?;
    let captured = image::capture(subject, Medium::Paper);
    root.remove_attribute(LIGHT_ATTRIBUTE).ok()?;
    let printout = document.create_element("div").ok()?;
    printout.set_id("printout");
    printout.set_inner_html(&captured?.svg);
    document.body()?.append_child(&printout).ok().map(drop)
}

/// Removes the image.
pub fn clear() {
    if let Some(printout) = find("#printout") {
        printout.remove();
    }
}
