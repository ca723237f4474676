//! Formats CSV rows.

/// Formats one row according to RFC 4180, including the line ending.
pub fn format_row(cells: &[impl AsRef<str>]) -> String {
    let escaped_cells = cells.iter().map(AsRef::as_ref).map(|cell| match cell.contains([',', '"', '\n', '\r']) {
        true => format!("\"{}\"", cell.replace('"', "\"\"")),
        false => cell.to_string(),
    });
    escaped_cells.collect::<Vec<_>>().join(",") + "\r\n"
}
