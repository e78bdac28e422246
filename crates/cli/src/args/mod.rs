//! The command line: commands, arguments and options.

mod access;
mod actions;
mod admin;
mod doctor;
mod matching;
mod pools;
mod services;
mod signal;
mod vm;

use std::path::PathBuf;
use std::process::ExitCode;

pub use access::{Answer, Approval, Key, Login, Namespace, Secret};
pub use actions::{Cancel, Rerun, Suspend};
pub use admin::{Admin, Certs, Coordinators, Log, Member};
use clap::builder::NonEmptyStringValueParser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, CommandFactory, Parser, Subcommand, ValueEnum};
pub use doctor::Doctor;
pub use matching::{Matching, Targets};
pub use pools::{Pause, Pool, Quota, Usage};
pub use services::{Dev, LogFormat, Serve, Service};
pub use signal::Signal;
pub use vm::{CreateVm, DrainHost, Vm};

use crate::terminal::one_line;

/// Address of the api of `nova dev`.
pub const DEFAULT_URL: &str = "http://127.0.0.1:7700";
/// The namespace that every cluster has.
pub const DEFAULT_NAMESPACE: &str = "default";

/// Exit codes of all commands.
const EXIT_CODES: &str = "Exit codes: 0 success, 1 execution failed or cancelled, 2 wrong usage, 3 refused, \
     4 not reachable or outcome unknown, 130 interrupted by Ctrl-C.";

/// NovaFlow: durable, event-streamed execution of workflows.
#[derive(Debug, Parser)]
#[command(name = "nova", version, max_term_width = 100, after_help = EXIT_CODES)]
pub struct Cli {
    /// Address of the api [env: NOVA_URL] [default: http://127.0.0.1:7700].
    #[arg(long, global = true, value_name = "URL")]
    url: Option<String>,
    /// Namespace [env: NOVA_NAMESPACE] [default: default].
    #[arg(long, short, global = true)]
    namespace: Option<String>,
    /// Output format: `table`, `wide` (complete ids, exact times), `json` or `yaml`. Only `json` and `yaml` are stable.
    #[arg(long, short, global = true, value_enum, default_value_t = Format::Table, hide_possible_values = true)]
    pub output: Format,
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
}

impl Cli {
    /// The address of the api.
    pub fn url(&self) -> String {
        self.url.clone().unwrap_or_else(usual_url)
    }

    /// The namespace of the request.
    pub fn namespace(&self) -> String {
        self.namespace.clone().unwrap_or_else(usual_namespace)
    }
}

// Read here and not by clap: if the variable is set, clap shows the option as required in each usage line.
fn environment(name: &str, default: &str) -> String {
    std::env::var(name).ok().filter(|it| !it.is_empty()).unwrap_or_else(|| default.to_owned())
}

/// The address of the api if the command does not name one.
pub fn usual_url() -> String {
    environment("NOVA_URL", DEFAULT_URL)
}

/// The namespace if the command does not name one.
pub fn usual_namespace() -> String {
    environment("NOVA_NAMESPACE", DEFAULT_NAMESPACE)
}

/// Explains what is wrong with a command line. If a subcommand is missing, the possible ones are listed.
pub fn explain(mut error: clap::Error) -> ExitCode {
    // The message repeats what was typed, together with escape sequences for colours, which must reach the terminal
    // unchanged. So only the typed parts are escaped.
    let typed: Vec<_> = error.context().filter_map(|(kind, value)| Some((kind, harmless(value)?))).collect();
    for (kind, value) in typed {
        error.insert(kind, value);
    }
    let named = error.get(ContextKind::InvalidSubcommand);
    if let (ErrorKind::MissingSubcommand, Some(ContextValue::String(named))) = (error.kind(), named) {
        let mut command = Cli::command();
        command.build();
        for word in named.split_whitespace().skip(1) {
            command = command.find_subcommand(word).cloned().unwrap_or(command);
        }
        eprint!("{}", command.render_help());
    } else if let Err(lost) = error.print()
        && lost.kind() != std::io::ErrorKind::BrokenPipe
    {
        eprintln!("error: the results cannot be written: {lost}");
        return ExitCode::from(4);
    }
    ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
}

fn harmless(typed: &ContextValue) -> Option<ContextValue> {
    let harmless = |text: &String| one_line(text).into_owned();
    match typed {
        ContextValue::String(text) => Some(ContextValue::String(harmless(text))),
        ContextValue::Strings(all) => Some(ContextValue::Strings(all.iter().map(harmless).collect())),
        _ => None,
    }
}

/// Format of the results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Aligned columns that fit the terminal.
    Table,
    /// As `table`, with all columns, complete ids and exact times.
    Wide,
    /// JSON.
    Json,
    /// YAML.
    Yaml,
}

impl Format {
    /// Whether the format is meant for people, not for programs.
    pub fn is_for_people(self) -> bool {
        matches!(self, Self::Table | Self::Wide)
    }
}

/// Commands of `nova`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Start a complete, durable cluster in this process, with all data in one directory.
    #[command(after_help = "Examples:\n  nova dev\n  nova dev --data /var/tmp/nova --port 7700")]
    Dev(Dev),
    /// Start a single service of a cluster.
    #[command(
        after_help = "Examples:\n  nova serve coordinator --config coordinator.toml\n  nova serve api --print-config"
    )]
    Serve(Serve),
    /// Check workflow documents without a cluster, and report all problems at once.
    #[command(after_help = "Examples:\n  nova validate order.yaml\n  nova validate examples/*.yaml -o json")]
    Validate(Files),
    /// Test workflows without a cluster: tasks are mocked, and waiting takes no time.
    #[command(
        after_help = "Examples:\n  nova test examples/tests/order.yaml\n\nExit codes: 0 all tests passed, 1 a test failed, 2 wrong usage, 3 the workflow is not valid."
    )]
    Test(Files),
    /// List the built-in kinds of task, or explain one with its fields, errors and examples.
    #[command(after_help = "Examples:\n  nova kinds\n  nova kinds sql")]
    Kinds {
        /// Name of the kind.
        kind: Option<String>,
    },
    /// Print the graph of a workflow as a Mermaid diagram, which GitHub and many editors draw.
    #[command(after_help = "Example:\n  nova graph order.yaml > order.mmd")]
    Graph {
        /// The workflow; `-` reads from standard input.
        file: std::path::PathBuf,
    },
    /// Store workflows. A changed document becomes a new version.
    #[command(
        after_help = "Examples:\n  nova apply order.yaml\n  nova apply -n shop order.yaml refund.yaml\n  nova apply -f workflows/ --prune"
    )]
    Apply(Apply),
    /// Start an execution and show its graph live until it ends.
    #[command(
        after_help = "Examples:\n  nova run hello\n  nova run order.yaml --input '{\"orderId\": \"7\"}'\n  nova run order --input @order.json --key order-7\n\nCtrl-C only ends the command. The execution continues, and `nova watch` follows it again.\n\nExit codes: 0 completed, 1 failed or cancelled, 2 wrong usage, 3 refused, 4 not reachable or outcome unknown, 130 interrupted by Ctrl-C."
    )]
    Run(Run),
    /// Show one execution, workflow or trigger, or the events, the result or a file of an execution.
    #[command(
        after_help = "Examples:\n  nova get execution 0003019a2b3c4d5e\n  nova get workflow order -o yaml\n  nova get trigger nightly\n  nova get file 0003019a2b3c4d5e6f708192a3b4c5d6/2a-0 > orders.csv\n\nThe first digits of an execution's id are enough if no other id begins with them."
    )]
    Get(Get),
    /// List executions, workflows, triggers, workers or pauses.
    #[command(
        after_help = "Examples:\n  nova list executions --state FAILED --limit 20\n  nova list executions --workflow order --error http --since 2h\n  nova list workflows\n  nova list triggers\n  nova list workers -o wide"
    )]
    List(List),
    /// Remove a workflow or a trigger.
    #[command(after_help = "Examples:\n  nova delete workflow order\n  nova delete trigger nightly --yes")]
    Delete(Delete),
    /// Follow an execution until it ends.
    #[command(after_help = "Example:\n  nova watch 0003019a2b3c4d5e")]
    Watch {
        /// Id of the execution, or its first digits.
        execution: String,
    },
    /// Show what the commands of `process` nodes log.
    #[command(
        after_help = "Examples:\n  nova logs 0003019a2b3c4d5e\n  nova logs 0003019a2b3c4d5e --node build --follow"
    )]
    Logs(Logs),
    /// Cancel an execution, or all that match some filters.
    #[command(
        after_help = "Examples:\n  nova cancel 0003019a2b3c4d5e --reason 'ordered twice' --yes\n  nova cancel --workflow order --since 1h --preview\n  nova cancel --workflow order --since 1h"
    )]
    Cancel(Cancel),
    /// Suspend an execution, or all that match some filters. Attempts that run continue to their end, but nothing new
    /// starts, and timers stand still.
    #[command(
        after_help = "Examples:\n  nova suspend 0003019a2b3c4d5e --reason 'the bank is closed'\n  nova suspend --workflow order"
    )]
    Suspend(Suspend),
    /// Let a suspended execution continue, or all that match some filters.
    #[command(after_help = "Examples:\n  nova resume 0003019a2b3c4d5e\n  nova resume --workflow order --yes")]
    Resume(Targets),
    /// Run an execution again that has ended, or all that match some filters. Nodes that completed keep their results.
    #[command(
        after_help = "Examples:\n  nova rerun 0003019a2b3c4d5e\n  nova rerun 0003019a2b3c4d5e --from charge\n  nova rerun --workflow order --error http --since '2026-12-20 14:00'\n\nWith filters, it runs those again that have failed, unless --state says otherwise. An execution that has already run again is left out."
    )]
    Rerun(Rerun),
    /// Print all data of the executions that match some filters, as JSON lines.
    #[command(after_help = "Example:\n  nova export --field customer.id=42 > customer-42.jsonl")]
    Export(Matching),
    /// Erase the data of an execution that has ended, or of all that match some filters.
    #[command(after_help = "Examples:\n  nova erase 0003019a2b3c4d5e\n  nova erase --field customer.id=42 --preview")]
    Erase(Targets),
    /// Send a signal to a node that waits for it, now or later.
    #[command(
        after_help = "Examples:\n  nova signal approved --execution 0003019a2b3c4d5e --value '{\"by\": \"ann\"}'\n  nova signal paid --key order-17"
    )]
    Signal(Signal),
    /// List open approvals, and approve or reject them.
    #[command(subcommand)]
    Approval(Approval),
    /// List or drain workers.
    #[command(subcommand)]
    Worker(Worker),
    /// List, scale, limit or pause pools of workers.
    #[command(subcommand)]
    Pool(Pool),
    /// Pause or resume a workflow.
    #[command(subcommand)]
    Workflow(Pause),
    /// Show throughput, pools and the slowest workflows, live.
    Top,
    /// Show counts, wall time and CPU time by workflow.
    #[command(
        after_help = "Examples:\n  nova usage --since 24h\n  nova usage --all-namespaces --step day --csv > usage.csv"
    )]
    Usage(Usage),
    /// List, set or remove quotas on usage.
    #[command(subcommand)]
    Quota(Quota),
    /// Create, list, show or remove triggers.
    #[command(subcommand)]
    Trigger(Trigger),
    /// Create, move and control virtual machines.
    #[command(subcommand)]
    Vm(Vm),
    /// Say what an execution, a node or a virtual machine waits for.
    #[command(
        after_help = "Examples:\n  nova explain 0003019a2b3c4d5e\n  nova explain 0003019a2b3c4d5e/charge\n  nova explain vm/web"
    )]
    Explain {
        /// Id of an execution or its first digits, optionally with `/` and a node; or `vm/` and the name of a machine.
        subject: String,
    },
    /// Store an API key for later commands. It is read from the terminal or from standard input.
    #[command(
        after_help = "Examples:\n  nova --url https://nova.example login\n  nova login < key.txt\n\nThe variable NOVA_TOKEN takes precedence over the stored key."
    )]
    Login(Login),
    /// Remove the stored API key.
    Logout,
    /// Create, list or revoke API keys.
    #[command(subcommand)]
    Key(Key),
    /// List, create, pause or delete namespaces.
    #[command(subcommand)]
    Namespace(Namespace),
    /// Set, list or delete the secrets that tasks use.
    #[command(subcommand)]
    Secret(Secret),
    /// Administer a cluster: topics, members, backups, certificates.
    #[command(subcommand)]
    Admin(Admin),
    /// Check a cluster, and explain what is wrong and how to fix it.
    #[command(
        after_help = "Examples:\n  nova doctor\n  nova doctor --coordinator http://a:7710 --api http://b:7700 --bootstrap kafka-1:9092\n  nova doctor --config scheduler.toml --json\n\nExit codes: 0 all is well, 1 warnings, 2 wrong usage, 3 failures."
    )]
    Doctor(Doctor),
    /// Print a shell completion script.
    #[command(after_help = "Example:\n  nova completion bash > /etc/bash_completion.d/nova")]
    Completion {
        /// Shell that will run the script.
        #[arg(value_enum)]
        shell: clap_complete::Shell,
    },
}

/// Arguments of commands that read documents.
#[derive(Args, Debug)]
pub struct Files {
    /// YAML or JSON documents; `-` reads standard input.
    #[arg(required = true)]
    pub files: Vec<PathBuf>,
}

/// `nova apply`.
#[derive(Args, Debug)]
pub struct Apply {
    /// YAML or JSON documents, or folders with workflows and triggers; `-` reads standard input.
    #[arg(required_unless_present = "named")]
    pub files: Vec<PathBuf>,
    /// The same as a flag. Can be repeated.
    #[arg(long = "file", short = 'f', value_name = "PATH")]
    pub named: Vec<PathBuf>,
    /// Remove the workflows and triggers of the namespace that the folders do not have.
    #[arg(long)]
    pub prune: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    pub yes: bool,
}

/// `nova run`.
#[derive(Args, Debug)]
pub struct Run {
    /// Name of a stored workflow, or a document to store first: `order`, `order.yaml`, `./order`, `-`.
    pub workflow: String,
    /// Version of the workflow. Default: the newest.
    #[arg(long)]
    pub version: Option<u32>,
    /// Input as JSON, `@file`, or `-` for standard input.
    #[arg(long, short, default_value = "{}")]
    pub input: String,
    /// Idempotency key: a repeated command with the same key does not start a second execution.
    #[arg(long, short)]
    pub key: Option<String>,
    /// Label of the execution, for example `--label team=orders`. Can be repeated.
    #[arg(long = "label", value_name = "NAME=VALUE")]
    pub labels: Vec<String>,
    /// Print the id and exit, without following the execution.
    #[arg(long)]
    pub detach: bool,
}

/// `nova get`.
#[derive(Args, Debug)]
pub struct Get {
    /// What to show.
    #[arg(value_enum)]
    pub kind: GetKind,
    /// Name or id. For an execution, the first digits of its id are enough. For a file, its `artifact`.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub name: String,
    /// Version of the workflow. Default: the newest.
    #[arg(long)]
    pub version: Option<u32>,
}

/// What `nova get` can show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum GetKind {
    /// An execution.
    #[value(alias = "executions", alias = "e")]
    Execution,
    /// A workflow.
    #[value(alias = "workflows", alias = "w")]
    Workflow,
    /// The events of an execution.
    Events,
    /// The output or error of an execution.
    Result,
    /// The content of a file that a node returned.
    File,
    /// A trigger.
    #[value(alias = "triggers", alias = "t")]
    Trigger,
}

/// `nova logs`.
#[derive(Args, Debug)]
pub struct Logs {
    /// Id of the execution, or its first digits.
    pub execution: String,
    /// Show only the lines of this node.
    #[arg(long, value_name = "ID")]
    pub node: Option<String>,
    /// Continue until the execution has ended.
    #[arg(long, short)]
    pub follow: bool,
}

/// `nova delete`.
#[derive(Args, Debug)]
pub struct Delete {
    /// What to remove.
    #[arg(value_enum)]
    pub kind: DeleteKind,
    /// Name of the workflow, or id of the trigger.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub name: String,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    pub yes: bool,
}

/// What `nova delete` can remove.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DeleteKind {
    /// A workflow with all its versions.
    #[value(alias = "workflows", alias = "w")]
    Workflow,
    /// A trigger.
    #[value(alias = "triggers", alias = "t")]
    Trigger,
}

/// `nova list`.
#[derive(Args, Debug)]
pub struct List {
    /// What to list.
    #[arg(value_enum)]
    pub kind: ListKind,
    /// Filters of executions.
    #[command(flatten)]
    pub matching: Matching,
    /// Maximum number of executions.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: u32,
    /// Continue a previous list, with the cursor that it printed.
    #[arg(long)]
    pub cursor: Option<String>,
}

/// What `nova list` can list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ListKind {
    /// Executions, newest first.
    #[value(alias = "execution", alias = "e")]
    Executions,
    /// Workflows, each with its newest version.
    #[value(alias = "workflow", alias = "w")]
    Workflows,
    /// Triggers.
    #[value(alias = "trigger", alias = "t")]
    Triggers,
    /// Workers.
    #[value(alias = "worker")]
    Workers,
    /// Paused pools, namespaces and workflows.
    Pauses,
}

/// `nova worker`.
#[derive(Debug, Subcommand)]
pub enum Worker {
    /// List all workers with their slots and leases.
    List,
    /// Stop giving new tasks to a worker. It finishes those that it has.
    Drain {
        /// Name of the worker.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        name: String,
        /// Give the worker new tasks again.
        #[arg(long)]
        undo: bool,
    },
}

/// `nova trigger`.
#[derive(Debug, Subcommand)]
pub enum Trigger {
    /// Create or change a trigger from a JSON or YAML file.
    Apply {
        /// File with `{ id, workflow, type: cron | kafka, … }`; `-` reads standard input.
        file: PathBuf,
    },
    /// List the triggers of the namespace, when they are due, and which of them have a problem.
    List,
    /// Show one trigger, and why some of its slots or records started no execution.
    Get {
        /// Id of the trigger.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,
    },
    /// Pause a trigger: slots are skipped, records wait, and a webhook answers 503.
    Pause {
        /// Id of the trigger.
        id: String,
    },
    /// End the pause of a trigger.
    Resume {
        /// Id of the trigger.
        id: String,
    },
    /// Start the workflow of a schedule now.
    Fire {
        /// Id of the trigger.
        id: String,
    },
    /// Remove a trigger. If it is created again, it may skip what was due in between.
    Delete {
        /// Id of the trigger.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}
