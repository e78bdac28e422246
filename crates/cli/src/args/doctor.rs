//! The options of `nova doctor`.

use std::path::PathBuf;

use clap::Args;

use super::Coordinators;

/// `nova doctor`.
#[derive(Args, Debug)]
pub struct Doctor {
    /// Addresses of the coordinators. One that answers is enough to find the others.
    #[command(flatten)]
    pub at: Coordinators,
    /// Addresses of apis whose histories are checked.
    #[arg(long = "api", value_delimiter = ',', value_name = "URL")]
    pub apis: Vec<String>,
    /// `observe` addresses of schedulers, workers and trigger services, to check whether they receive records from the
    /// bus.
    #[arg(long = "service", value_delimiter = ',', value_name = "URL")]
    pub services: Vec<String>,
    /// Config file of a service, from which the addresses of coordinators, brokers and api are read.
    #[arg(long, short)]
    pub config: Option<PathBuf>,
    /// Addresses of Kafka brokers, to check them and their topics.
    #[arg(long)]
    pub bootstrap: Option<String>,
    /// Prefix of all topic names.
    #[arg(long, default_value = "")]
    pub prefix: String,
    /// Expected number of replicas of each topic.
    #[arg(long, default_value_t = 3)]
    pub replicas: u16,
    /// Expected number of partitions of the event topic.
    #[arg(long, default_value_t = nova_bus::Layout::default().events)]
    pub events: u32,
    /// The same as `--output json`.
    #[arg(long)]
    pub json: bool,
    /// Warn if the clock of a member differs from the median of all members by this many milliseconds. Fail at ten
    /// times as many.
    #[arg(long, default_value_t = 500)]
    pub max_skew_ms: u64,
    /// Warn if the median sync of a log takes this many milliseconds. Fail at ten times as many.
    #[arg(long, default_value_t = 50)]
    pub max_sync_ms: u64,
    /// Warn if less than this share of a disk is free, in percent. Fail at a quarter of it.
    #[arg(long, default_value_t = 10)]
    pub min_free_percent: u64,
    /// Warn if a member lacks this many log entries that were committed a second ago, or has not applied this many.
    #[arg(long, default_value_t = 1_000)]
    pub max_lag_entries: u64,
    /// Warn if a scheduler has not read this many commands of one shard, or an api this many events. Fail at ten times
    /// as many.
    #[arg(long, default_value_t = 1_000)]
    pub max_lag_records: u64,
    /// Warn if the history of an api is this many seconds out of date. Fail at ten times as many.
    #[arg(long, default_value_t = 30)]
    pub max_history_age_s: u64,
}
