//! The error for a request that no node may get, because the addresses lead to several clusters.
//!
//! ```text
//! the nodes at these addresses are not one cluster
//!   10.0.0.1:1234: has cluster ID 9899a0c273358489
//!   10.0.0.2:1234: connection refused
//!   10.0.0.8:1234: has cluster ID bffdf9d856d37043
//! help: the client uses only the cluster that a majority of the addresses belongs to. Correct CLUSTER or …
//! ```

use raft_lab::session::no_answer::NoAnswerKind;
use raft_lab::session::route::Route;

use super::endpoints::endpoint_problem;
use crate::net::connection::Connection;
use crate::net::error::{Details, Error, Help};

pub const NOT_ONE_CLUSTER: &str = "the nodes at these addresses are not one cluster";
const HELP: &str = "help: the client uses only the cluster that a majority of the addresses belongs to. Correct \
                    CLUSTER or --cluster. If the list is right, follow \"Rebuild the cluster\" in client/docs/data.md";

pub fn error(route: &Route<Connection>) -> Error {
    let mut findings = Vec::new();
    for endpoint in &route.endpoints().all {
        let problem = endpoint_problem(route, endpoint);
        let is_unresponsive = endpoint.status().is_none() && problem.kind != NoAnswerKind::OtherCluster;
        let finding = match (endpoint.cluster, is_unresponsive) {
            (Some(id), false) => format!("has cluster ID {id}"),
            (Some(id), true) => format!("{problem}; had cluster ID {id}"),
            (None, false) => "has no cluster ID yet".to_string(),
            (None, true) => problem.message,
        };
        findings.push(format!("{}: {finding}", endpoint.address));
    }

    let error = Error { details: Details::Findings(findings), ..Error::new(NOT_ONE_CLUSTER) };
    error.with_help(Help::Text(HELP.to_string()))
}
