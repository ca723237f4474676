//! Checks that the library has a plain surface: a module is either documented or hidden, and an item has one name.

use crate::fail_if_any;
use crate::project::read_files;

#[test]
fn only_whole_modules_are_hidden() {
    let mut errors = Vec::new();
    for (path, text) in read_files(&["src"], &[".rs"]) {
        for after_attribute in text.split("#[doc(hidden)]").skip(1) {
            let item = after_attribute.trim_start().lines().next().unwrap_or_default();
            // The modules of `tools` are exported at the root of the crate.
            if !item.starts_with("pub mod ") && !item.starts_with("pub use tools::") {
                errors.push(format!("{path}: {item}"));
            }
        }
    }

    fail_if_any(errors, "Make the item private, document it, or move it into a hidden module.");
}

#[test]
fn no_item_keeps_an_old_name() {
    let mut errors = Vec::new();
    for (path, text) in read_files(&["src"], &[".rs"]) {
        for line in text.lines().map(str::trim) {
            let is_alias = line.starts_with("pub use ") && line.contains(" as ");
            if is_alias || line.starts_with("#[deprecated") {
                errors.push(format!("{path}: {line}"));
            }
        }
    }

    fail_if_any(errors, "Delete the old name. If `cargo doc` has shown it, add a step to src/upgrading.rs.");
}
