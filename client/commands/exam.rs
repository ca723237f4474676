//! `client exam`: tests a student's Python node. This file has only the help text and the flags. The grader is in
//! `client/exam/`.

use crate::exam;
use crate::terminal::options::{Action, Command};

pub const COMMAND: Command = Command {
    usage: "exam FILE…",
    summary: "Test your own Python node",
    help: "Run your Python file as three nodes and test it: first with the four examples of
the Raft assignment, then with harder cases. For each failure, the report shows
the requirement, the calls to your node that violate it, a hint, and a command
to replay the failure in the browser.

If FILE is a directory, its Python files (.py, or renamed to .py.txt) are
tested, and so are the nodes in its subdirectories. If no name ends with .py,
each subdirectory counts as one student's submission. The report ends with a
list of the entries that were not graded.

Options:
  --only CHECKS   Run only these checks, like votes,majority
  --save DIR      Save each failure as a standalone web page in DIR, and remove
                  the page of a check that no longer fails
  --csv FILE      Write the results as CSV. With -, the CSV goes to standard
                  output and the reports go to standard error. A table that is
                  not ASCII starts with a byte order mark

Examples:
  client exam node_JaneDoe.py
  client exam --only votes node_JaneDoe.py
  client exam --csv grades.csv handed-in

Results:
  ok     The check passed
  FAIL   The node does not meet a requirement of the assignment
  note   The node breaks a Raft rule that the assignment omits; not graded
  -      The check has no result; the report says why

Exit codes: 0 all selected checks passed, 1 a check failed, 2 usage error or no
python3, 3 a check has no result.

Requires python3. On Windows, use WSL. The file runs with your permissions, so
test untrusted files in a container, as described in client/docs/exam.md.
",
    flags: &[("--only", Some("CHECKS")), ("--csv", Some("FILE")), ("--save", Some("DIR"))],
    action: Action::Standalone(|_options, arguments| exam::grade(arguments)),
};
