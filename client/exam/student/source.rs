//! Reads a student's Python file.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The maximum size of the file. A node has a few hundred lines.
const MAX_SOURCE_MIB: u64 = 16;

pub fn read_source(path: &Path) -> io::Result<Vec<u8>> {
    let max_bytes = MAX_SOURCE_MIB * 1024 * 1024;

    // Read one byte more than the limit, to detect a longer file. A device such as /dev/zero has no size to check.
    let mut source = Vec::new();
    File::open(path)?.take(max_bytes + 1).read_to_end(&mut source)?;
    if source.len() as u64 > max_bytes {
        let reason = format!("the file is too large: the limit is {MAX_SOURCE_MIB} MiB");
        return Err(io::Error::new(ErrorKind::FileTooLarge, reason));
    }
    Ok(source)
}
