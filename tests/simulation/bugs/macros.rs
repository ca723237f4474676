//! The macros behind the list in `bugs/mod.rs`. They keep each mutant's name, comment and wrong rule in one place.
//!
//! For example, `mutants! { Lazy { fn wins(..) {..} } }` expands to:
//!
//! ```text
//! pub enum Mutant { Lazy }
//!
//! impl Mutant {
//!     pub const ALL: [Mutant; 1] = [Mutant::Lazy];
//!     fn rules(self) -> &'static dyn Rules { match self { Mutant::Lazy => &mutant_rules::Lazy } }
//! }
//!
//! mod mutant_rules {
//!     pub struct Lazy;
//!     impl Rules for Lazy { fn wins(..) {..} }
//!     impl TrustRules for Lazy {}
//! }
//! ```
//!
//! In a macro, `$(..)*` repeats, `$(..)?` is optional, and `$($name:tt)*` matches any code.

/// Defines the enum `Mutant` with one variant per item, and the rules of each variant in the module `mutant_rules`.
macro_rules! mutants {
    ($(
        $(#[$doc:meta])*
        $name:ident
        $(= $alias:ident)?
        $({ $($rule:tt)* })?
        $(=> trust { $($trust_rule:tt)* })?
    )*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Mutant { $($(#[$doc])* $name),* }

        impl Mutant {
            // The array is written twice, because its type must state its length.
            pub const ALL: [Mutant; [$(Mutant::$name),*].len()] = [$(Mutant::$name),*];

            fn rules(self) -> &'static dyn Rules {
                match self { $(Mutant::$name => &mutant_rules::$name),* }
            }
        }

        mod mutant_rules {
            use super::*;
            $(define_rules! { $name $(= $alias)? { $($($rule)*)? } { $($($trust_rule)*)? } })*
        }
    };
}

/// Defines the rules of one mutant. `mutants!` always passes two pairs of braces, even if they are empty.
macro_rules! define_rules {
    // Reuse an existing bug, and ignore the braces.
    ($name:ident = $alias:ident $($empty_bodies:tt)*) => {
        pub use crate::play::bugs::Bug::$alias as $name;
    };
    // Define a type with the given methods.
    ($name:ident { $($rule:tt)* } { $($trust_rule:tt)* }) => {
        #[derive(Debug)]
        pub struct $name;
        impl Rules for $name { $($rule)* }
        impl TrustRules for $name { $($trust_rule)* }
    };
}
