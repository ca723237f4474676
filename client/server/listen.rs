//! Opens the HTTP server's ports, one per Raft node, and parses the flags that configure them:
//!
//! - `--bind 0.0.0.0`: the IP address to listen on.
//! - `--http-base 9000`: the *base port*. The first node uses this port, and the other nodes use the following ports.
//! - `--host lab.example,pc7`: the names that a request's `Host` header may contain, besides localhost.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};

use raft_lab::settings::cluster::check_address;
use raft_lab::types::NodeId;

use crate::terminal::options::Arguments;
use crate::terminal::output::Failure;

const DEFAULT_BASE_PORT: u64 = 8080;
/// If one of the default ports is in use, the base ports 8090, 8100 and so on are tried, up to 8180.
const FALLBACK_STEP: u64 = 10;
const LAST_FALLBACK_BASE_PORT: u64 = 8180;

/// The maximum number of names in `--host`.
const MAX_HOSTS: usize = 16;

/// Parses `--bind`. The default is 127.0.0.1.
pub fn bind_address(arguments: &Arguments) -> Result<IpAddr, Failure> {
    let Some(value) = arguments.value("--bind") else { return Ok(Ipv4Addr::LOCALHOST.into()) };

    match value.parse() {
        Ok(address) => Ok(address),
        Err(_) => Err(Failure::Usage(format!("--bind: expected an address like 127.0.0.1 or 0.0.0.0, got {value:?}"))),
    }
}

/// Opens one listener per node, on consecutive ports.
pub fn listen(
    nodes: Vec<NodeId>,
    arguments: &Arguments,
    address: IpAddr,
) -> Result<Vec<(NodeId, TcpListener)>, Failure> {
    // The last node's port must not exceed 65535.
    let max_base_port = u64::from(u16::MAX) + 1 - nodes.len() as u64;
    let requested_base_port = arguments.number("--http-base", 1, max_base_port)?;

    match requested_base_port {
        Some(base_port) => bind_consecutive_ports(&nodes, base_port, address),
        None => bind_default_or_fallback_ports(&nodes, address),
    }
}

/// Tries the default base port, and then each fallback. If all of them fail, returns the last error.
fn bind_default_or_fallback_ports(nodes: &[NodeId], address: IpAddr) -> Result<Vec<(NodeId, TcpListener)>, Failure> {
    let mut base_port = DEFAULT_BASE_PORT;
    loop {
        let result = bind_consecutive_ports(nodes, base_port, address);

        // A wrong address is a `Failure::Usage`, and would be wrong for every port.
        let may_other_ports_work = matches!(result, Err(Failure::Failed(_)));
        if !may_other_ports_work || base_port == LAST_FALLBACK_BASE_PORT {
            return result;
        }
        base_port += FALLBACK_STEP;
    }
}

fn bind_consecutive_ports(
    nodes: &[NodeId],
    base_port: u64,
    address: IpAddr,
) -> Result<Vec<(NodeId, TcpListener)>, Failure> {
    let mut listeners = Vec::new();
    for (&node, port) in nodes.iter().zip(base_port..) {
        // The cast cannot overflow, because `listen` rejects a base port above `max_base_port`.
        let socket = SocketAddr::new(address, port as u16);
        match TcpListener::bind(socket) {
            Ok(listener) => listeners.push((node, listener)),
            Err(error) => return Err(bind_failure(&error, socket, node, base_port)),
        }
    }
    Ok(listeners)
}

/// Converts the operating system's error to a message that names the flag to change.
fn bind_failure(error: &io::Error, socket: SocketAddr, node: NodeId, base_port: u64) -> Failure {
    if error.kind() == io::ErrorKind::AddrNotAvailable {
        return Failure::Usage(format!("--bind: {} is not an address of this machine", socket.ip()));
    }

    let reason = match error.kind() {
        io::ErrorKind::AddrInUse => "address already in use".to_string(),
        _ => error.to_string(),
    };
    let help = format!("choose other ports with --http-base (now {base_port})");
    Failure::Failed(format!("cannot listen on {socket} for {node}: {reason}; help: {help}"))
}

/// Parses the comma-separated host names of `--host`.
pub fn allowed_hosts(arguments: &Arguments) -> Result<Vec<String>, Failure> {
    let Some(value) = arguments.value("--host") else { return Ok(Vec::new()) };

    let names: Vec<String> = value.split(',').map(str::to_string).collect();
    if names.len() > MAX_HOSTS {
        return Err(Failure::Usage(format!("--host: expected at most {MAX_HOSTS} names, got {}", names.len())));
    }

    for name in &names {
        // `check_address` expects `HOST:PORT`, so add an arbitrary port.
        let name_with_port = format!("{name}:80");
        if check_address(&name_with_port).is_err() {
            let message = format!("--host: expected names without a port, like lab.example, got {name:?}");
            return Err(Failure::Usage(message));
        }
    }
    Ok(names)
}

/// Returns the URL of the web page on the first listener, or an empty string if its address is unknown.
pub fn page_url(listeners: &[(NodeId, TcpListener)]) -> String {
    let Some((_, listener)) = listeners.first() else { return String::new() };
    let Ok(socket) = listener.local_addr() else { return String::new() };
    format!("http://{}/", browser_address(socket))
}

/// Returns the host and port at which a browser on this machine reaches `socket`. It cannot open 0.0.0.0.
pub fn browser_address(socket: SocketAddr) -> String {
    if socket.ip() == Ipv4Addr::UNSPECIFIED {
        return format!("localhost:{}", socket.port());
    }
    socket.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A real `bind` would succeed on Linux with the setting `ip_nonlocal_bind`.
    #[test]
    fn address_of_another_machine_is_a_usage_error() {
        let error = io::Error::from(io::ErrorKind::AddrNotAvailable);
        let failure = bind_failure(&error, "192.0.2.1:8080".parse().unwrap(), NodeId(1), 8080);

        let Failure::Usage(message) = failure else { panic!("{failure:?}") };
        assert_eq!(message, "--bind: 192.0.2.1 is not an address of this machine");
    }

    #[test]
    fn only_the_ipv4_wildcard_address_becomes_localhost() {
        for (socket, url) in [
            ("0.0.0.0:8080", "http://localhost:8080/"),
            ("10.0.0.0:8080", "http://10.0.0.0:8080/"),
            ("127.0.0.1:8090", "http://127.0.0.1:8090/"),
            ("[::]:8080", "http://[::]:8080/"),
            ("[::1]:8080", "http://[::1]:8080/"),
        ] {
            assert_eq!(format!("http://{}/", browser_address(socket.parse().unwrap())), url);
        }
    }
}
