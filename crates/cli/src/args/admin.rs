//! Arguments of `nova admin`, and how they name the members of the coordinator.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

/// `nova admin`.
#[derive(Debug, Subcommand)]
pub enum Admin {
    /// Create the topics of a cluster, and check the settings of those that exist.
    #[command(
        after_help = "Examples:\n  nova admin topics --bootstrap 127.0.0.1:9092 --shards 24 --replicas 3\n  nova admin topics --config scheduler.toml"
    )]
    Topics {
        /// Config file of a service, whose `bus` settings are used: addresses, replicas, prefix and properties.
        #[arg(long, short, conflicts_with_all = ["bootstrap", "replicas", "prefix"])]
        config: Option<PathBuf>,
        /// Addresses of Kafka brokers.
        #[arg(long, required_unless_present = "config")]
        bootstrap: Option<String>,
        /// Number of shards of the cluster. It cannot be changed later.
        #[arg(long, default_value_t = nova_bus::Layout::default().shards)]
        shards: u32,
        /// Number of partitions of the event topic. It cannot be changed later.
        #[arg(long, default_value_t = 4)]
        events: u32,
        /// Number of partitions of the task topic (inboxes). Each of them serves at most 8 workers.
        #[arg(long, default_value_t = 64)]
        inboxes: u32,
        /// Number of replicas of each topic.
        #[arg(long, default_value_t = 3)]
        replicas: u16,
        /// Prefix of all topic names.
        #[arg(long, default_value = "")]
        prefix: String,
        /// Properties of the Kafka client as a TOML table, instead of those in the config file.
        #[arg(long, value_name = "TABLE", env = "NOVA_KAFKA_PROPERTIES", hide_env_values = true)]
        properties: Option<String>,
    },
    /// Show the members of the coordinator, the leader, and the log position of each member.
    Members(Coordinators),
    /// Add a member to the coordinator. Start it first, with an empty data directory.
    AddMember {
        /// Addresses of the coordinators.
        #[command(flatten)]
        at: Coordinators,
        /// Number of the new member. It must never have been used before.
        id: u64,
        /// Address of the new member: `http://host:port`.
        #[arg(value_parser = address)]
        address: String,
    },
    /// Remove a member from the coordinator.
    RemoveMember {
        /// Addresses of the coordinators.
        #[command(flatten)]
        at: Coordinators,
        /// Number of the member.
        id: u64,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Replace a lost member by a new one, and wait until the new one has caught up.
    #[command(
        after_help = "Start the new member first, with an empty data directory, a number that was never used, and members = [].\n\nExample:\n  nova admin replace --member 2 --with 4@http://10.0.0.4:7710"
    )]
    Replace {
        /// Addresses of the coordinators.
        #[command(flatten)]
        at: Coordinators,
        /// Number of the lost member.
        #[arg(long)]
        member: u64,
        /// Number and address of the new member: `4@http://host:port`.
        #[arg(long, value_parser = member)]
        with: Member,
        /// Replace the old member even if it still answers.
        #[arg(long)]
        force: bool,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Show the owner, position and backlog of each shard.
    Shards(Coordinators),
    /// Write a snapshot of the state now.
    Snapshot(Coordinators),
    /// Wait until the coordinators have a leader, and none that answers runs an older build than this one. Other services can then
    /// start with this build.
    Wait(Coordinators),
    /// Raise the feature level after an upgrade, to enable the new behaviour. Older builds can then no longer start.
    #[command(after_help = "Example:\n  nova admin raise-level --yes")]
    RaiseLevel {
        /// Addresses of the coordinators.
        #[command(flatten)]
        at: Coordinators,
        /// The new feature level. Default: the highest that all members support.
        #[arg(long)]
        to: Option<u32>,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Write a backup of the whole state to a file, while the cluster keeps working.
    #[command(after_help = "Example:\n  nova admin backup --to nova-2026-11-22.backup")]
    Backup {
        /// Addresses of the coordinators.
        #[command(flatten)]
        at: Coordinators,
        /// File to write. It must not exist.
        #[arg(long)]
        to: PathBuf,
        /// Encrypt the backup with the first of the encryption keys in this file.
        #[arg(long, value_name = "FILE")]
        encryption_keys: Option<PathBuf>,
    },
    /// Verify a backup file, and show the cluster and log entry that it was made from.
    Verify {
        /// Backup file.
        #[arg(long)]
        from: PathBuf,
    },
    /// Create the data directory of the first member of a cluster from a backup.
    #[command(
        after_help = "With a new cluster name, the restored cluster needs new, empty topics.\nWith the name in the backup, it continues with the existing topics. All old members must be gone for ever.\n\nExamples:\n  nova admin restore --from nova.backup --cluster shop2 --data data/coordinator --member 1@http://10.0.0.1:7710\n  nova admin restore --from nova.backup --cluster shop --data data/coordinator --member 4@http://10.0.0.1:7710,5@http://10.0.0.2:7710,6@http://10.0.0.3:7710"
    )]
    Restore {
        /// Backup file.
        #[arg(long)]
        from: PathBuf,
        /// Name of the restored cluster.
        #[arg(long)]
        cluster: String,
        /// Data directory of the first member. It must be empty or not exist.
        #[arg(long)]
        data: PathBuf,
        /// All members, as `1@http://host:port`. The directory is for the first one; the others start with empty
        /// directories.
        #[arg(long = "member", value_parser = member, value_delimiter = ',', required = true)]
        members: Vec<Member>,
        /// How the first member stores its log.
        #[arg(long, value_enum, default_value_t = Log::File)]
        log: Log,
        /// File with the encryption keys of the backup, if it is encrypted.
        #[arg(long, value_name = "FILE")]
        encryption_keys: Option<PathBuf>,
    },
    /// UNSAFE: continue with a single member after the majority is lost for ever. Data that only the others had is
    /// lost.
    #[command(
        after_help = "The member must be stopped. The other members must never start again.\n\nExample:\n  nova admin recover --data data/coordinator --member 4@http://10.0.0.1:7710 --i-accept-data-loss"
    )]
    Recover {
        /// Data directory of the remaining member.
        #[arg(long)]
        data: PathBuf,
        /// New number of the member, never used before, and its address: `4@http://host:port`.
        #[arg(long, value_parser = member)]
        member: Member,
        /// Name of the cluster, if the directory does not contain it.
        #[arg(long)]
        cluster: Option<String>,
        /// Recover the member. Without this flag, the command changes nothing and only shows the last log entry.
        #[arg(long)]
        i_accept_data_loss: bool,
    },
    /// Create or change a namespace.
    Namespace {
        /// Addresses of the coordinators.
        #[command(flatten)]
        at: Coordinators,
        /// Name of the namespace.
        name: String,
        /// Maximum number of open executions.
        #[arg(long, default_value_t = 1_000_000)]
        max_open_executions: u64,
        /// Maximum number of remembered idempotency keys.
        #[arg(long, default_value_t = 1_000_000)]
        max_keys: u64,
    },
    /// Create an API key through the coordinators, for a cluster that has none yet. `nova key` creates further keys.
    #[command(after_help = "Example:\n  nova admin create-key admin --grant admin")]
    CreateKey {
        /// Addresses of the coordinators.
        #[command(flatten)]
        at: Coordinators,
        /// Name of the key.
        name: String,
        /// What the key allows: a role or permissions, and `@<namespace>` to limit it to a namespace. Can be repeated.
        #[arg(long = "grant", value_name = "GRANT", default_value = "admin")]
        grants: Vec<nova_access::Grant>,
    },
    /// Check that nothing was changed or removed in the audit log of an api.
    #[command(after_help = "Example:\n  nova admin verify-audit audit.100000.log audit.log")]
    VerifyAudit {
        /// Files of the log, the oldest first.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Print a new key for the encryption of stored secrets.
    #[command(after_help = "Example:\n  nova admin new-encryption-key > encryption.keys")]
    NewEncryptionKey,
    /// Create certificates for a cluster, and the authority that signs them.
    #[command(
        after_help = "Without names, it creates one certificate for each service, and one for operators. Each is valid for the given hosts and for this machine.\n\nExamples:\n  nova admin certs\n  nova admin certs coordinator-1=10.0.0.1,a.example coordinator-2=10.0.0.2 api=nova.example"
    )]
    Certs(Certs),
    /// Copy the history of an api from its file to the PostgreSQL database in `history_url`. The api may run meanwhile.
    MoveHistory {
        /// Config file of the api.
        #[arg(long, short)]
        config: PathBuf,
    },
    /// Delete the history of an api, which must be stopped. At its next start, the api rebuilds it from the event
    /// topic.
    RebuildHistory {
        /// Config file of the api.
        #[arg(long, short)]
        config: PathBuf,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

/// `nova admin certs`.
#[derive(Args, Debug)]
pub struct Certs {
    /// Folder for the certificates and keys. An authority that it already has is used again.
    #[arg(long, default_value = "certs")]
    pub dir: PathBuf,
    /// Validity of the certificates, in days.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(i32).range(1..=3650))]
    pub days: i32,
    /// Certificates: a name, and the hosts under which the service is reached.
    #[arg(value_name = "NAME[=HOST,…]")]
    pub names: Vec<String>,
}

/// Number and address of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Number of the member.
    pub id: u64,
    /// Address of the member: `http://host:port`.
    pub address: String,
}

/// Checks an address, and adds `http://` if it has no scheme.
fn address(text: &str) -> Result<String, String> {
    let whole = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
    let fits = reqwest::Url::parse(&whole).is_ok_and(|it| matches!(it.scheme(), "http" | "https") && it.has_host());
    if fits { Ok(whole) } else { Err("an address has the form http://<host>:<port>".into()) }
}

fn member(text: &str) -> Result<Member, String> {
    let wrong = || format!("'{text}' is not <id>@http://<host>:<port>");
    let (id, address) = text.split_once('@').ok_or_else(wrong)?;
    let id = id.parse().ok().filter(|id| *id > 0).ok_or_else(wrong)?;
    if !address.starts_with("http://") && !address.starts_with("https://") {
        return Err(wrong());
    }
    Ok(Member { id, address: address.to_owned() })
}

/// How a member stores its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Log {
    /// Segmented files.
    File,
    /// A sled database.
    Sled,
}

/// Addresses of the coordinators.
#[derive(Args, Debug)]
pub struct Coordinators {
    /// Addresses of members of the coordinator. One that answers is enough.
    #[arg(
        long = "coordinator",
        env = "NOVA_COORDINATORS",
        value_delimiter = ',',
        value_parser = address,
        default_value = DEFAULT_COORDINATOR
    )]
    pub addresses: Vec<String>,
}

/// Address of the coordinator of `nova dev`.
const DEFAULT_COORDINATOR: &str = "http://127.0.0.1:7710";

impl Coordinators {
    /// Whether the addresses are the default ones.
    pub fn is_default(&self) -> bool {
        self.addresses == [DEFAULT_COORDINATOR]
    }
}
