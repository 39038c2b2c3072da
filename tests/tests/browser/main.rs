//! The page in a real browser, and whole clusters as their users meet them. These tests are one
//! program, so that they are linked once and wait side by side.

mod axe;
mod check;
mod console;
mod data;
mod first_visit;
mod harness;
mod history;
mod live;
mod load;
mod nodes;
mod page;
mod playground;
mod poll;
mod replay;
mod sign_in;
mod site;
mod start;
mod story;
mod trunk;
