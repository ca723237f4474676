//! Formats CSV rows.

/// Formats one row according to RFC 4180, including the line ending.
pub fn format_row(cells: &[impl AsRef<str>]) -> String {
    let escaped_cells: Vec<String> = cells.iter().map(|cell| escape_cell(&disable_formulas(cell.as_ref()))).collect();
    escaped_cells.join(",") + "\r\n"
}

/// Returns a whole table as it goes to standard output. Excel reads it as UTF-8 only if it starts with a byte order
/// mark. An ASCII table needs none.
pub fn with_bom_unless_ascii(table: String) -> String {
    if table.is_ascii() { table } else { format!("\u{feff}{table}") }
}

/// Inserts `'` wherever a spreadsheet could take the text for a formula, as OWASP ASVS 5 (1.2.10) recommends. In many
/// locales, Excel splits a row at semicolons, even inside our quotes. So a formula can also start inside a cell.
fn disable_formulas(cell: &str) -> String {
    let mut safe_cell = String::new();
    for part in cell.split_inclusive([';', '\t', '\r', '\n']) {
        // A single `-` is no formula. The tables use it for "no result".
        let is_formula = part != "-" && part.trim_start_matches([' ', '"']).starts_with(['=', '+', '-', '@']);
        if is_formula {
            safe_cell.push('\'');
        }
        safe_cell.push_str(part);
    }
    safe_cell
}

/// Puts the cell in quotes if it contains a special character. A quote inside the cell is doubled.
fn escape_cell(cell: &str) -> String {
    if cell.contains([',', '"', '\n', '\r']) { format!("\"{}\"", cell.replace('"', "\"\"")) } else { cell.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_becomes_a_formula() {
        for (cell, expected) in [
            ("Zoë;=1+1;x", "Zoë;'=1+1;x"),
            ("=1;+1;-1; @A1\t=1", "'=1;'+1;'-1;' @A1\t'=1"),
            ("a;\"=1\"", "\"a;'\"\"=1\"\"\""),
            ("-", "-"),
            ("not reached; bug=1", "not reached; bug=1"),
        ] {
            assert_eq!(format_row(&[cell]), format!("{expected}\r\n"));
        }
    }
}
