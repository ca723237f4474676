//! Formats CSV rows.

/// Formats one row according to RFC 4180, including the line ending.
pub fn format_row(cells: &[impl AsRef<str>]) -> String {
    let escaped_cells: Vec<String> = cells.iter().map(|cell| escape_cell(cell.as_ref())).collect();
    escaped_cells.join(",") + "\r\n"
}

/// Puts the cell in quotes if it contains a special character. A quote inside the cell is doubled.
fn escape_cell(cell: &str) -> String {
    if cell.contains([',', '"', '\n', '\r']) { format!("\"{}\"", cell.replace('"', "\"\"")) } else { cell.to_string() }
}
