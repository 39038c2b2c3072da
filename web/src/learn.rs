//! The teaching material: the story, the course, lessons, challenges and *Break a rule*.

pub mod challenges;
pub mod course;
pub mod figure;
pub mod lessons;
pub mod rules;
pub mod story;
