pub mod cast;
pub mod interpreter;
pub mod narrator;
pub mod script;
pub mod split;
pub mod stage;
