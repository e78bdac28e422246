//! Requests and responses about virtual machines.

use std::collections::BTreeMap;

use nova_vm_lifecycle::{Resources, Spec, State, Wanted};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// A new virtual machine.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NewMachineBody {
    /// Name, with the same rules as that of a workflow.
    #[serde(skip_serializing)]
    pub name: String,
    /// The host that runs it first. Default: the suitable one with the most free memory.
    #[serde(skip_serializing)]
    pub host: Option<String>,
    /// Memory, in MiB.
    pub memory: u32,
    /// Number of processors. Default: 1.
    pub cpus: Option<u32>,
    /// Number of graphics cards.
    pub gpus: Option<u32>,
    /// Disks: `image` and `readOnly`, or `size` in MiB with a `template`, a `url` and `sha256`, or neither; `format`.
    #[schema(value_type = Option<Vec<Object>>)]
    pub disks: Option<Vec<Value>>,
    /// Where the disks with a `size` are: `shared` (the default) or `local`.
    pub storage: Option<String>,
    /// Kernel in the image folder to start directly.
    pub kernel: Option<String>,
    /// Initial RAM disk of the kernel.
    pub initrd: Option<String>,
    /// Command line of the kernel.
    pub command_line: Option<String>,
    /// `none` (the default), `user` or `bridge`.
    pub network: Option<String>,
    /// TCP ports that the host forwards, with the network `user`.
    pub ports: Option<Vec<u16>>,
    /// User data for cloud-init.
    pub cloud_init: Option<String>,
    /// `labels` of its host, and names of groups for `affinity`, `antiAffinity` and `spread`.
    #[schema(value_type = Option<Object>)]
    pub placement: Option<Value>,
    /// `live` (the default), `checkpoint` or `never`.
    pub migrate: Option<String>,
    /// Longest standstill that a live migration aims at. Default: 300.
    pub max_downtime_ms: Option<u32>,
    /// `restart` or `wait`.
    pub on_host_loss: Option<String>,
    /// Interval between checkpoints, from which it continues after the loss of its host.
    pub checkpoint_seconds: Option<u32>,
}

/// A virtual machine.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineBody {
    /// Name.
    pub name: String,
    /// `pending`, `running`, `suspended`, `stopped` or `failed`, as its host has reported.
    #[schema(value_type = String)]
    pub state: State,
    /// What is wanted: `running`, `suspended`, `stopped` or `deleted`.
    #[schema(value_type = String)]
    pub wanted: Wanted,
    /// The host that has it or had it last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Whether it moves, or waits for its turn to move.
    pub moving: bool,
    /// The target of its live migration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moving_to: Option<String>,
    /// What that migration still has to send.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remaining_bytes: Option<u64>,
    /// Whether its state is being saved.
    pub saving: bool,
    /// Why no host acts on it. Lists do not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<String>,
    /// Why it is in this state, or why the last migration or snapshot failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Number that grows with each start, migration and snapshot.
    pub generation: u64,
    /// The execution that it belongs to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub execution: Option<String>,
    /// Addresses of its forwarded ports that accept connections.
    #[schema(value_type = Object)]
    pub ports: BTreeMap<u16, String>,
    /// The fields of the request that created it, without `cloudInit`.
    #[schema(value_type = Object)]
    pub hardware: Spec,
    /// Its snapshots.
    pub snapshots: Vec<SnapshotBody>,
    /// Its last events. Lists do not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub events: Option<Vec<MachineEventBody>>,
}

/// A snapshot of a virtual machine.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotBody {
    /// Name.
    pub name: String,
    /// When it was taken.
    pub at: String,
    /// Whether the machine ran then.
    pub has_memory: bool,
}

/// Something that has happened to a virtual machine.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineEventBody {
    /// When.
    pub at: String,
    /// What.
    #[serde(rename = "type")]
    pub kind: String,
    /// Host, snapshot or reason.
    pub detail: String,
}

/// Virtual machines.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineList {
    /// Machines, sorted by name.
    pub machines: Vec<MachineBody>,
    /// `after` of the next page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// Where a virtual machine would start, or where it would move if it runs.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlacementBody {
    /// The host that would be chosen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The reason of each host that cannot take it.
    pub refused: BTreeMap<String, String>,
}

/// Where a machine moves to.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MigrateBody {
    /// The target. Default: the suitable host with the most free memory, and up to two others if it fails.
    pub to: Option<String>,
}

/// A snapshot to take or to restore.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SnapshotNameBody {
    /// Its name, with the same rules as that of a workflow.
    pub snapshot: String,
}

/// A copy of a virtual machine.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CloneBody {
    /// Name of the copy.
    pub name: String,
    /// The snapshot whose disks it gets.
    pub snapshot: String,
}

/// New hardware. What is left out stays.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ResizeBody {
    /// Memory, in MiB.
    pub memory: Option<u32>,
    /// Number of processors.
    pub cpus: Option<u32>,
    /// Sizes in MiB, by the number of the disk, from 0.
    #[serde(default)]
    #[schema(value_type = Object)]
    pub disks: BTreeMap<u8, u32>,
}

/// Output of the serial port.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConsoleBody {
    /// The output. Bytes that are not UTF-8 are replaced.
    pub text: String,
    /// `after` of the next request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A host of virtual machines.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostBody {
    /// Name.
    pub name: String,
    /// `ready`, `drained`, `pressure`, `lost` or `off`. Only hosts that are ready take machines.
    pub state: String,
    /// Number of machines that it runs.
    pub machines: usize,
    /// `memory` and `disk` in MiB, `cpus` and `gpus`, including oversubscription.
    #[schema(value_type = Object)]
    pub capacity: Resources,
    /// What its machines occupy of that.
    #[schema(value_type = Object)]
    pub used: Resources,
    /// Its failure domain.
    pub zone: String,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Version of QEMU, accelerator and processor.
    pub platform: String,
}

/// Hosts of virtual machines.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostList {
    /// Hosts, sorted by name.
    pub hosts: Vec<HostBody>,
}

/// Whether a host takes machines.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OpenBody {
    /// `false` drains it.
    pub open: bool,
    /// Confirms that a lost host is off. Its machines start elsewhere, which damages their disks if it is not.
    #[serde(default)]
    pub is_off: bool,
}

/// The plan of a drain.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrainPlanBody {
    /// `false` while the host is drained.
    pub open: bool,
    /// The machines that have a process there.
    pub machines: Vec<DepartureBody>,
}

/// What a drain does with a machine.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DepartureBody {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its probable target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Why it cannot move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stays: Option<String>,
}
