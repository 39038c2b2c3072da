//! The teaching material: the story, the course, lessons, challenges and *Break a rule*.

pub mod challenge_strip;
pub mod course;
pub mod figure;
pub mod lesson_strip;
pub mod rules;
pub mod story;
