//! A library for `LD_PRELOAD` that delays each `fdatasync`. `$SLOW_SYNC` is the path of a file that contains the delay
//! in milliseconds.
//!
//! The library needs unsafe code, which Cargo.toml forbids, so `common/linux.rs` compiles it directly with `rustc`.

unsafe extern "C" {
    fn fsync(fd: i32) -> i32;
}

#[unsafe(no_mangle)]
pub extern "C" fn fdatasync(fd: i32) -> i32 {
    let delay_millis_text = std::env::var("SLOW_SYNC").map(|path| std::fs::read_to_string(path).unwrap_or_default());
    std::thread::sleep(std::time::Duration::from_millis(delay_millis_text.unwrap_or_default().parse().unwrap_or(0)));
    // Call `fsync`, because calling `fdatasync` would recurse into this function.
    // SAFETY: `fsync` accepts any file descriptor, and accesses no memory.
    unsafe { fsync(fd) }
}
