/// Defines an enum with one string per variant, and generates `ALL`, `name` and `Display` for it.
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
        // The attributes include doc comments.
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
