//! Fits the selected scenarios to the size and the pre-vote setting of a live cluster.

use super::selection::narrated_without_pre_vote;
use crate::net::status::{SizeMismatch, common_pre_vote, poll_all, statuses_of};
use crate::stories::scenario::runnable_story::RunnableStory;
use crate::terminal::options::Options;
use crate::terminal::output::Failure;

const USE_TEMPORARY_CLUSTER: &str = "help: omit --live and --cluster";

/// Returns the scenarios as they will run on the cluster. Fails if one of them needs another cluster.
pub fn fit_to_cluster(options: &Options, scenarios: Vec<RunnableStory>) -> Result<Vec<RunnableStory>, Failure> {
    for scenario in &scenarios {
        check_size(options, scenario)?;
    }

    let polled = poll_all(&options.net_config())?;
    let Some(pre_vote) = common_pre_vote(statuses_of(&polled)).map_err(Failure::Usage)? else {
        // The nodes do not report the setting, or are stopped. In the second case, each scenario will say so.
        return Ok(scenarios);
    };
    scenarios.into_iter().map(|scenario| fit_to_pre_vote(scenario, pre_vote)).collect()
}

fn check_size(options: &Options, scenario: &RunnableStory) -> Result<(), Failure> {
    let actual_size = options.cluster.size();
    if actual_size == scenario.size {
        return Ok(());
    }

    let need = format!("{} needs {} nodes", scenario.name, scenario.size);
    let message = match SizeMismatch::poll(&options.net_config()) {
        Some(mismatch) => format!("{need}, and {mismatch}"),
        None => format!("{need}, but the cluster has {actual_size}; {USE_TEMPORARY_CLUSTER}"),
    };
    Err(Failure::Usage(message))
}

/// `pre_vote` is the setting of the nodes.
fn fit_to_pre_vote(scenario: RunnableStory, pre_vote: bool) -> Result<RunnableStory, Failure> {
    if scenario.pre_vote.is_some_and(|needed| needed != pre_vote) {
        let (needed, actual) = if pre_vote { ("off", "on") } else { ("on", "off") };
        return Err(Failure::Usage(format!(
            "{} needs pre-vote {needed}, but your nodes have it {actual}; {USE_TEMPORARY_CLUSTER}, or start the nodes \
             with PRE_VOTE={needed} or --pre-vote {needed}",
            scenario.name
        )));
    }

    let scenario = if pre_vote { scenario } else { narrated_without_pre_vote(scenario)? };
    Ok(RunnableStory { pre_vote: Some(pre_vote), ..scenario })
}
