//! Support for the on-disk formats of the two 0.1.0 releases, 698b3da and e3c4c09.
//!
//! | Module         | Releases | Purpose                                               |
//! |----------------|----------|-------------------------------------------------------|
//! | `records`      | Both     | Reads WAL formats 1 and 2                             |
//! | `suspect_file` | Both     | Reads the file that records that a node is suspect    |
//! | `ranges`       | e3c4c09  | Converts the separate log that it used for ranges     |
//!
//! Both releases reject a WAL with a format 3 segment, and leave it unchanged.

pub mod ranges;
pub mod records;
pub mod suspect_file;
