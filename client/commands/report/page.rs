//! The HTML page of `client report`. It has no script, and loads nothing.

use std::collections::BTreeSet;

use raft_lab::text::{escape_controls, join_with_and};
use raft_lab::types::NodeId;

use super::choice::{Choice, Chosen};
use crate::commands::verify::checklist::{Flaw, Topic};
use crate::page::markup::escape;
use crate::terminal::container::in_project_container;
use crate::terminal::runner::Runner;

/// The text is as wide on the screen as between the margins of A4, so its lines break at the same places.
const HEAD: &str = r#"<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Raft lab report</title>
<style>
@page { size: A4; margin: 12mm; }
@media screen { body { padding: 12mm 0; } }
body { width: 185mm; margin: 0 auto; font: 10pt/1.35 Arial, Helvetica, sans-serif; color: #000; background: #fff; }
h2 { margin: 18pt 0 4pt; }
p { margin: 4pt 0; }
h2, section p { break-after: avoid; }
html { print-color-adjust: exact; }
table { border-collapse: collapse; table-layout: fixed; }
p, tr { break-inside: avoid; }
th, td { font-size: 7.5pt; line-height: 1.2; border: 1px solid #bbb; text-align: left; vertical-align: top; }
td { white-space: pre-wrap; overflow-wrap: anywhere; }
.leader { background: #dff2df; }
.candidate { background: #fff1c2; }
.stopped { background: #d4d4d4; }
</style>
</head>
<body>
<h1>Raft lab report</h1>
<p>Each table has the nodes' log output, with one column per node. A line begins with the node's role:
<span class="leader">L for leader</span>, <span class="candidate">C for candidate, P for pre-candidate</span>, or F for
follower. <code>t2</code> is term 2, and <code>7@1</code> is entry 7 of the log, written in term 1. The column of a
<span class="stopped">stopped node</span> is grey.</p>
"#;

/// The node that the steps for a missing example use.
const SAMPLE_NODE: NodeId = NodeId(3);

pub fn format_page(choice: &Choice, warnings: &[String]) -> String {
    let mut html = HEAD.to_string();
    for warning in warnings {
        html += &paragraph(&format!("Warning: {warning}"));
    }

    for topic in Topic::ALL {
        let (initial, rest) = topic.name().split_at(1);
        let body = match choice.get(topic) {
            Some(chosen) => format_example(chosen),
            None => format_steps(topic),
        };
        html += &format!("<section>\n<h2>{}{rest}</h2>\n{body}</section>\n", initial.to_uppercase());
    }

    to_ascii(&(html + "</body>\n</html>\n"))
}

fn format_example(chosen: &Chosen) -> String {
    let example = &chosen.example;
    let mut html = paragraph(&example.sentence);

    match example.flaw {
        None | Some(Flaw::FewStrings) => {}
        Some(flaw) if example.is_partial() => {
            let advice = "If this run has not ended, bring the node back, and make the report again.";
            html += &format!("<p><b>This example is incomplete: {}.</b> {advice}</p>\n", flaw.describe());
        }
        Some(flaw) => html += &paragraph(&format!("Note: {}.", flaw.describe())),
    }

    let imitating_nodes: BTreeSet<NodeId> = example.stand_ins.iter().map(|process| process.node).collect();
    if !imitating_nodes.is_empty() {
        html += &paragraph(&format!(
            "{} crashed twice, and heard from no leader in between. That is how client scenario --live imitates a \
             stop, so the column stays grey.",
            join_with_and(&Vec::from_iter(imitating_nodes))
        ));
    }

    html += &paragraph(&format!("From {}. Its verdict is {}.", chosen.run_name, chosen.verdict));
    html + &chosen.table_html
}

/// Says how to produce a missing example. Backticks in a step enclose a command.
fn format_steps(topic: Topic) -> String {
    let mut html = paragraph("The log output does not show this example. To produce it, with the cluster running:");

    html += "<ol>\n";
    for step in steps_to_produce(topic) {
        html += "<li>";
        for (index, part) in step.split('`').enumerate() {
            let is_command = index % 2 == 1;
            html += &if is_command { format!("<code>{}</code>", escape(part)) } else { escape(part) };
        }
        html += "</li>\n";
    }
    html + "<li>Make the report again.</li>\n</ol>\n"
}

fn steps_to_produce(topic: Topic) -> Vec<String> {
    let (client, runner) = if in_project_container() {
        ("docker exec lab client", Runner::Compose)
    } else {
        ("client", Runner::ClientCluster)
    };

    let node = match topic {
        Topic::TypicalRun => return vec![format!("Run `{client} demo`.")],
        Topic::SplitVote => return vec![format!("Run `{client} split-vote`.")],
        Topic::DeadLeader => "the leader",
        Topic::DeadFollower => "a follower",
    };
    vec![
        format!("Find {node} with `{client} status`. Below, use its number instead of {}.", SAMPLE_NODE.0),
        format!("To stop it, {}.", runner.action_hint("stop", &[SAMPLE_NODE])),
        format!("Run `{client} append hello`."),
        format!("To start it again, {}.", runner.start_hint(&[SAMPLE_NODE])),
    ]
}

fn paragraph(text: &str) -> String {
    format!("<p>{}</p>\n", escape(&escape_controls(text)))
}

/// Replaces all other characters with references, because the `>` of Windows PowerShell 5 would garble them.
fn to_ascii(html: &str) -> String {
    let mut ascii = String::with_capacity(html.len());
    for c in html.chars() {
        if c.is_ascii() {
            ascii.push(c);
        } else {
            ascii += &format!("&#{};", u32::from(c));
        }
    }
    ascii
}
