//! Tests that the client works over a slow network link, with either a long connection delay or a low bandwidth.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use crate::common::client_harness::{client_command, run_client, unused_address, utf8};
use crate::common::sample::multibyte_text;
use crate::common::web::WebServer;
use crate::common::{TEST_TIMEOUT, TestCluster};

const CHUNKS_PER_SECOND: usize = 10;

/// Starts a proxy for node 1, and returns its address. The proxy stalls each new connection for `delay`, to imitate a
/// slow DNS lookup. It then forwards at most `bytes_per_second` in each direction.
fn start_slow_proxy(cluster: &TestCluster, delay: Duration, bytes_per_second: usize) -> String {
    let (listener, node_address) = (TcpListener::bind("127.0.0.1:0").unwrap(), cluster.address(1));
    let address = listener.local_addr().unwrap().to_string();
    let forward = move |mut from: TcpStream, mut to: TcpStream| {
        thread::sleep(delay);
        let mut chunk = vec![0; bytes_per_second / CHUNKS_PER_SECOND];
        while let Ok(count @ 1..) = from.read(&mut chunk)
            && to.write_all(&chunk[..count]).is_ok()
        {
            thread::sleep(Duration::from_secs_f64(count as f64 / bytes_per_second as f64));
        }
        let _ = to.shutdown(Shutdown::Both);
    };
    thread::spawn(move || {
        for inbound in listener.incoming().flatten() {
            let Ok(outbound) = TcpStream::connect(node_address) else { return };
            for (from, to) in [(&inbound, &outbound), (&outbound, &inbound)] {
                let (from, to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                thread::spawn(move || forward(from, to));
            }
        }
    });
    address
}

#[test]
#[ignore = "long"]
fn commands_work_if_connecting_takes_four_seconds() {
    let cluster = TestCluster::start(1);
    let first = multibyte_text(1000);
    cluster.append(&first);
    let proxy = start_slow_proxy(&cluster, Duration::from_secs(4), 10_000_000);
    // The unused address refuses connections at once. The client must not give up then, but wait for the proxy.
    let addresses = format!("{proxy},{}", unused_address());
    let web = WebServer::start_for_cluster(&addresses, 2, &["--timeout", "20"]);
    let assert_output_contains = |arguments: &[&str], part: &str| {
        let output = run_client(&[&addresses], arguments);
        assert!(output.status.success() && utf8(&output.stdout).contains(part), "{arguments:?}: {output:?}");
    };
    thread::scope(|scope| {
        scope.spawn(|| assert_output_contains(&["status", "--json"], "\"faults\":[]"));
        scope.spawn(|| assert_output_contains(&["append", "語"], "ok "));
        scope.spawn(|| assert_output_contains(&["log", "--stale"], &first));
        scope.spawn(|| assert_output_contains(&["fault", "1", "heal"], ""));
        for path in ["/keys/log", "/keys/log?consistency=local", "/admin/status"] {
            scope.spawn(|| web.get(1, path).expect_status(200));
        }
        let mut watch =
            client_command(&[&addresses], &["watch"]).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
        let first_line = scope.spawn(move || lines.next());
        // `watch` needs an event to print, so append once a second until its first line arrives.
        for _ in 0..TEST_TIMEOUT.as_secs() {
            if !first_line.is_finished() {
                cluster.append("for watch");
                thread::sleep(Duration::from_secs(1));
            }
        }
        let _ = (watch.kill(), watch.wait());
        assert!(first_line.join().unwrap().is_some(), "`client watch` printed nothing");
    });
}

/// Each string takes five seconds to transfer, which is longer than the four-second timeout of the `log` command. The
/// command must still succeed, because data keeps arriving.
#[test]
#[ignore = "long"]
#[cfg(unix)] // a command line on Windows has at most 32,767 characters
fn long_strings_transfer_over_low_bandwidth_link() {
    let (cluster, string) = (TestCluster::start(1), multibyte_text(60_000));
    let proxy = start_slow_proxy(&cluster, Duration::ZERO, 12_000);
    let expected_log: String = (0..3).map(|_| format!("{} \"{string}\"\n", cluster.append(&string))).collect();
    thread::scope(|scope| {
        scope.spawn(|| {
            crate::common::client_harness::assert_success(
                &run_client(&[&proxy], &["--timeout", "4", "log"]),
                &expected_log,
            )
        });
        let output = run_client(&[&proxy], &["put", "a", &string]);
        assert!(output.status.success(), "{}", utf8(&output.stderr));
    });
}

/// The client adapts its retry timeout to the latency of recent replies. A fast reply to a short request must not
/// reduce that timeout so far that the next long request is resent.
#[test]
#[ignore = "long"]
#[cfg(unix)] // a command line on Windows has at most 32,767 characters
fn long_requests_between_short_ones_are_rarely_resent() {
    let (cluster, string) = (TestCluster::start(1), multibyte_text(60_000));
    let (proxy, index_before) = (start_slow_proxy(&cluster, Duration::ZERO, 15_000), cluster.append("first").index);
    let output = run_client(&[&proxy], &["append", &string, "я", &string, "語", &string, "🙂", &string]);
    assert!(output.status.success(), "{}", utf8(&output.stderr));
    // Allow an average of two entries for each of the 7 strings. The client abandons its first connection and resends
    // its requests. The proxy still delivers some of the originals, so those requests get two entries.
    let entry_count = cluster.status(1).unwrap().last.index - index_before;
    assert!(entry_count <= 2 * 7, "{entry_count} entries");
}
