//! The options of pools, pauses, usage and quotas.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use jiff::Timestamp;

fn seconds(text: &str) -> Result<u64, &'static str> {
    nova_expression::parse_duration_ms(text)
        .map(|ms| ms.div_ceil(1_000))
        .map_err(|_| "write a duration such as 30s, 5m or 2h")
}

/// `pause` and `resume` of a pool, namespace or workflow.
#[derive(Debug, Subcommand)]
pub enum Pause {
    /// Suspend all executions that it concerns, also later ones. Running attempts finish, and timers stand still.
    Pause {
        /// Its name.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        name: String,
        /// Reason, which `nova explain` shows.
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// End a pause.
    Resume {
        /// Its name.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        name: String,
    },
}

/// `nova pool`.
#[derive(Debug, Subcommand)]
pub enum Pool {
    /// List pools with their load, weights and limits.
    List,
    /// Set the wanted number of workers, and turn autoscaling off.
    #[command(allow_negative_numbers = true)]
    Scale {
        /// Name of the pool.
        name: String,
        /// Number of workers.
        #[arg(required_unless_present = "remove", conflicts_with = "remove")]
        size: Option<i64>,
        /// Remove the wanted size.
        #[arg(long)]
        remove: bool,
    },
    /// Let the wanted number of workers follow the age of the backlog.
    #[command(after_help = "Example:\n  nova pool autoscale reports --max 20 --backlog 30s")]
    Autoscale {
        /// Name of the pool.
        name: String,
        /// Smallest number of workers.
        #[arg(long, default_value_t = 0)]
        min: u32,
        /// Largest number of workers.
        #[arg(long)]
        max: u32,
        /// Grow when a task has waited for so long.
        #[arg(long, default_value = "10s", value_parser = seconds, value_name = "DURATION")]
        backlog: u64,
        /// Shrink when workers were unnecessary for so long.
        #[arg(long, default_value = "5m", value_parser = seconds, value_name = "DURATION")]
        cooldown: u64,
    },
    /// Set the weight of the namespace. Competing namespaces get slots in proportion to their weights.
    #[command(allow_negative_numbers = true, after_help = "Example:\n  nova pool weight default 3 -n shop")]
    Weight {
        /// Name of the pool.
        name: String,
        /// 1, the default, to 1000.
        weight: i64,
    },
    /// Limit the slots that the namespace, or one of its workflows, uses.
    #[command(allow_negative_numbers = true, after_help = "Example:\n  nova pool limit default 20 --workflow import")]
    Limit {
        /// Name of the pool.
        name: String,
        /// Maximum number of slots.
        #[arg(required_unless_present = "remove", conflicts_with = "remove")]
        slots: Option<i64>,
        /// Limit only this workflow.
        #[arg(long)]
        workflow: Option<String>,
        /// Remove the limit.
        #[arg(long)]
        remove: bool,
    },
    #[command(flatten)]
    Pause(Pause),
}

/// `nova usage`.
#[derive(Args, Debug)]
pub struct Usage {
    /// Start of the period: a time, or a duration before now. Default: the start of the month.
    #[arg(long, value_parser = crate::moments::parse, value_name = "TIME")]
    pub since: Option<Timestamp>,
    /// End of the period.
    #[arg(long, value_parser = crate::moments::parse, value_name = "TIME")]
    pub until: Option<Timestamp>,
    /// One row for each minute, hour or day (UTC).
    #[arg(long, value_parser = ["minute", "hour", "day"])]
    pub step: Option<String>,
    /// Add up all workflows of a namespace.
    #[arg(long)]
    pub total: bool,
    /// Include all namespaces.
    #[arg(long, short = 'A')]
    pub all_namespaces: bool,
    /// Print CSV.
    #[arg(long)]
    pub csv: bool,
}

/// `nova quota`.
#[derive(Debug, Subcommand)]
pub enum Quota {
    /// List the quotas of the namespace, and how much of them is used.
    List,
    /// Refuse submissions for the rest of a period when a limit is reached. This replaces the previous quota.
    #[command(after_help = "Example:\n  nova quota set -n trial --executions 10000 --cpu 2h")]
    Set {
        /// Limit only this workflow.
        #[arg(long)]
        workflow: Option<String>,
        /// The period, in UTC.
        #[arg(long, value_parser = ["day", "month"], default_value = "month")]
        per: String,
        /// Number of executions.
        #[arg(long, required_unless_present_any = ["attempts", "wall", "cpu"])]
        executions: Option<u64>,
        /// Number of attempts on workers.
        #[arg(long)]
        attempts: Option<u64>,
        /// Sum of the durations of executions.
        #[arg(long, value_parser = seconds, value_name = "DURATION")]
        wall: Option<u64>,
        /// CPU time of commands.
        #[arg(long, value_parser = seconds, value_name = "DURATION")]
        cpu: Option<u64>,
    },
    /// Remove a quota.
    Remove {
        /// Remove that of this workflow.
        #[arg(long)]
        workflow: Option<String>,
    },
}
