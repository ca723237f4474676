//! A library for `LD_PRELOAD` that imitates behaviours of Windows and macOS on Linux, and rare results of system calls.
//! `$IMITATE` is a comma-separated list of the behaviours to enable, such as `windows,slow-refusal`.
//!
//! The library needs unsafe code, which Cargo.toml forbids, so `common/linux.rs` compiles it directly with `rustc`.

use std::ffi::{CStr, c_char, c_long, c_void};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use std::{env, io, thread};

const CLOCK_REALTIME: i32 = 0;
const EACCES: i32 = 13;
const EAGAIN: i32 = 11;
const EAI_NONAME: i32 = -2;
const EAI_SYSTEM: i32 = -11;
const EINVAL: i32 = 22;
const EMFILE: i32 = 24;
const F_GETFL: i32 = 3;
const O_APPEND: i32 = 0o2000;
const O_NONBLOCK: i32 = 0o4000;
const O_WRONLY: i32 = 1;
const POLLOUT: i16 = 4;
const POLLERR: i16 = 8;
const SHUT_WR: i32 = 1;
const SIGKILL: i32 = 9;
const SO_REUSEADDR: i32 = 2;

unsafe extern "C" {
    fn dlsym(handle: isize, name: *const c_char) -> *const c_void;
    fn fcntl(fd: i32, command: i32, ...) -> i32;
    fn __errno_location() -> *mut i32;
}

/// Overrides a function of the C library. The body is written like a closure, whose parameter is the original function.
macro_rules! interpose {
    (fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty = |$original:ident| $body:block) => {
        #[unsafe(no_mangle)]
        pub unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            // SAFETY: the signature is that of the C library, and the caller passes valid pointers.
            unsafe {
                // The handle -1 is `RTLD_NEXT`.
                let next = dlsym(-1, concat!(stringify!($name), "\0").as_ptr().cast());
                let $original: unsafe extern "C" fn($($type),*) -> $result = std::mem::transmute(next);
                $body
            }
        }
    };
}

fn imitates(behaviour: &str) -> bool {
    env::var("IMITATE").is_ok_and(|value| value.split(',').any(|name| name == behaviour))
}

// On Windows, a killed process has exit code 1. Replace the status "killed by `SIGKILL`" with that exit code, which is
// stored in the second byte of `status`.
interpose!(fn waitpid(pid: i32, status: *mut i32, options: i32) -> i32 = |original| {
    let result = original(pid, status, options);
    if result > 0 && *status == SIGKILL && imitates("windows") {
        *status = 1 << 8;
    }
    result
});

/// C's `struct pollfd`: the file descriptor, the requested events and the returned events.
#[repr(C)]
pub struct PollFd(i32, i16, i16);

// On Windows, a closed port refuses a connection only after 2 s. If `poll` reports a failed `connect` (`POLLERR` while
// waiting for `POLLOUT`), delay that result by 2 s. If the caller's timeout ends first, report a timeout instead.
interpose!(fn poll(fds: *mut PollFd, count: u64, millis: i32) -> i32 = |original| {
    let result = original(fds, count, millis);
    if result != 1 || (*fds).1 != POLLOUT || (*fds).2 & POLLERR == 0 || !imitates("slow-refusal") {
        return result;
    }
    thread::sleep(Duration::from_millis(millis.min(2000) as u64));
    i32::from(millis > 2000)
});

// On Windows, `shutdown` does not wake a thread that is reading. Imitate this by shutting down only the write side.
interpose!(fn shutdown(fd: i32, how: i32) -> i32 = |original| {
    original(fd, if imitates("windows") { SHUT_WR } else { how })
});

/// For each file descriptor, whether a blocking call on it has timed out.
static TIMED_OUT: [AtomicBool; 4096] = [const { AtomicBool::new(false) }; 4096];

/// Runs `call`, and records whether it timed out. Aborts if an earlier call on `fd` has timed out, because on Windows a
/// socket is unusable after a blocking call has timed out.
fn with_timed_out_check(fd: i32, call: impl FnOnce() -> isize) -> isize {
    assert!(!TIMED_OUT[fd as usize].load(Relaxed), "a socket is used after a timeout");
    let result = call();
    let would_block = result < 0 && io::Error::last_os_error().raw_os_error() == Some(EAGAIN);
    // SAFETY: `F_GETFL` accepts any file descriptor, and accesses no memory.
    if would_block && unsafe { fcntl(fd, F_GETFL) } & O_NONBLOCK == 0 && imitates("windows") {
        TIMED_OUT[fd as usize].store(true, Relaxed);
    }
    result
}

/// Returns how many of `count` bytes a write accepts. A partial write ends inside a character, if there is one that has
/// several bytes, and otherwise in the middle.
fn accepted_count(bytes: *const c_void, count: usize) -> usize {
    if count < 2 || !imitates("partial-writes") {
        return count;
    }
    // SAFETY: the caller of the write passes `count` valid bytes.
    let bytes = unsafe { std::slice::from_raw_parts(bytes.cast::<u8>(), count) };
    let is_continuation_byte = |at: &usize| bytes[*at] & 0xc0 == 0x80;
    (count / 2..count).chain(1..count / 2).find(is_continuation_byte).unwrap_or(count / 2)
}

interpose!(fn write(fd: i32, bytes: *const c_void, count: usize) -> isize = |original| {
    original(fd, bytes, accepted_count(bytes, count))
});

interpose!(fn send(fd: i32, bytes: *const c_void, count: usize, flags: i32) -> isize = |original| {
    with_timed_out_check(fd, || original(fd, bytes, accepted_count(bytes, count), flags))
});

interpose!(fn recv(fd: i32, bytes: *mut c_void, count: usize, flags: i32) -> isize = |original| {
    with_timed_out_check(fd, || original(fd, bytes, count, flags))
});

interpose!(fn close(fd: i32) -> i32 = |original| {
    TIMED_OUT.get(fd as usize).inspect(|timed_out| timed_out.store(false, Relaxed));
    original(fd)
});

// On Windows, a file that is open only for appending cannot be locked.
interpose!(fn flock(fd: i32, operation: i32) -> i32 = |original| {
    if fcntl(fd, F_GETFL) & (O_APPEND | O_WRONLY) != O_APPEND | O_WRONLY || !imitates("windows") {
        return original(fd, operation);
    }
    *__errno_location() = EACCES;
    -1
});

// On Windows, a directory cannot be opened as a file. This behaviour has its own name in `$IMITATE`, so that tests can
// enable it for the client alone. A node that is built for Linux must open directories to sync them.
interpose!(fn open64(path: *const c_char, flags: i32, mode: u32) -> i32 = |original| {
    if imitates("no-open-directory") && Path::new(&*CStr::from_ptr(path).to_string_lossy()).is_dir() {
        *__errno_location() = EACCES;
        return -1;
    }
    original(path, flags, mode)
});

static IS_READING_STDIN: AtomicBool = AtomicBool::new(false);

// Sets `IS_READING_STDIN` for the duration of a read from stdin. `isatty` below uses the flag.
interpose!(fn read(fd: i32, bytes: *mut c_void, count: usize) -> isize = |original| {
    IS_READING_STDIN.fetch_or(fd == 0, Relaxed);
    let result = original(fd, bytes, count);
    IS_READING_STDIN.fetch_and(fd != 0, Relaxed);
    result
});

// On Windows, `isatty` blocks on a pipe while another thread is reading from that pipe.
interpose!(fn isatty(fd: i32) -> i32 = |original| {
    while fd == 0 && IS_READING_STDIN.load(Relaxed) && original(fd) == 0 && imitates("windows") {
        thread::sleep(Duration::from_millis(10));
    }
    original(fd)
});

// Imitates a system clock that stands still. `time` holds the seconds and the nanoseconds.
interpose!(fn clock_gettime(clock: i32, time: *mut [c_long; 2]) -> i32 = |original| {
    let result = original(clock, time);
    if clock == CLOCK_REALTIME && imitates("stopped-clock") {
        *time = [1_800_000_000, 0];
    }
    result
});

static LOOKUP_COUNT: AtomicUsize = AtomicUsize::new(0);

// Imitates a network in which every host name has only an IPv6 address, or in which lookups fail.
interpose!(fn getaddrinfo(name: *const c_char, port: *const c_char, hints: *const u8, out: *mut u8) -> i32 = |original| {
    if imitates("stale-errno") {
        *__errno_location() = EMFILE;
        return EAI_NONAME;
    }
    if imitates("lookup-without-files") {
        *__errno_location() = EMFILE;
        return EAI_SYSTEM;
    }
    if imitates("late-names") {
        let is_known = LOOKUP_COUNT.fetch_add(1, Relaxed) >= 8;
        return if is_known { original(c"127.0.0.1".as_ptr(), port, hints, out) } else { EAI_NONAME };
    }
    if imitates("debian-hosts") {
        let is_own_name = CStr::from_ptr(name) == c"own.invalid";
        return if is_own_name { original(c"127.0.0.1".as_ptr(), port, hints, out) } else { EAI_NONAME };
    }
    original(if imitates("ipv6-only") { c"::ffff:127.0.0.1".as_ptr() } else { name }, port, hints, out)
});

// On macOS, `setsockopt` fails after a connection reset. Here it fails even without a reset, so that no test depends on
// timing. `SO_REUSEADDR` still works, because binding a listener needs it.
interpose!(fn setsockopt(fd: i32, level: i32, name: i32, value: *const u8, length: u32) -> i32 = |original| {
    if name == SO_REUSEADDR || !imitates("macos") {
        return original(fd, level, name, value, length);
    }
    *__errno_location() = EINVAL;
    -1
});
