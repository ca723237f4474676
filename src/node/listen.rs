//! Opens the node's port, and explains an address at which the other nodes cannot reach it.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};

use crate::settings::cluster::{Cluster, host_name};
use crate::settings::node::Settings;
use crate::types::NodeId;

pub fn open_port(settings: &Settings) -> Result<TcpListener, String> {
    let address = &settings.listen;
    let failure = |cause: String, help: &str| format!("cannot listen on {address}: {cause}; help: {help}");

    let mut resolved: Vec<SocketAddr> = match address.to_socket_addrs() {
        Ok(resolved) => resolved.collect(),
        Err(error) => return Err(failure(error.to_string(), "correct --peers, or set --listen (LISTEN) to IP:PORT")),
    };
    // The node listens on the first address that works. Clients try IPv4 first too.
    resolved.sort_by_key(SocketAddr::is_ipv6);

    // Debian maps a machine's own name to 127.0.1.1, while other machines resolve it to the real address.
    if listens_on_own_host_name(settings)
        && let Some(first) = resolved.first()
        && first.ip().is_loopback()
        && let Some(peer) = find_remote_peer(settings)
    {
        let cause = format!("here that name means {}, which {peer} cannot reach from another machine", first.ip());
        let help = format!("set --listen (LISTEN) to 0.0.0.0:{}, or to this machine's IP address", first.port());
        return Err(failure(cause, &help));
    }

    bind_first_local(&resolved).map_err(|error| {
        let help = match error.kind() {
            ErrorKind::AddrNotAvailable => {
                "this machine has no such address, so correct --id, --peers or --listen. Behind NAT, or in a container \
                 with a published port, set --listen (LISTEN) to 0.0.0.0:PORT"
            }
            _ => "stop the program that uses it, or correct --listen or --peers",
        };
        failure(error.to_string(), help)
    })
}

/// Unlike `TcpListener::bind`, stops at an address that is in use. A second node with the same name must not start on
/// the name's next address.
fn bind_first_local(addresses: &[SocketAddr]) -> io::Result<TcpListener> {
    let mut last_error = io::Error::from(ErrorKind::AddrNotAvailable);
    for address in addresses {
        match TcpListener::bind(address) {
            Err(error) if error.kind() != ErrorKind::AddrInUse => last_error = error,
            result => return result,
        }
    }
    Err(last_error)
}

/// `localhost` does not count, because whoever writes that means loopback, as for a tunnel.
fn listens_on_own_host_name(settings: &Settings) -> bool {
    let is_own_address = settings.cluster.address(settings.id) == Some(&settings.listen);
    let name = host_name(&settings.listen);
    is_own_address && name.is_some_and(|name| !name.eq_ignore_ascii_case("localhost"))
}

/// Returns a peer that is not at a loopback address. That includes one whose name does not resolve.
fn find_remote_peer(settings: &Settings) -> Option<NodeId> {
    for (peer, address) in settings.cluster.others(settings.id) {
        let mut resolved = address.to_socket_addrs().into_iter().flatten();
        if !resolved.any(|address| address.ip().is_loopback()) {
            return Some(peer);
        }
    }
    None
}

/// Returns an error message if the node listens on 0.0.0.0, but the others reach it at an IPv6 address.
pub fn ipv6_only_error(cluster: &Cluster, id: NodeId, listen_address: &str) -> Option<String> {
    let own_address = cluster.address(id)?;
    let port = listen_address.strip_prefix("0.0.0.0:")?;

    let mut resolved = own_address.to_socket_addrs().ok()?;
    if resolved.any(|address| address.is_ipv4()) {
        return None;
    }

    Some(format!(
        "{own_address} has only IPv6 addresses, but this node listens on {listen_address}, which is IPv4; help: set \
         --listen (LISTEN) to [::]:{port}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_in_use_is_not_skipped() {
        let first_node = TcpListener::bind("127.0.0.1:0").unwrap();
        let addresses = [first_node.local_addr().unwrap(), "127.0.0.1:0".parse().unwrap()];
        assert_eq!(bind_first_local(&addresses).unwrap_err().kind(), ErrorKind::AddrInUse);
    }
}
