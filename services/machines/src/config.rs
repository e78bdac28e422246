//! Settings of a host of machines.

use std::collections::BTreeMap;
use std::path::PathBuf;

use nova_service_kit::config::Checks;
use nova_service_kit::{EncryptionSettings, TlsSettings};
use nova_telemetry::TraceSettings;
use serde::{Deserialize, Serialize};

/// Settings of a host of machines.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Name of the cluster.
    pub cluster: String,
    /// Name of this host, unique in the cluster.
    pub name: String,
    /// Addresses of the coordinators: `http://host:port`.
    pub coordinators: Vec<String>,
    /// Encryption of the connections between the services of the cluster.
    pub tls: TlsSettings,
    /// Address at which other hosts send machines.
    pub address: String,
    /// Memory for machines, in MiB. 0 means three quarters of the memory of the host.
    pub memory: u64,
    /// Memory that is given to machines for each MiB of `memory`. Above 1, memory is oversubscribed.
    pub memory_ratio: f64,
    /// Processors for machines. 0 means all of the host.
    pub cpus: u64,
    /// Virtual processors for each of `cpus`.
    pub cpu_ratio: f64,
    /// Processor that machines see, as QEMU names it. If it is empty, `host` with KVM and otherwise `qemu64`.
    pub cpu_model: String,
    /// Space for local disks, in MiB. 0 means three quarters of the file system of `data`.
    pub disk: u64,
    /// PCI addresses of graphics cards for machines. They must be bound to `vfio-pci`.
    pub gpus: Vec<String>,
    /// Labels by which machines select this host.
    pub labels: BTreeMap<String, String>,
    /// Failure domain of this host, such as a rack.
    pub zone: String,
    /// Network bridge for machines with the network `bridge`.
    pub bridge: String,
    /// Beginnings of the addresses from which images may be downloaded.
    pub image_urls: Vec<String>,
    /// Time without a renewal after which machines are ended here, to start elsewhere.
    pub lease_ms: u64,
    /// Share of the time that processes may wait for processors or memory before machines leave, in percent. 0 means any.
    pub max_pressure: u8,
    /// Whether machines leave if this host is much fuller than another one.
    pub balance: bool,
    /// Folder with the images of disks and kernels. Shared disks and snapshots need one that all hosts share.
    pub images: PathBuf,
    /// Directory for local disks and the files of running machines.
    pub data: PathBuf,
    /// The QEMU program, version 9.0 or later.
    pub qemu: PathBuf,
    /// `tcg` for software emulation, or `kvm`.
    pub accelerator: String,
    /// Limit for the memory that a migration sends from here, in MiB per second. 0 means none.
    pub bandwidth: u64,
    /// Time without progress after which a migration is aborted, in milliseconds.
    pub stall_ms: u64,
    /// Where the output of consoles is stored. It must be the same for all services of the cluster.
    pub object_store: String,
    /// Keys of the objects in the object store.
    pub encryption: EncryptionSettings,
    /// Address of the HTTP port for metrics and health: `host:port`.
    pub observe: String,
    /// Where the service sends spans.
    pub trace: TraceSettings,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            cluster: "nova".into(),
            name: "host-1".into(),
            coordinators: vec!["http://127.0.0.1:7710".into()],
            tls: TlsSettings::default(),
            address: "127.0.0.1".into(),
            memory: 0,
            memory_ratio: 1.0,
            cpus: 0,
            cpu_ratio: 4.0,
            cpu_model: String::new(),
            disk: 0,
            gpus: Vec::new(),
            labels: BTreeMap::new(),
            zone: String::new(),
            bridge: String::new(),
            image_urls: Vec::new(),
            lease_ms: 30_000,
            max_pressure: 0,
            balance: false,
            images: PathBuf::from("data/images"),
            data: PathBuf::from("data/machines"),
            qemu: PathBuf::from("qemu-system-x86_64"),
            accelerator: "tcg".into(),
            bandwidth: 0,
            stall_ms: 20_000,
            object_store: String::new(),
            encryption: EncryptionSettings::default(),
            observe: "127.0.0.1:7751".into(),
            trace: TraceSettings::default(),
        }
    }
}

impl Config {
    /// The processor that machines see.
    pub(crate) fn cpu(&self) -> &str {
        match (&*self.cpu_model, &*self.accelerator) {
            ("", "kvm") => "host",
            ("", _) => "qemu64",
            (model, _) => model,
        }
    }

    /// All invalid values, one sentence each.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let others = self.tls.problems().into_iter().chain(self.trace.problems());
        let mut checks = Checks::of_service(&self.cluster, &self.coordinators, others);
        checks.check(!self.name.is_empty() && self.name.len() <= 256, "name: 1 to 256 bytes");
        checks.check(["tcg", "kvm"].contains(&&*self.accelerator), "accelerator: must be tcg or kvm");
        checks.check(self.bandwidth <= 1_000_000, "bandwidth: at most 1000000");
        checks.check((1_000..=3_600_000).contains(&self.stall_ms), "stall_ms: 1000 to 3600000");
        checks.check((2_000..=3_600_000).contains(&self.lease_ms), "lease_ms: 2000 to 3600000");
        checks.check((0.1..=100.0).contains(&self.memory_ratio), "memory_ratio: 0.1 to 100");
        checks.check((0.1..=100.0).contains(&self.cpu_ratio), "cpu_ratio: 0.1 to 100");
        checks.check(self.max_pressure <= 100, "max_pressure: at most 100");
        // Without the slash, another domain could begin with the same text.
        checks.check(self.image_urls.iter().all(|url| url.ends_with('/')), "image_urls: each must end with /");
        checks.into_problems()
    }
}
