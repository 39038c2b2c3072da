//! Reads what the two 0.1.0 releases, 698b3da and e3c4c09, left in the WAL's directory.
//!
//! | Module         | Purpose                                            |
//! |----------------|----------------------------------------------------|
//! | `records`      | Reads WAL formats 1 and 2                          |
//! | `suspect_file` | Reads the file that records that a node is suspect |
//!
//! Both releases reject a WAL with a format 3 segment, and leave it unchanged.

pub mod records;
pub mod suspect_file;
