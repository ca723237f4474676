//! A library for `LD_PRELOAD`: each `fdatasync` takes as many milliseconds longer as the file `$SLOW_SYNC` says.
//! `slow_disk.rs` compiles it with `rustc`, since Cargo.toml forbids unsafe code.

unsafe extern "C" {
    fn fsync(fd: i32) -> i32;
}

#[unsafe(no_mangle)]
pub extern "C" fn fdatasync(fd: i32) -> i32 {
    let millis = std::env::var("SLOW_SYNC").map(|path| std::fs::read_to_string(path).unwrap_or_default());
    std::thread::sleep(std::time::Duration::from_millis(millis.unwrap_or_default().parse().unwrap_or(0)));
    // SAFETY: it takes any number, and touches no memory.
    unsafe { fsync(fd) }
}
