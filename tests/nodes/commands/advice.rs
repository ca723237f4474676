//! Tests that the client's hints fit the addresses that the user has given.

use crate::common::client_harness::{LEADER_STATUS, MockNode, reply_line, run_client, unused_address, utf8};

#[test]
fn suggested_command_addresses_the_same_cluster() {
    let status = LEADER_STATUS.replace("untrusted=none", "untrusted=node_2:other-disk");
    let node = MockNode::with_status(&status, |_| reply_line("ok fault"));
    for (command, suggestion) in [(&["status"][..], "readmit node_2`"), (&["fault", "1", "timer", "off"], "heal`")] {
        // The first argument of `run_client` is the environment variable CLUSTER.
        for variable in [String::new(), unused_address()] {
            let output = run_client(&[&variable], &[&["--cluster", &node.address], command].concat());
            assert!(utf8(&output.stdout).contains(&format!(" --cluster {} {suggestion}", node.address)), "{output:?}");
        }
        let output = run_client(&[&node.address], command);
        assert!(utf8(&output.stdout).contains(suggestion) && !utf8(&output.stdout).contains("--cluster"), "{output:?}");
    }
}
