//! A macro for enums whose variants have names in text, such as the values of a command-line option.

/// Defines an enum with one string per variant. Also generates `ALL` (an array of the variants), `name` (which returns
/// the string) and `Display`. For example, this defines `enum Color { Auto, Never }`:
///
/// ```text
/// str_enum! {
///     /// When to colour the log output.
///     Color:
///     /// Only on a terminal.
///     Auto "auto",
///     Never "never",
/// }
/// ```
macro_rules! str_enum {
    (
        // `$( … )*` and `$( … )+` repeat. `#[$…:meta]` matches an attribute, and a doc comment counts as one.
        $(#[$enum_attr:meta])*
        $type:ident:
        $(
            $(#[$variant_attr:meta])*
            $variant:ident $name:literal,
        )+
    ) => {
        $(#[$enum_attr])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type {
            $($(#[$variant_attr])* $variant,)+
        }

        impl $type {
            // A macro cannot count its rows directly, so the length is taken from an array of the names.
            pub const ALL: [$type; [$($name),+].len()] = [$($type::$variant),+];

            pub fn name(self) -> &'static str {
                match self {
                    $($type::$variant => $name,)+
                }
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }
    };
}

pub(crate) use str_enum;
