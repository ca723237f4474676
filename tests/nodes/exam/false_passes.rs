//! Tests that `client exam` does not pass a node whose bug appears in only one part of a check.

use super::{Variant, run_exam, variant};

#[test]
#[ignore = "needs python3"]
fn election_must_succeed_with_either_peer_stopped() {
    let ascending = variant("election_ends_at_stopped_node");
    let descending = Variant { code: ascending.code.replace("[1, 2, 3]", "[3, 2, 1]"), ..ascending.clone() };

    for (node, skipped_voter) in [(ascending, "node_3"), (descending, "node_2")] {
        let report = run_exam([&node], &["survives"], "").report;
        let failure = format!("FAIL  survives: both others were stopped. Now {skipped_voter} is back");
        assert!(report.contains(&failure), "{report}");
    }
}
