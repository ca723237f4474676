//! Tests for parsing a node's command line and environment.
use super::*;

/// Returns the requested action: run a node, or print a text.
fn parse(args: &[&str], environment: &[(&str, &str)]) -> Result<CliAction, String> {
    let args: Vec<String> = args.iter().map(|arg| arg.to_string()).collect();
    read(&args, |name| environment.iter().find(|(key, _)| *key == name).map(|(_, value)| value.to_string()))
}

pub(crate) fn parse_settings(args: &[&str], environment: &[(&str, &str)]) -> Settings {
    match parse(args, environment) {
        Ok(CliAction::Run(settings)) => *settings,
        other => panic!("{other:?}"),
    }
}

#[test]
fn defaults_match_the_lab() {
    let settings = parse_settings(&["2"], &[]);
    assert_eq!(settings.id, NodeId(2));
    assert_eq!(settings.cluster, Cluster::of_size(3).unwrap());
    assert_eq!(settings.listen, "node_2:1234");
    assert_eq!(settings.data_dir, PathBuf::from("data/node_2"));
    assert_eq!(settings.start_settings().to_string(), "election timeout 6-10 s, heartbeat every 2 s, pre-vote off");
    assert!(!settings.pre_vote && !settings.faults && !settings.stop_with_stdin);
    assert_eq!((settings.color, settings.snapshot_log_bytes), (Color::Auto, 4 * 1024 * 1024));
}

#[test]
fn node_can_be_given_by_name() {
    let settings = parse_settings(&["node_2", "--peers", "node_2=b:2,1=a:1"], &[]);
    assert_eq!((settings.id, settings.cluster), (NodeId(2), Cluster::parse("a:1,b:2").unwrap()));

    let error = parse(&["--id", "node_4"], &[]).unwrap_err();
    assert!(error.contains("expected a number from 1 to 3"), "{error}");
}

#[test]
fn flags_override_variables_and_empty_variables_are_unset() {
    let environment = [("NODE_ID", "1"), ("CLUSTER_SIZE", "5"), ("PRE_VOTE", "on"), ("PEERS", ""), ("COLOR", "never")];
    let settings = parse_settings(&["--id=4", "--color", "always", "--faults=on", "--stop-with-stdin"], &environment);
    assert_eq!((settings.id, settings.cluster.size(), settings.pre_vote), (NodeId(4), 5, true));
    assert_eq!(settings.color, Color::Always);
    let compose_env = [("COLOR", "always"), ("NO_COLOR", "")];
    assert_eq!(parse_settings(&["1"], &compose_env).color, Color::Always);
    let no_color_env = [("COLOR", "always"), ("NO_COLOR", "1")];
    assert_eq!(parse_settings(&["1"], &no_color_env).color, Color::Never, "NO_COLOR=1 docker compose up");
    assert_eq!(parse_settings(&["1", "--color=always"], &no_color_env).color, Color::Always);
    assert_eq!(parse_settings(&["1", "--color=auto"], &no_color_env).color, Color::Never);
    assert!(settings.stop_with_stdin && settings.faults);
    assert_eq!(settings.start_settings().to_string(), "election timeout 6-10 s, heartbeat every 2 s, faults on");
}

#[test]
fn peers_set_the_addresses_and_the_listen_port() {
    let settings = parse_settings(&["1", "--peers", "1=127.0.0.1:7001,2=127.0.0.1:7002"], &[]);
    assert_eq!((settings.cluster.size(), settings.listen.as_str()), (2, "127.0.0.1:7001"));
    let settings = parse_settings(&["1", "--election-timeout-ms=150-300", "--heartbeat-interval-ms=50"], &[]);
    assert_eq!(
        settings.start_settings().to_string(),
        "election timeout 150-300 ms, heartbeat every 50 ms, pre-vote off"
    );
    assert_eq!(
        parse_settings(&["1", "--snapshot-log-bytes=256"], &[("SNAPSHOT_LOG_BYTES", "1")]).snapshot_log_bytes,
        256
    );
}

#[test]
fn node_listens_on_all_interfaces_only_for_a_host_name_in_the_image() {
    for (own_address, expected, expected_in_image) in [
        ("10.0.0.2:7002", "10.0.0.2:7002", "10.0.0.2:7002"),
        ("127.1:7002", "127.1:7002", "127.1:7002"),
        ("[::1]:7002", "[::1]:7002", "[::1]:7002"),
        ("localhost:7002", "127.0.0.1:7002", "127.0.0.1:7002"),
        ("LocalHost:7002", "127.0.0.1:7002", "127.0.0.1:7002"),
        ("node_2:7002", "node_2:7002", "0.0.0.0:7002"),
        ("2.example.org:7002", "2.example.org:7002", "0.0.0.0:7002"),
    ] {
        let peers = format!("1=10.0.0.1:7001,2={own_address}");
        assert_eq!(parse_settings(&["2", "--peers", &peers], &[]).listen, expected);
        assert_eq!(parse_settings(&["2", "--peers", &peers], &[(IMAGE_VARIABLE, "1")]).listen, expected_in_image);
        assert_eq!(parse_settings(&["2", "--peers", &peers, "--listen", "0.0.0.0:1"], &[]).listen, "0.0.0.0:1");
    }
}

/// Invalid values of single settings are tested in tests/nodes/node/settings.rs.
#[test]
fn inconsistent_settings_are_rejected() {
    for (args, error) in [
        (
            &[][..],
            "--id (or NODE_ID) is required: expected a number from 1 to 3 (the cluster size), for example `node 1`",
        ),
        (&["--id", "--peers"], "--id needs a value: --id N"),
        (
            &["1", "--cluster-size=3", "--peers=1=a:1"],
            "--peers: expected 3 members to match --cluster-size, got 1; set only one of the two",
        ),
        (
            &["1", "--heartbeat-interval-ms=3000"],
            "--heartbeat-interval-ms: 3000 ms is too long; it must be less than half of the minimum election timeout \
             (6000 ms, from --election-timeout-ms). Otherwise one lost heartbeat could start an election",
        ),
        (
            &["1", "--peers", "1=a:1,", "2=b:1"],
            "--peers: expected a list with one comma between two nodes, and no spaces, semicolons or empty items, got \
             \"1=a:1, 2=b:1\"",
        ),
        (&["1", "--data-dir="], "--data-dir: expected a directory, got \"\""),
        (
            &["1", "--data-dir=a\nb"],
            "--data-dir: expected at most 4096 bytes without control characters, got \"a\\nb\"",
        ),
    ] {
        assert_eq!(parse(args, &[]), Err(error.to_string()), "{args:?}");
    }
}

#[test]
fn help_fits_a_terminal() {
    let Ok(CliAction::Print(help)) = parse(&["--help"], &[]) else { panic!() };
    for line in help.lines() {
        assert!(line.chars().count() <= 80, "{line}");
    }
}

#[test]
#[cfg(feature = "client")]
fn settings_in_the_manual_have_the_defaults_of_compose() {
    let compose_file = include_str!("../../docker-compose.yml");
    let page = crate::test_util::manual::read("client/docs/cluster.md").replace('`', "");
    let (_, table) = page.split_once("| variable | default | meaning |\n").expect("a table of settings");

    for row in table.lines().skip(1).take_while(|line| line.starts_with('|')) {
        let cells = Vec::from_iter(row.split('|').map(str::trim));
        let variable_with_default = format!("${{{}:-{}}}", cells[1], cells[2]);
        assert!(compose_file.contains(&variable_with_default), "docker-compose.yml lacks {variable_with_default}");
    }
}
