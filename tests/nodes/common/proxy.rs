//! A TCP proxy that counts the forwarded traffic. A test can cut the proxy's connections to simulate a network failure.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

pub struct Proxy {
    port: u16,
    link: Arc<Link>,
}

/// The state that the proxy shares with its threads.
struct Link {
    is_up: AtomicBool,
    /// Both sockets of every proxied connection.
    sockets: Mutex<Vec<TcpStream>>,
    to_server: Arc<Traffic>,
    from_server: Arc<Traffic>,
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
        let link = Arc::new(Link {
            is_up: AtomicBool::new(true),
            sockets: Mutex::default(),
            to_server: Arc::default(),
            from_server: Arc::default(),
        });

        let shared_link = link.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                shared_link.connect(client, server);
            }
        });
        Proxy { port, link }
    }

    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the number of connections that the client has closed.
    pub fn connections_closed_by_client(&self) -> usize {
        self.link.to_server.closed_connections.load(Ordering::SeqCst)
    }

    pub fn bytes_from_server(&self) -> usize {
        self.link.from_server.bytes.load(Ordering::SeqCst)
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://localhost:{}{path}", self.port)
    }

    /// Closes all connections. Until [`Proxy::repair`] is called, new connections are closed at once.
    pub fn cut(&self) {
        // While this lock is held, no new connection is set up.
        let mut sockets = self.link.sockets.lock().unwrap();
        self.link.is_up.store(false, Ordering::SeqCst);
        for socket in sockets.drain(..) {
            let _ = socket.shutdown(Shutdown::Both);
        }
    }

    pub fn repair(&self) {
        self.link.is_up.store(true, Ordering::SeqCst);
    }
}

impl Link {
    /// Connects a new client to the server. If the link is cut or the server is unreachable, it drops `client`, which
    /// closes the socket.
    fn connect(&self, client: TcpStream, server_address: SocketAddr) {
        // Hold the lock until both sockets are in the list, so that a concurrent `cut` closes them too.
        let mut sockets = self.sockets.lock().unwrap();
        if !self.is_up.load(Ordering::SeqCst) {
            return;
        }
        let Ok(server) = TcpStream::connect(server_address) else { return };

        spawn_forwarder(&client, &server, self.to_server.clone());
        spawn_forwarder(&server, &client, self.from_server.clone());
        sockets.extend([client, server]);
    }
}

/// Starts a thread that copies one direction of a connection, and counts it in `traffic`.
fn spawn_forwarder(from: &TcpStream, to: &TcpStream, traffic: Arc<Traffic>) {
    let mut from = from.try_clone().unwrap();
    let mut to = to.try_clone().unwrap();
    thread::spawn(move || {
        let mut buffer = [0; 8192];
        while let Ok(len) = from.read(&mut buffer)
            && len > 0
        {
            if to.write_all(&buffer[..len]).is_err() {
                break;
            }
            traffic.bytes.fetch_add(len, Ordering::SeqCst);
        }

        traffic.closed_connections.fetch_add(1, Ordering::SeqCst);
        let _ = to.shutdown(Shutdown::Write);
    });
}
