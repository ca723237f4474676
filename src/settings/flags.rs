//! Command-line flag parsing, shared by `node` and `client`.

/// The name of a flag, and the placeholder for its value if it takes one: `("--id", Some("N"))`.
pub type Flag = (&'static str, Option<&'static str>);

/// Parses `--flag value`, `--flag=value`, or a flag without a value, and returns the name and the value.
/// `next_arg` consumes the next argument, and `unknown_error` formats the error for an unknown flag.
pub fn read(
    mut flags: impl Iterator<Item = Flag>,
    argument: &str,
    next_arg: impl FnOnce() -> Option<String>,
    unknown_error: impl FnOnce(&str) -> String,
) -> Result<(&'static str, String), String> {
    let (name, inline_value) = argument.split_once('=').map_or((argument, None), |(name, value)| (name, Some(value)));
    let (name, placeholder) = flags.find(|(flag, _)| *flag == name).ok_or_else(|| unknown_error(name))?;
    let value = match (placeholder, inline_value) {
        (None, None) => String::new(),
        (None, Some(value)) => return Err(format!("{name} takes no value, got {value:?}")),
        (Some(_), Some(value)) => value.to_string(),
        (Some(placeholder), None) => next_arg().ok_or_else(|| format!("{name} needs a value: {name} {placeholder}"))?,
    };
    Ok((name, value))
}
