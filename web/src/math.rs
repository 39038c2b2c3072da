//! The functions of angles and of growth, from the browser. Those of the standard library would be
//! six kilobytes of the page. Tests run without a browser, and use those.

#[cfg(target_arch = "wasm32")]
pub use js_sys::Math::{atan2, cos, exp, sin};
#[cfg(not(target_arch = "wasm32"))]
pub use without_browser::{atan2, cos, exp, sin};

/// The length of a vector. No length on a screen is near the limits that `f64::hypot` guards against.
#[must_use]
pub fn length(x: f64, y: f64) -> f64 {
    (x * x + y * y).sqrt()
}

#[cfg(not(target_arch = "wasm32"))]
mod without_browser {
    pub fn sin(angle: f64) -> f64 {
        angle.sin()
    }

    pub fn cos(angle: f64) -> f64 {
        angle.cos()
    }

    pub fn atan2(y: f64, x: f64) -> f64 {
        y.atan2(x)
    }

    pub fn exp(power: f64) -> f64 {
        power.exp()
    }
}
