//! Opens the HTTP server's ports, and parses the flags `--bind`, `--http-base` and `--host`.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};

use raft_lab::settings::cluster::check_address;
use raft_lab::types::NodeId;

use crate::terminal::options::Arguments;
use crate::terminal::output::Failure;

/// The default base port. Node 1 uses the base port, and the other nodes use the following ports.
const DEFAULT_BASE_PORT: u16 = 8080;
/// How many other base ports (8090, 8100 and so on) are tried if one of the default ports is in use.
const MAX_FALLBACK_ATTEMPTS: u64 = 10;
/// The maximum number of names in `--host`.
const MAX_HOSTS: usize = 16;

pub fn bind_address(arguments: &Arguments) -> Result<IpAddr, Failure> {
    let Some(value) = arguments.value("--bind") else { return Ok(Ipv4Addr::LOCALHOST.into()) };
    let usage_error =
        || Failure::Usage(format!("--bind: expected an address like 127.0.0.1 or 0.0.0.0, got {value:?}"));
    value.parse().map_err(|_| usage_error())
}

/// Opens one listener per node, on consecutive ports.
pub fn listen(
    nodes: Vec<NodeId>,
    arguments: &Arguments,
    address: IpAddr,
) -> Result<Vec<(NodeId, TcpListener)>, Failure> {
    let max_base_port = u64::from(u16::MAX) + 1 - nodes.len() as u64;
    let requested_base_port = arguments.number("--http-base", 1, max_base_port)?;
    let mut base_port = requested_base_port.unwrap_or(u64::from(DEFAULT_BASE_PORT));
    loop {
        match bind_consecutive_ports(&nodes, base_port, address) {
            // Without `--http-base`, fall back to the next base port.
            Err(Failure::Failed(_))
                if requested_base_port.is_none()
                    && base_port < u64::from(DEFAULT_BASE_PORT) + 10 * MAX_FALLBACK_ATTEMPTS =>
            {
                base_port += 10
            }
            result => return result,
        }
    }
}

fn bind_consecutive_ports(
    nodes: &[NodeId],
    base_port: u64,
    address: IpAddr,
) -> Result<Vec<(NodeId, TcpListener)>, Failure> {
    let listeners = nodes.iter().zip(base_port..).map(|(node, port)| {
        // The cast cannot overflow, because `listen` rejects a base port above `max_base_port`.
        let socket = SocketAddr::new(address, port as u16);
        let listener = TcpListener::bind(socket).map_err(|error| {
            let reason = match error.kind() {
                io::ErrorKind::AddrNotAvailable => {
                    return Failure::Usage(format!("--bind: {address} is not an address of this machine"));
                }
                io::ErrorKind::AddrInUse => "address already in use".to_string(),
                _ => error.to_string(),
            };
            Failure::Failed(format!(
                "cannot listen on {socket} for {node}: {reason}; \
                 help: choose other ports with --http-base (now {base_port})"
            ))
        });
        Ok((*node, listener?))
    });
    listeners.collect()
}

/// Parses the comma-separated host names of `--host`.
pub fn allowed_hosts(arguments: &Arguments) -> Result<Vec<String>, Failure> {
    let names = arguments.value("--host").map(|value| value.split(',').collect::<Vec<_>>()).unwrap_or_default();
    if names.len() > MAX_HOSTS {
        return Err(Failure::Usage(format!("--host: expected at most {MAX_HOSTS} names, got {}", names.len())));
    }
    match names.iter().find(|name| check_address(&format!("{name}:80")).is_err()) {
        None => Ok(names.into_iter().map(str::to_string).collect()),
        Some(name) => {
            Err(Failure::Usage(format!("--host: expected names without a port, like lab.example, got {name:?}")))
        }
    }
}

/// Returns the URL of the web page. Replaces 0.0.0.0 with localhost, because a browser cannot open 0.0.0.0.
pub fn page_url(listeners: &[(NodeId, TcpListener)]) -> String {
    let socket = listeners.first().and_then(|(_, listener)| listener.local_addr().ok());
    socket.map(|socket| format!("http://{socket}/").replace("0.0.0.0", "localhost")).unwrap_or_default()
}
