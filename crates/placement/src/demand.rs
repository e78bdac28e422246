//! What hosts offer, and what machines need.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Amounts of everything that machines occupy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Resources {
    /// Memory, in MiB.
    pub memory: u64,
    /// Virtual processors.
    pub cpus: u64,
    /// Local disks, in MiB.
    pub disk: u64,
    /// Graphics cards.
    pub gpus: u64,
}

impl Resources {
    /// Each amount with its unit.
    pub(crate) fn named(self) -> [(u64, &'static str); 4] {
        [(self.memory, "MiB of memory"), (self.cpus, "processors"), (self.disk, "MiB of disk"), (self.gpus, "GPUs")]
    }

    pub(crate) fn combined(self, other: Self, operation: fn(u64, u64) -> u64) -> Self {
        Self {
            memory: operation(self.memory, other.memory),
            cpus: operation(self.cpus, other.cpus),
            disk: operation(self.disk, other.disk),
            gpus: operation(self.gpus, other.gpus),
        }
    }
}

/// What a host offers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Offer {
    /// Its resources, including oversubscription.
    pub capacity: Resources,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its failure domain.
    pub zone: String,
    /// Version of QEMU, accelerator and processor. Memory only moves between hosts with the same text.
    pub platform: String,
    /// Whether it has a network bridge for machines.
    pub bridge: bool,
}

/// Where a machine may run. A group is any name that machines of one namespace share.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct Rules {
    /// Labels that its host must have.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Group whose machines run on the same host.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub affinity: String,
    /// Group whose machines never share a host.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub anti_affinity: String,
    /// Group whose machines are distributed over the zones as evenly as capacity allows.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub spread: String,
}

/// What a machine needs of a host.
#[derive(Clone, Copy, Debug)]
pub struct Demand<'a> {
    /// Namespace of the machine and of its groups.
    pub namespace: &'a str,
    /// What it occupies.
    pub resources: Resources,
    /// Its rules.
    pub rules: &'a Rules,
    /// Whether it needs a network bridge.
    pub bridge: bool,
    /// The platform that its memory comes from.
    pub platform: Option<&'a str>,
    /// The only host that is considered.
    pub only: Option<&'a str>,
    /// The host that it leaves.
    pub from: Option<&'a str>,
    /// Hosts that have failed to receive it.
    pub tried: &'a [String],
}

impl<'a> Demand<'a> {
    /// The demand of a machine that starts.
    #[must_use]
    pub fn new(namespace: &'a str, resources: Resources, rules: &'a Rules) -> Self {
        Self { namespace, resources, rules, bridge: false, platform: None, only: None, from: None, tried: &[] }
    }
}
