//! The table of a node's settings, and the text for `--help` that is generated from it.

const REQUIRED: &str = "required";

/// One row of the `SETTINGS` table.
pub(super) struct Setting {
    pub flag: &'static str,
    /// The environment variable that applies if the flag is absent.
    pub variable: &'static str,
    /// The placeholder for the value, in `--help` and in errors.
    pub placeholder: &'static str,
    /// The default, as `--help` shows it. It is one of these:
    ///
    /// - a value, such as `3`, which is parsed if the setting is unset
    /// - a description, such as `data/node_<id>`, if the default depends on other settings
    /// - [`REQUIRED`], if there is no default
    pub default: &'static str,
    help: &'static str,
}

pub(super) const SETTINGS: [Setting; 14] = [
    Setting {
        flag: "--id",
        variable: "NODE_ID",
        placeholder: "N",
        default: REQUIRED,
        help: "Number of this node; `node 1` is short for `node --id 1`",
    },
    Setting {
        flag: "--cluster-size",
        variable: "CLUSTER_SIZE",
        placeholder: "N",
        default: "3",
        help: "Number of nodes, 1 to 9 and preferably odd, at node_1:1234 … node_N:1234",
    },
    Setting {
        flag: "--peers",
        variable: "PEERS",
        placeholder: "1=HOST:PORT,2=HOST:PORT,…",
        default: "from --cluster-size",
        help: "Addresses of all nodes, including this one",
    },
    Setting {
        flag: "--listen",
        variable: "LISTEN",
        placeholder: "HOST:PORT",
        default: "from --peers",
        help: "Listen address for other nodes and for clients. By default, the node's own\n      \
               address. In the Docker image, 0.0.0.0 for any name but localhost",
    },
    Setting {
        flag: "--data-dir",
        variable: "DATA_DIR",
        placeholder: "DIRECTORY",
        default: "data/node_<id>",
        help: "Directory for the term, the vote and the log; created if needed",
    },
    Setting {
        flag: "--election-timeout-ms",
        variable: "ELECTION_TIMEOUT_MS",
        placeholder: "LOW-HIGH",
        default: "6000-10000",
        help: "Start an election after this time without a leader; random in the range",
    },
    Setting {
        flag: "--heartbeat-interval-ms",
        variable: "HEARTBEAT_INTERVAL_MS",
        placeholder: "MS",
        default: "2000",
        help: "How often a leader sends heartbeats; must be less than half of LOW",
    },
    Setting {
        flag: "--pre-vote",
        variable: "PRE_VOTE",
        placeholder: "on|off",
        default: "off",
        help: "Before starting an election, ask whether the node could win it. Also turns\n      \
               on check-quorum: a leader without a majority steps down",
    },
    Setting {
        flag: "--snapshot-log-bytes",
        variable: "SNAPSHOT_LOG_BYTES",
        placeholder: "BYTES",
        default: "4194304",
        // The line break and the six spaces continue the text on a second line of `--help`.
        help: "Take a snapshot when the log is larger than BYTES, and more than twice\n      \
               the size of the last snapshot",
    },
    Setting {
        flag: "--faults",
        variable: "FAULTS",
        placeholder: "on|off",
        default: "off",
        help: "Allow any client to inject faults; see `client fault --help`",
    },
    Setting {
        flag: "--color",
        variable: "COLOR",
        placeholder: "auto|always|never",
        default: "auto",
        help: "Colour the log output; auto means on a terminal. NO_COLOR overrides COLOR",
    },
    Setting {
        flag: "--marks",
        variable: "MARKS",
        placeholder: "on|off",
        default: "on",
        help: "Print the checksums, such as #17zena, and disk IDs for `client verify`",
    },
    Setting {
        flag: "--runs-dir",
        variable: "RUNS_DIR",
        placeholder: "DIRECTORY",
        default: "none",
        help: "Also keep the log output in this directory, which the nodes share. Each\n      \
               start of the cluster gets a numbered subdirectory, called a run",
    },
    Setting {
        flag: "--join-run",
        variable: "JOIN_RUN",
        placeholder: "N",
        default: "the current run",
        help: "Add the log output to this existing run; used by `client cluster`",
    },
];

/// Returns the names of the environment variables that hold a node's settings.
pub fn variables() -> impl Iterator<Item = &'static str> {
    SETTINGS.iter().map(|setting| setting.variable)
}

/// Returns the name of the environment variable that holds the same setting as `flag`, if a node has that flag.
pub fn variable_of(flag: &str) -> Option<&'static str> {
    let setting = SETTINGS.iter().find(|setting| setting.flag == flag)?;
    Some(setting.variable)
}

/// The only setting without a row in the table: it takes no value, and has no environment variable.
pub(super) const STOP_WITH_STDIN: &str = "--stop-with-stdin";

/// Formats the lines of one setting in `--help`.
fn setting_help(setting: &Setting) -> String {
    let Setting { flag, placeholder, variable, default, help } = setting;
    let default_note = if *default == REQUIRED { REQUIRED.to_string() } else { format!("default {default}") };
    format!("  {flag} {placeholder}  [{variable}, {default_note}]\n      {help}\n")
}

/// Returns the text for `--help`.
pub fn help() -> String {
    let settings: String = SETTINGS.iter().map(setting_help).collect();
    format!(
        "Run one node of a raft-lab cluster.

Usage: client node N [OPTIONS]
       node N [OPTIONS], if the program `node` is installed

Options (each overrides the environment variable in brackets):
{settings}  {STOP_WITH_STDIN}
      Exit when standard input is closed
  -V, --version
      Print the version

Example: three nodes on one machine, each in its own terminal. `client cluster`
does the same in one command.
  client node 1 --peers 1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003
  client node 2 --peers 1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003
  client node 3 --peers 1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003
Then, in a fourth terminal:
  client --cluster 127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003 append hello

Exit codes: 1 fatal error, 2 invalid setting.
"
    )
}
