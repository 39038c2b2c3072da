//! Patterns and markers of the stage. They are found by id, so all stages of a page share them.

/// The id of the drawing that holds them.
pub const ID: &str = "patterns";

const DEFS: &str = concat!(
    r#"<defs><pattern id="diagonal" width="6" height="6" patternUnits="userSpaceOnUse" "#,
    r#"patternTransform="rotate(45)"><rect class="stripe" width="2" height="6"/></pattern>"#,
    r#"<marker id="arrow" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7" "#,
    r#"orient="auto"><path class="tip" d="M0 0 8 4 0 8Z"/></marker></defs>"#,
);

/// Puts them into the page, unless they are there.
pub fn provide() {
    let document = web_sys::window().and_then(|window| window.document());
    let lacking = document.filter(|document| document.get_element_by_id(ID).is_none());
    if let Some(body) = lacking.and_then(|document| document.body()) {
        let drawing = format!(r#"<svg id="{ID}" aria-hidden="true">{DEFS}</svg>"#);
        let _ = body.insert_adjacent_html("beforeend", &drawing);
    }
}
