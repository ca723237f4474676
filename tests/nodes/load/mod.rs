//! Tests clusters under load: random faults, many concurrent clients, slow peers, and the resources that nodes use.

mod chaos;
mod many_clients;
pub mod output_under_load;
mod resource_usage;
mod slow;
