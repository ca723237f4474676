//! Lets a production client find out which node leads, and whether a silent node is alive.
//!
//! The production code in `Route` decides when to probe, and may keep the probe's connection for its requests.

use super::{ClientEvent, Connection, SentRequest, Socket, UNNUMBERED};
use crate::session::endpoints::{Probe, ProbeReply};
use crate::session::no_answer::{NoAnswer, NoAnswerKind};
use crate::simulation::checker::{CheckResult, fail};
use crate::simulation::profile::{between, from_production_time, to_production_time};
use crate::simulation::world::World;
use crate::wire::client::{Answer, Request};

impl World {
    /// Opens a new connection, and asks for the node's status.
    pub(super) fn send_probe(&mut self, client_index: usize, probe: Probe) {
        let cluster = self.profile.cluster();
        let node = cluster
            .members()
            .position(|(_, address)| address == probe.address)
            .expect("a probe must go to a node of the cluster");

        let incarnation = self.nodes[node].incarnation;
        let delay = between(&mut self.rng, self.profile.production_client_delay);
        self.socket_count += 1;
        let socket = Socket { id: self.socket_count, client: client_index, node, incarnation, delay };
        let sent = SentRequest { socket, sequence_number: UNNUMBERED, request: Request::Status };
        self.schedule_client_event(socket.delay, ClientEvent::Request(sent));

        // `on_socket_failure` ignores this timeout if the probe has finished by then.
        let timeout = from_production_time(probe.timeout());
        self.schedule_client_event(timeout, ClientEvent::Failed { socket, kind: NoAnswerKind::TimedOut });
        self.production_clients[client_index].probes.insert(socket.id, probe);
    }

    pub(super) fn on_probe_reply(&mut self, socket: Socket, mut answers: Vec<Answer>) -> CheckResult {
        if !self.production_clients[socket.client].probes.contains_key(&socket.id) {
            return Ok(());
        }

        match answers.pop() {
            Some(Answer::Status(status)) => {
                let connection = Connection::new(socket);
                self.finish_probe(socket, Ok(ProbeReply { connection, status: *status }))
            }
            other => fail("one answer", format!("unexpected reply to a probe: {other:?}")),
        }
    }

    pub(super) fn finish_probe(
        &mut self,
        socket: Socket,
        result: Result<ProbeReply<Connection>, NoAnswer>,
    ) -> CheckResult {
        let client = &mut self.production_clients[socket.client];
        let Some(probe) = client.probes.remove(&socket.id) else { return Ok(()) };
        client.route.on_probe_result(to_production_time(self.now), &probe, result);
        self.advance_client(socket.client)
    }
}
