//! Arguments of the commands for identities and namespaces.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

/// `nova login`.
#[derive(Args, Debug)]
pub struct Login {
    /// Certificate of the authority that has signed the certificate of the api, PEM. Default: the authorities that the
    /// system trusts.
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
}

/// `nova key`.
#[derive(Debug, Subcommand)]
pub enum Key {
    /// Create an API key, and print it. It is shown only once.
    #[command(
        after_help = "Examples:\n  nova key create ci --grant operator@shop --expires 90d\n  nova key create metrics --grant metrics.read\n\nRoles: viewer, operator, editor, admin."
    )]
    Create {
        /// Name of the key, which events and the audit log show.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        name: String,
        /// What the key allows: a role or permissions, and `@<namespace>` to limit it to a namespace. Can be repeated.
        #[arg(long = "grant", value_name = "GRANT", required = true)]
        grants: Vec<String>,
        /// When the key expires: `90d`, or a date. Default: never.
        #[arg(long, value_name = "WHEN")]
        expires: Option<String>,
    },
    /// List API keys.
    List,
    /// Revoke an API key. All apis refuse it within ten seconds, usually at once.
    Revoke {
        /// Id of the key.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

/// `nova approval`.
#[derive(Debug, Subcommand)]
pub enum Approval {
    /// List the open approvals that you may decide.
    List {
        /// Also list those that only others may decide.
        #[arg(long)]
        all: bool,
    },
    /// Show an open approval, with its form.
    Show {
        /// Id of the approval.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,
    },
    /// Approve.
    #[command(
        after_help = "Examples:\n  nova approval approve 5f0c4d7e-8a1b-4c2d-9e3f-0123456789ab\n  nova approval approve 5f0c4d7e-8a1b-4c2d-9e3f-0123456789ab --form '{\"laptop\": \"linux\"}' --comment 'welcome'"
    )]
    Approve(Answer),
    /// Reject.
    Reject(Answer),
}

/// The answer to an approval.
#[derive(Args, Debug)]
pub struct Answer {
    /// Id of the approval.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub id: String,
    /// Reason, for people.
    #[arg(long, value_name = "TEXT")]
    pub comment: Option<String>,
    /// The data that the form asks for, as JSON, `@FILE`, or `-` for standard input.
    #[arg(long, value_name = "JSON")]
    pub form: Option<String>,
    /// Your name, if the cluster does not authenticate requests.
    #[arg(long, value_name = "NAME")]
    pub by: Option<String>,
}

/// `nova secret`.
#[derive(Debug, Subcommand)]
pub enum Secret {
    /// Set a secret. Its value is read from the terminal or from standard input.
    #[command(after_help = "Example:\n  nova secret set crm-key < key.txt")]
    Set {
        /// Name of the secret, as `secret('<name>')` uses it.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        name: String,
    },
    /// List the secrets of the namespace. Nobody can read their values.
    List,
    /// Delete a secret.
    Delete {
        /// Name of the secret.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        name: String,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Encrypt all secrets of all namespaces with the first encryption key, after a new key was added.
    Rotate,
}

/// `nova namespace`.
#[derive(Debug, Subcommand)]
pub enum Namespace {
    /// List the namespaces in which you may do something.
    List,
    /// Create or change a namespace.
    Create {
        /// Name of the namespace.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        name: String,
        /// Maximum number of open executions.
        #[arg(long, default_value_t = 1_000_000)]
        max_open_executions: u64,
        /// Maximum number of remembered idempotency keys.
        #[arg(long, default_value_t = 1_000_000)]
        max_keys: u64,
    },
    #[command(flatten)]
    Pause(super::Pause),
    /// Delete a namespace that has no workflows, triggers and open executions.
    Delete {
        /// Name of the namespace.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        name: String,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}
