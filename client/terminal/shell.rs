//! Quotes suggested commands so that the user can paste them into a shell.

use std::env;

/// Returns the name by which this program was invoked, quoted for the shell.
pub fn quoted_program_name() -> String {
    env::args_os().next().map_or_else(|| "client".to_string(), |name| quote_program(&name.display().to_string()))
}

/// Quotes the path of a program for use as the first word of a shell command.
pub fn quote_program(path: &str) -> String {
    let quoted = quote_word(path);
    // PowerShell runs a quoted path only with the call operator `&`.
    if cfg!(windows) && quoted != path { format!("& {quoted}") } else { quoted }
}

/// Returns a shell expression for the files in `dir` that match `pattern`. On Windows the glob is wrapped in
/// `Convert-Path`, because PowerShell does not expand globs in the arguments of an external program.
pub fn format_glob(dir: &str, pattern: &str) -> String {
    match cfg!(windows) {
        true => format!("(Convert-Path {})", quote_word(&format!("{dir}\\{pattern}"))),
        false => format!("{}/{pattern}", quote_word(dir)),
    }
}

/// Returns the text as a single shell word, quoting it if necessary.
pub fn quote_word(text: &str) -> String {
    let safe_punctuation = if cfg!(windows) { "-_./:\\" } else { "-_./:" };
    match !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || safe_punctuation.contains(c)) {
        true => text.to_string(),
        false => format!("'{}'", text.replace('\'', if cfg!(windows) { "''" } else { r"'\''" })),
    }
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
