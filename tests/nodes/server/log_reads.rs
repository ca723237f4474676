//! Tests `GET /page/log/NODE/INDEX`, with which the web page reads old strings.

use super::*;
use crate::load::output_under_load::append_items;

#[test]
fn page_reads_one_page_of_a_local_copy_and_no_node_logs_it() {
    // With this interval, each further heartbeat would be the effect of a read.
    let mut cluster = TestCluster::start_with_fixed_leader(3, &[("HEARTBEAT_INTERVAL_MS", "100000")]);
    let leader = cluster.wait_for_leader();
    let first = cluster.append("grüße").index;
    cluster.request(leader, "put \"key\" \"value\"").unwrap();
    cluster.request(leader, "append-to \"log\" \"a\" \"b\"").unwrap();
    let last = cluster.append(&"x".repeat(300)).index;
    cluster.wait_for_equal_logs();
    (1..=3).for_each(|node| cluster.wait_for_log_lines(node, &format!("COMMIT     {last}@1"), 1));
    cluster.wait_for_log_lines(leader, &format!("{last}@1 on node_"), 2);

    // The addresses are not in the order of the ids.
    let addresses = [3, 1, 2].map(|node| cluster.address(node).to_string());
    let web = WebServer::start_for_cluster(&addresses.join(","), 3, &[]);
    let output = || {
        cluster.flush_log_lines();
        [1, 2, 3].map(|node| cluster.log_lines(node))
    };
    let output_before = output();

    let entries = [
        format!(r#"{{"i":{first},"t":1,"w":"\"grüße\""}}"#),
        format!(r#"{{"i":{},"t":1,"w":"append-to \"log\" \"a\" \"b\""}}"#, first + 2),
        format!(r#"{{"i":{last},"t":1,"w":"\"{}\"… 300 bytes"}}"#, "x".repeat(64)),
    ];
    let expected = format!("{{\"entries\":[{}],\"next\":{},\"committed\":{last}}}\n", entries.join(","), last + 1);
    for node in 1..=3 {
        assert_eq!(web.get(1, &format!("/page/log/{node}/1")).expect_status(200).body, expected);
    }
    assert_eq!(output(), output_before);

    assert!(web.get(1, "/page/log/4/1").expect_status(404).error().contains("node_4"));
    for path in ["/page/log/1", "/page/log/1/0", "/page/log/1/-1", "/page/log/x/1", "/page/log/1/9007199254740992"] {
        assert!(web.get(1, path).expect_status(404).error().starts_with("no such path"), "{path}");
    }

    append_items(&cluster, 0..1001);
    let page = web.get(1, &format!("/page/log/{leader}/{}", last + 1)).expect_status(200).body;
    assert_eq!(page.matches("item").count(), 1000);

    cluster.kill(3);
    assert!(web.get(1, "/page/log/3/1").expect_status(503).error().starts_with("node_3 does not answer"));
}
