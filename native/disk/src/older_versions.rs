//! Everything that only the files of older versions need.
//!
//! | piece     | serves                          | does                                              |
//! |-----------|---------------------------------|---------------------------------------------------|
//! | `records` | 698b3da, e3c4c09                | reads log formats 1 and 2                         |
//! | `note`    | 698b3da, e3c4c09                | reads the file in which they record that a node is suspect |
//! | `ranges`  | e3c4c09                         | converts the second log that it keeps for ranges  |
//!
//! Both releases refuse a log with a file of format 3, and change nothing then.

pub mod note;
pub mod ranges;
pub mod records;
