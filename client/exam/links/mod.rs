pub mod check;
mod mail;
