pub mod play;
pub mod session;
pub mod verify;
