//! Quotes suggested commands so that the user can paste them into a shell. That is PowerShell on Windows, and a POSIX
//! shell elsewhere. For example, the file name `my node.py` becomes `'my node.py'`.

use std::env;

/// The punctuation that needs no quotes.
const SAFE_PUNCTUATION: &str = if cfg!(windows) { r"-_./:\" } else { "-_./:" };

/// PowerShell takes all of these for a single quote.
const POWERSHELL_QUOTES: [char; 5] = ['\'', '‘', '’', '‚', '‛'];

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
        // The paths must not look like options.
        let prefix = if dir.starts_with('-') { "./" } else { "" };
        format!("{prefix}{}/{pattern}", quote_word(dir))
    }
}

/// Returns the text as a single shell word without control characters, quoting it if necessary.
pub fn quote_word(text: &str) -> String {
    let has_only_safe_chars = text.chars().all(|c| c.is_alphanumeric() || SAFE_PUNCTUATION.contains(c));
    if has_only_safe_chars && !text.is_empty() {
        return text.to_string();
    }

    if cfg!(windows) { quote_for_powershell(text) } else { quote_for_posix_shell(text) }
}

fn quote_for_posix_shell(text: &str) -> String {
    if !text.contains(char::is_control) {
        // To write `'`, close the quotes, write `\'`, and open the quotes again.
        return format!("'{}'", text.replace('\'', r"'\''"));
    }

    // `printf` works in every shell, but `$(…)` drops final newlines. These need `$'\n'`, which old shells lack.
    let start = text.trim_end_matches('\n');
    let final_newlines = r"$'\n'".repeat(text.len() - start.len());
    let escaped = escape_special_chars(start, |c| c.to_string().bytes().map(|byte| format!(r"\{byte:03o}")).collect());
    format!(r#""$(printf '{escaped}')"{final_newlines}"#)
}

fn quote_for_powershell(text: &str) -> String {
    if text.contains(char::is_control) {
        let escaped = escape_special_chars(text, |c| format!("$([char]::ConvertFromUtf32({}))", u32::from(c)));
        return format!("\"{escaped}\"");
    }

    let mut escaped = text.to_string();
    for quote in POWERSHELL_QUOTES {
        escaped = escaped.replace(quote, &format!("{quote}{quote}"));
    }
    format!("'{escaped}'")
}

/// Escapes everything except letters, digits and the usual punctuation of a path.
fn escape_special_chars(text: &str, escape: fn(char) -> String) -> String {
    text.chars().map(|c| if c.is_alphanumeric() || " _./".contains(c) { c.to_string() } else { escape(c) }).collect()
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

    #[test]
    #[cfg(unix)]
    fn shell_passes_exactly_the_quoted_text() {
        for text in [r"a\b $HOME `x` *", "O'Brien’s", "-ü\x1b[2J%s\\n'$x\u{9b}7", "a\tb\nc\r", "a\n\n", "\n"] {
            let word = quote_word(text);
            assert!(!word.contains(char::is_control), "{word:?}");

            let shell = if text.ends_with('\n') { "bash" } else { "sh" };
            let output = std::process::Command::new(shell).args(["-c", &format!("printf '<%s>' {word}")]).output();
            assert_eq!(String::from_utf8(output.unwrap().stdout).unwrap(), format!("<{text}>"), "{word}");
        }
    }

    #[test]
    fn powershell_gets_typographic_quotes_and_control_characters() {
        assert_eq!(quote_for_powershell("O’Brien's"), "'O’’Brien''s'");
        assert_eq!(quote_for_powershell("ü\x1b"), "\"ü$([char]::ConvertFromUtf32(27))\"");
    }
}
