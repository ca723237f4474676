//! The settings as text, as the command line and the environment supply them. Each value remembers its flag or
//! variable, so that an error can name it.

use std::collections::BTreeMap;

use crate::settings::cluster::quote_input;
use crate::settings::table::SETTINGS;

/// The maximum length of a setting's value, in bytes.
pub(super) const MAX_VALUE_BYTES: usize = 4096;

/// The unparsed value of a setting.
struct RawValue {
    /// The name of the flag or variable that supplied the value.
    source: &'static str,
    value: String,
}

/// The values that are set explicitly. A setting is identified by its flag, even if a variable supplied its value.
#[derive(Default)]
pub(super) struct RawValues {
    by_flag: BTreeMap<&'static str, RawValue>,
}

impl RawValues {
    /// Records a value from the command line.
    pub fn add_flag(&mut self, flag: &'static str, value: String) -> Result<(), String> {
        if self.is_set(flag) {
            return Err(format!("{flag} is given twice"));
        }

        self.by_flag.insert(flag, RawValue { source: flag, value });
        Ok(())
    }

    /// Records the values from the environment, for the settings that the command line has not set. An empty variable
    /// counts as unset.
    pub fn add_variables(&mut self, environment: impl Fn(&str) -> Option<String>) {
        for setting in &SETTINGS {
            if self.is_set(setting.flag) {
                continue;
            }

            let value = environment(setting.variable).unwrap_or_default();
            if !value.is_empty() {
                self.by_flag.insert(setting.flag, RawValue { source: setting.variable, value });
            }
        }
    }

    pub fn check_lengths_and_characters(&self) -> Result<(), String> {
        for RawValue { source, value } in self.by_flag.values() {
            if value.len() > MAX_VALUE_BYTES || value.contains(char::is_control) {
                let got = quote_input(value);
                return Err(format!(
                    "{source}: expected at most {MAX_VALUE_BYTES} bytes without control characters, got {got}"
                ));
            }
        }
        Ok(())
    }

    pub fn is_set(&self, flag: &str) -> bool {
        self.by_flag.contains_key(flag)
    }

    /// Returns whether the flag supplied the setting, as opposed to its variable or its default.
    pub fn is_on_command_line(&self, flag: &str) -> bool {
        self.by_flag.get(flag).is_some_and(|raw| raw.source == flag)
    }

    /// Returns the name of the flag or variable that supplied the setting, or `flag` if it is unset.
    pub fn source(&self, flag: &'static str) -> &'static str {
        match self.by_flag.get(flag) {
            Some(raw) => raw.source,
            None => flag,
        }
    }

    /// Parses a setting, or returns `None` if it is unset. An error starts with the name of the flag or variable.
    pub fn parse_optional<T>(
        &self,
        flag: &str,
        parser: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        let Some(RawValue { source, value }) = self.by_flag.get(flag) else { return Ok(None) };
        match parser(value) {
            Ok(parsed) => Ok(Some(parsed)),
            Err(error) => Err(format!("{source}: {error}")),
        }
    }

    /// Parses a setting, or its default from the `SETTINGS` table if it is unset.
    pub fn parse<T>(&self, flag: &str, parser: impl Fn(&str) -> Result<T, String>) -> Result<T, String> {
        if let Some(parsed) = self.parse_optional(flag, &parser)? {
            return Ok(parsed);
        }

        let setting = SETTINGS.iter().find(|setting| setting.flag == flag);
        match setting {
            Some(setting) => parser(setting.default),
            // Only a bug in the caller leads here, because `flag` never comes from the user.
            None => Err(format!("{flag} is not a setting")),
        }
    }
}
