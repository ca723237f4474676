//! Command-line flag parsing, shared by the programs `node` and `client`.

/// The name of a flag, and the placeholder for its value if it takes one: `("--id", Some("N"))`.
pub type Flag = (&'static str, Option<&'static str>);

/// Parses `--flag value`, `--flag=value`, or a flag without a value. Returns the name and the value, which is empty for
/// a flag that takes none.
///
/// For the form `--flag value`, `argument` is only `--flag`, and `next_arg` is called to consume the value.
/// `unknown_error` formats the error for a flag that is not among `known_flags`.
pub fn read(
    mut known_flags: impl Iterator<Item = Flag>,
    argument: &str,
    next_arg: impl FnOnce() -> Option<String>,
    unknown_error: impl FnOnce(&str) -> String,
) -> Result<(&'static str, String), String> {
    let (given_name, inline_value) = match argument.split_once('=') {
        Some((name, value)) => (name, Some(value)),
        None => (argument, None),
    };

    let flag = known_flags.find(|(name, _)| *name == given_name);
    let Some((name, placeholder)) = flag else { return Err(unknown_error(given_name)) };

    // A flag without a placeholder takes no value.
    let Some(placeholder) = placeholder else {
        if let Some(value) = inline_value {
            return Err(format!("{name} takes no value, got {value:?}"));
        }
        return Ok((name, String::new()));
    };

    if let Some(value) = inline_value {
        return Ok((name, value.to_string()));
    }

    match next_arg() {
        Some(value) => Ok((name, value)),
        None => Err(format!("{name} needs a value: {name} {placeholder}")),
    }
}
