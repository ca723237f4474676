//! Quotes suggested commands so that the user can paste them into a shell. That is PowerShell on Windows, and a POSIX
//! shell elsewhere. For example, the file name `my node.py` becomes `'my node.py'`.

use std::env;

/// The punctuation that needs no quotes.
const SAFE_PUNCTUATION: &str = if cfg!(windows) { r"-_./:\" } else { "-_./:" };

/// How to write `'` between single quotes. PowerShell doubles it. In a POSIX shell, one has to close the quotes, write
/// `\'`, and open the quotes again.
const ESCAPED_QUOTE: &str = if cfg!(windows) { "''" } else { r"'\''" };

/// Returns the name by which this program was invoked, quoted for the shell.
pub fn quoted_program_name() -> String {
    match env::args_os().next() {
        Some(name) => quote_program(&name.display().to_string()),
        None => "client".to_string(),
    }
}

/// Quotes the path of a program for use as the first word of a shell command.
pub fn quote_program(path: &str) -> String {
    let word = quote_word(path);
    let has_quotes = word != path;

    // PowerShell runs a quoted path only with the call operator `&`.
    if cfg!(windows) && has_quotes { format!("& {word}") } else { word }
}

/// Returns a shell expression for the files in `dir` that match `pattern`, such as `'my logs'/*.log`.
pub fn format_glob(dir: &str, pattern: &str) -> String {
    if cfg!(windows) {
        // PowerShell does not expand globs in the arguments of an external program, so `Convert-Path` has to.
        let glob = format!(r"{dir}\{pattern}");
        format!("(Convert-Path {})", quote_word(&glob))
    } else {
        format!("{}/{pattern}", quote_word(dir))
    }
}

/// Returns the text as a single shell word, quoting it if necessary.
pub fn quote_word(text: &str) -> String {
    let has_only_safe_chars = text.chars().all(|c| c.is_alphanumeric() || SAFE_PUNCTUATION.contains(c));
    if has_only_safe_chars && !text.is_empty() {
        return text.to_string();
    }

    let escaped = text.replace('\'', ESCAPED_QUOTE);
    format!("'{escaped}'")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_of_glob_is_quoted() {
        let expected = if cfg!(windows) { r"(Convert-Path 'my logs\*.log')" } else { "'my logs'/*.log" };
        assert_eq!(format_glob("my logs", "*.log"), expected);
    }

    #[test]
    fn words_are_quoted_for_the_shell() {
        let escaped = if cfg!(windows) { "'a''$b'" } else { r"'a'\''$b'" };
        for (text, quoted) in [("a-b_c.py", "a-b_c.py"), ("my node.py", "'my node.py'"), ("", "''"), ("a'$b", escaped)]
        {
            assert_eq!(quote_word(text), quoted);
        }
    }
}
