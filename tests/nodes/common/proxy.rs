//! A TCP proxy that counts the forwarded traffic. A test can cut the proxy's connections to simulate a network failure.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

pub struct Proxy {
    port: u16,
    is_link_up: Arc<AtomicBool>,
    /// Both sockets of every proxied connection.
    sockets: Arc<Mutex<Vec<TcpStream>>>,
    /// Index 0 is the traffic to the server, and index 1 is the traffic from the server.
    traffic: [Arc<Traffic>; 2],
}

/// The counters for one direction: either from client to server, or from server to client.
#[derive(Default)]
struct Traffic {
    bytes: AtomicUsize,
    /// The number of connections that the sender has closed, or on which forwarding has failed.
    closed_connections: AtomicUsize,
}

impl Proxy {
    pub fn start(server: SocketAddr) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let proxy = Proxy {
            port,
            is_link_up: Arc::new(AtomicBool::new(true)),
            sockets: Arc::default(),
            traffic: Default::default(),
        };
        let (is_link_up, sockets, traffic) = (proxy.is_link_up.clone(), proxy.sockets.clone(), proxy.traffic.clone());
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                // Hold the lock until both sockets are in the list, so that a concurrent `cut` closes them too.
                let mut sockets = sockets.lock().unwrap();
                if !is_link_up.load(Ordering::SeqCst) {
                    continue;
                }
                let Ok(server) = TcpStream::connect(server) else { continue };
                for ((from, to), traffic) in [(&client, &server), (&server, &client)].into_iter().zip(traffic.clone()) {
                    let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                    thread::spawn(move || {
                        let mut buffer = [0; 8192];
                        while let Ok(len @ 1..) = from.read(&mut buffer)
                            && to.write_all(&buffer[..len]).is_ok()
                        {
                            traffic.bytes.fetch_add(len, Ordering::SeqCst);
                        }
                        traffic.closed_connections.fetch_add(1, Ordering::SeqCst);
                        let _ = to.shutdown(Shutdown::Write);
                    });
                }
                sockets.extend([client, server]);
            }
        });
        proxy
    }

    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the number of connections that the client has closed.
    pub fn connections_closed_by_client(&self) -> usize {
        self.traffic[0].closed_connections.load(Ordering::SeqCst)
    }

    pub fn bytes_from_server(&self) -> usize {
        self.traffic[1].bytes.load(Ordering::SeqCst)
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://localhost:{}{path}", self.port)
    }

    /// Closes all connections. Until [`Proxy::repair`] is called, new connections are closed at once.
    pub fn cut(&self) {
        let mut sockets = self.sockets.lock().unwrap();
        self.is_link_up.store(false, Ordering::SeqCst);
        for socket in sockets.drain(..) {
            let _ = socket.shutdown(Shutdown::Both);
        }
    }

    pub fn repair(&self) {
        self.is_link_up.store(true, Ordering::SeqCst);
    }
}
