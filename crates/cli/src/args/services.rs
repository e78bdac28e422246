//! The options of the commands that run services.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};

/// `nova dev`.
#[derive(Args, Debug)]
pub struct Dev {
    /// Data directory of the cluster.
    #[arg(long, env = "NOVA_DATA", default_value = "data")]
    pub data: PathBuf,
    /// Port of the api on 127.0.0.1. The coordinator uses this port plus 10. 0 chooses free ports.
    #[arg(long, default_value_t = 7700)]
    pub port: u16,
    /// Slots of the worker: how many tasks it runs at the same time.
    #[arg(long, default_value_t = 256)]
    pub slots: u32,
    /// Require an API key for each request. `nova admin create-key` creates the first one.
    #[arg(long)]
    pub auth: bool,
    /// Config file of the api (TOML), for example to try `oidc`. The address, the files and the name of the cluster in it
    /// are not used.
    #[arg(long, value_name = "FILE")]
    pub api_config: Option<PathBuf>,
    /// Allow `http` nodes to call this machine and private networks.
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub allow_private: bool,
    /// Mail server for `email` nodes: smtps://user:password@host.
    #[arg(long, env = "NOVA_SMTP_URL", hide_env_values = true, value_name = "URL", default_value = "")]
    pub smtp_url: String,
    /// Sender of emails whose node names none.
    #[arg(long, env = "NOVA_SMTP_FROM", value_name = "ADDRESS", default_value = "")]
    pub smtp_from: String,
    /// JSON file with the prices of language models.
    #[arg(long, value_name = "FILE")]
    pub llm_prices: Option<PathBuf>,
    /// Address to which traces are sent (OTLP over gRPC).
    #[arg(long, env = "OTEL_EXPORTER_OTLP_ENDPOINT", value_name = "URL")]
    pub otlp: Option<String>,
    /// Share of executions that are traced, from 0.0 to 1.0. A `traceparent` header of the request takes precedence.
    #[arg(long, default_value_t = 1.0, value_name = "SHARE")]
    pub trace_ratio: f64,
    /// Print `ready <url>` on stdout once the cluster is ready.
    #[arg(long)]
    pub announce: bool,
    /// File in which the worker records every attempt, synced to disk, for tests.
    #[arg(long, hide = true)]
    pub ledger: Option<PathBuf>,
    /// Name of the cluster. Data of another cluster is refused. For a restored backup, use the name that it was
    /// restored with.
    #[arg(long, default_value = nova_all_in_one::CLUSTER, value_parser = NonEmptyStringValueParser::new())]
    pub cluster: String,
    /// Addresses of coordinators in other processes, instead of one in this process. Their cluster must have 8 shards.
    #[arg(long = "coordinator", hide = true, value_name = "URL")]
    pub coordinators: Vec<String>,
}

/// `nova serve`.
#[derive(Args, Debug)]
pub struct Serve {
    /// Service to start.
    #[arg(value_enum)]
    pub service: Service,
    /// Config file of the service (TOML).
    #[arg(long, short)]
    pub config: Option<PathBuf>,
    /// Override one setting, for example `--set listen=127.0.0.1:7701`.
    #[arg(long = "set", value_name = "FIELD=VALUE")]
    pub overrides: Vec<String>,
    /// Print the effective configuration and exit.
    #[arg(long)]
    pub print_config: bool,
    /// Format of log lines. Default: the value of `NOVA_LOG_FORMAT`, or else `text` on a terminal and `json` elsewhere.
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,
}

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// A service of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Service {
    /// A member of the group that replicates the state of the cluster.
    Coordinator,
    /// Passes commands from the bus to the coordinator, and messages of the coordinator to the bus.
    Scheduler,
    /// Runs tasks.
    Worker,
    /// Starts executions from schedules and topics.
    Trigger,
    /// Serves the REST API.
    Api,
    /// Runs virtual machines.
    Machines,
    /// Runs pools of workers on Kubernetes, and drains cordoned nodes.
    Operator,
}
