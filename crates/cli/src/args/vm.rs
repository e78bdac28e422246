//! Arguments of `nova vm`.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::{Value, json};

/// `nova vm`.
#[derive(Debug, Subcommand)]
pub enum Vm {
    /// Create a virtual machine, and start it.
    #[command(
        after_help = "Examples:\n  nova vm create web --memory 2048 --disk web.qcow2 --network user\n  nova vm create db --memory 4096 --disk template=debian.qcow2,size=20480 --cloud-init db.yaml --network user --port 22\n  nova vm create counter --memory 64 --kernel vmlinuz --initrd initrd.gz --command-line console=ttyS0\n\nDisks, kernels and initrds are files in the image folder of the hosts."
    )]
    Create(Box<CreateVm>),
    /// List virtual machines.
    List,
    /// Show a virtual machine.
    Show(Name),
    /// Print the output of the serial port.
    Console {
        /// The machine.
        #[command(flatten)]
        machine: Name,
        /// Continue with new output.
        #[arg(long, short)]
        follow: bool,
    },
    /// Start a virtual machine that is off.
    Start(Name),
    /// Switch off a virtual machine, without asking its operating system.
    Stop(Name),
    /// Save the memory of a virtual machine, and free its host.
    Suspend(Name),
    /// Let a suspended virtual machine continue.
    Resume(Name),
    /// Save the disks of a virtual machine, and its memory if it runs.
    Snapshot {
        /// The machine.
        #[command(flatten)]
        machine: Name,
        /// Name of the snapshot.
        snapshot: String,
        /// Delete the snapshot instead.
        #[arg(long)]
        delete: bool,
    },
    /// Start a virtual machine that is off from a snapshot. What it has written since is lost.
    Restore {
        /// The machine.
        #[command(flatten)]
        machine: Name,
        /// Name of the snapshot.
        snapshot: String,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Create a virtual machine with copies of the disks of a snapshot, and start it.
    Clone {
        /// The machine.
        #[command(flatten)]
        machine: Name,
        /// Name of the snapshot.
        snapshot: String,
        /// Name of the new machine.
        copy: String,
    },
    /// Change the hardware of a virtual machine that is off.
    #[command(after_help = "Example:\n  nova vm resize db --memory 8192 --disk 0=40960")]
    Resize {
        /// The machine.
        #[command(flatten)]
        machine: Name,
        /// Memory, in MiB.
        #[arg(long, value_name = "MIB", required_unless_present_any = ["cpus", "disks"])]
        memory: Option<u32>,
        /// Number of processors.
        #[arg(long)]
        cpus: Option<u32>,
        /// Number of a disk, from 0, and its new size. Can be repeated.
        #[arg(long = "disk", value_name = "NUMBER=MIB", value_parser = pair::<u8, u32>)]
        disks: Vec<(u8, u32)>,
    },
    /// Move a virtual machine to another host while it runs, and wait until it has moved.
    #[command(after_help = "Examples:\n  nova vm migrate web\n  nova vm migrate web --to host-2")]
    Migrate {
        /// The machine.
        #[command(flatten)]
        machine: Name,
        /// The target. Default: the suitable host with the most free memory.
        #[arg(long, value_name = "HOST")]
        to: Option<String>,
        /// Abort the migration that is in progress.
        #[arg(long, conflicts_with = "to")]
        cancel: bool,
    },
    /// Switch off a virtual machine, and delete it with its own disks and its snapshots. Images stay.
    Delete {
        /// The machine.
        #[command(flatten)]
        machine: Name,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// List the hosts of virtual machines.
    Hosts,
    /// Move all virtual machines away from a host, which then takes no others.
    Drain(DrainHost),
    /// Remove a host that is lost, and has no machines.
    RemoveHost {
        /// Name of the host.
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        host: String,
    },
}

/// `nova vm drain`.
#[derive(Args, Debug)]
pub struct DrainHost {
    /// Name of the host.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub host: String,
    /// Only show where each machine would go, or why it would stay.
    #[arg(long, group = "mode")]
    pub dry_run: bool,
    /// Confirm that a lost host is off. Its machines start elsewhere, which damages their disks if it is not.
    #[arg(long, group = "mode")]
    pub is_off: bool,
    /// Call the drain off. Machines that have moved stay where they are.
    #[arg(long, group = "mode")]
    pub undo: bool,
}

/// A virtual machine.
#[derive(Args, Debug, Serialize)]
pub struct Name {
    /// Name of the machine.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub name: String,
}

/// `nova vm create`. Most fields are those of the request.
#[derive(Args, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CreateVm {
    /// The machine.
    #[command(flatten)]
    #[serde(flatten)]
    pub machine: Name,
    /// Memory, in MiB.
    #[arg(long, value_name = "MIB")]
    pub memory: u32,
    /// Number of processors.
    #[arg(long, default_value_t = 1)]
    pub cpus: u32,
    /// Number of graphics cards.
    #[arg(long)]
    pub gpus: Option<u32>,
    /// An image that is used in place, or fields with commas between them: `size=MIB` for a disk of its own, which is empty or a
    /// copy of `template=FILE` or of `url=URL,sha256=SUM`; `format=raw|qcow2`; `readOnly=true`. Files whose name ends with `.raw` or
    /// `.img` have the format raw by default. Can be repeated.
    #[arg(long = "disk", value_name = "DISK", value_parser = disk)]
    pub disks: Vec<Value>,
    /// Where its own disks are. Default: shared.
    #[arg(long, value_name = "PLACE", value_parser = ["shared", "local"])]
    pub storage: Option<String>,
    /// Kernel to start directly.
    #[arg(long, value_name = "FILE")]
    pub kernel: Option<String>,
    /// Initial RAM disk of the kernel.
    #[arg(long, value_name = "FILE")]
    pub initrd: Option<String>,
    /// Command line of the kernel.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub command_line: Option<String>,
    /// `user` connects it to the outside through its host, and `bridge` to the network of its host.
    #[arg(long, value_name = "KIND", default_value = "none", value_parser = ["none", "user", "bridge"])]
    pub network: String,
    /// TCP port that its host forwards, with the network `user`. Can be repeated.
    #[arg(long = "port", value_name = "PORT")]
    pub ports: Vec<u16>,
    /// File on this computer with user data for cloud-init.
    #[arg(long, value_name = "FILE")]
    #[serde(skip)]
    pub cloud_init: Option<PathBuf>,
    /// The host that runs it first. Default: the suitable one with the most free memory.
    #[arg(long)]
    pub host: Option<String>,
    /// Label that its hosts must have. Can be repeated.
    #[arg(long = "host-label", value_name = "NAME=VALUE", value_parser = pair::<String, String>)]
    #[serde(skip)]
    pub labels: Vec<(String, String)>,
    /// Run on the same host as the other machines of this group.
    #[arg(long, value_name = "GROUP")]
    #[serde(skip)]
    pub affinity: Option<String>,
    /// Never share a host with another machine of this group.
    #[arg(long, value_name = "GROUP")]
    #[serde(skip)]
    pub anti_affinity: Option<String>,
    /// Prefer the zone with the fewest machines of this group.
    #[arg(long, value_name = "GROUP")]
    #[serde(skip)]
    pub spread: Option<String>,
    /// How it moves. Default: live.
    #[arg(long, value_name = "HOW", value_parser = ["live", "checkpoint", "never"])]
    pub migrate: Option<String>,
    /// Longest standstill that a live migration aims at. Default: 300.
    #[arg(long, value_name = "MS")]
    pub max_downtime_ms: Option<u32>,
    /// What happens if its host is lost. Default: wait with local disks and no checkpoints, and otherwise restart.
    #[arg(long, value_name = "WHAT", value_parser = ["restart", "wait"])]
    pub on_host_loss: Option<String>,
    /// Interval between checkpoints, from which it continues after the loss of its host.
    #[arg(long, value_name = "SECONDS")]
    pub checkpoint_seconds: Option<u32>,
}

fn pair<K: std::str::FromStr, V: std::str::FromStr>(text: &str) -> Result<(K, V), &'static str> {
    let parts = text.split_once('=').and_then(|(key, value)| key.parse().ok().zip(value.parse().ok()));
    parts.ok_or("it does not have this form")
}

fn disk(text: &str) -> Result<Value, String> {
    let mut disk = json!({});
    for part in text.split(',') {
        let (field, value) = part.split_once('=').unwrap_or(("image", part));
        disk[field] = match field {
            "size" => value.parse::<u32>().map_err(|_| "size must be a number of MiB")?.into(),
            "readOnly" => value.parse::<bool>().map_err(|_| "readOnly must be true or false")?.into(),
            "image" | "template" | "url" | "sha256" | "format" => value.into(),
            _ => return Err(format!("'{field}' is none of size, template, url, sha256, format and readOnly")),
        };
        if disk["format"].is_null() && [".raw", ".img"].iter().any(|ending| value.ends_with(ending)) {
            disk["format"] = "raw".into();
        }
    }
    Ok(disk)
}
