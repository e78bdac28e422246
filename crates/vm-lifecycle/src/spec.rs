//! The hardware of a machine.

use nova_placement::{Resources, Rules};
use serde::{Deserialize, Serialize};

/// Smallest and largest memory, in MiB.
const MEMORY: std::ops::RangeInclusive<u32> = 4..=4_194_304;
const CPUS: std::ops::RangeInclusive<u32> = 1..=256;
const DISKS: usize = 16;
/// Longest name of an image, and longest command line of a kernel, in bytes.
const NAME: usize = 255;
const COMMAND_LINE: usize = 2_048;
/// Size of a disk, in MiB.
const DISK_SIZE: std::ops::RangeInclusive<u32> = 1..=67_108_864;
const GPUS: u32 = 16;
const PORTS: usize = 16;
/// Size of everything as JSON, in bytes. The rest of a record of 64 KiB is for snapshots and events.
const BYTES: usize = 32 << 10;

/// Folder below the image folder with the disks and snapshots that the cluster manages.
pub const STORE: &str = ".nova";

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The hardware of a machine. Images are files in the image folder of the hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Spec {
    /// Memory, in MiB.
    pub memory: u32,
    /// Number of processors.
    #[serde(default = "one")]
    pub cpus: u32,
    /// Disks, in the order in which the machine sees them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disks: Vec<Disk>,
    /// Kernel to start directly, instead of a boot loader on the first disk.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub kernel: String,
    /// Initial RAM disk of the kernel.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub initrd: String,
    /// Command line of the kernel.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub command_line: String,
    /// Its network.
    #[serde(default)]
    pub network: Network,
    /// TCP ports that the host forwards to a machine with the network `user`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub ports: Vec<u16>,
    /// Number of graphics cards that are passed through.
    #[serde(default, skip_serializing_if = "is_default")]
    pub gpus: u32,
    /// Where its own disks are.
    #[serde(default, skip_serializing_if = "is_default")]
    pub storage: Storage,
    /// User data for cloud-init.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cloud_init: String,
    /// Text that it can read from its firmware.
    #[serde(default, skip_serializing_if = "is_default")]
    pub input: String,
    /// Where it may run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub placement: Rules,
    /// How it moves.
    #[serde(default, skip_serializing_if = "is_default")]
    pub migrate: Migrate,
    /// Longest standstill that a live migration aims at, in milliseconds. Default: 300.
    #[serde(default, skip_serializing_if = "is_default")]
    pub max_downtime_ms: Option<u32>,
    /// What happens if its host is lost. Default: `wait` with local disks and no checkpoints, and otherwise `restart`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub on_host_loss: Option<HostLoss>,
    /// Interval between checkpoints, from which it continues after the loss of its host.
    #[serde(default, skip_serializing_if = "is_default")]
    pub checkpoint_seconds: Option<u32>,
}

fn one() -> u32 {
    1
}

/// A disk. Without `image`, it belongs to the machine: it is created at the first start, and deleted with the machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Disk {
    /// File in the image folder that is used in place.
    #[serde(default, skip_serializing_if = "is_default")]
    pub image: String,
    /// File in the image folder that is copied.
    #[serde(default, skip_serializing_if = "is_default")]
    pub template: String,
    /// Address of a file that is downloaded and copied.
    #[serde(default, skip_serializing_if = "is_default")]
    pub url: String,
    /// Checksum of that file, in hexadecimal digits.
    #[serde(default, skip_serializing_if = "is_default")]
    pub sha256: String,
    /// Size of a disk that belongs to the machine, in MiB.
    #[serde(default, skip_serializing_if = "is_default")]
    pub size: u32,
    /// Format of the image, template or download.
    #[serde(default)]
    pub format: DiskFormat,
    /// Whether the machine cannot write to it.
    #[serde(default)]
    pub read_only: bool,
}

/// Format of an image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DiskFormat {
    /// The bytes of the disk.
    Raw,
    /// The format of QEMU, which grows with its content.
    #[default]
    Qcow2,
}

impl DiskFormat {
    /// Its name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Raw => "raw",
            Self::Qcow2 => "qcow2",
        }
    }
}

/// Network of a machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Network {
    /// There is none.
    #[default]
    None,
    /// Connections to the outside, through the host.
    User,
    /// A port of the network bridge of the host.
    Bridge,
}

/// Where the disks are that belong to a machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Storage {
    /// Below the image folder, which all hosts share.
    #[default]
    Shared,
    /// On its host. They are copied when it moves.
    Local,
}

/// How a machine moves to another host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Migrate {
    /// While it runs.
    #[default]
    Live,
    /// It is saved, and continues on the other host.
    Checkpoint,
    /// It does not.
    Never,
}

/// What happens to a machine whose host has lost its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HostLoss {
    /// It is ended there, and starts on another host.
    Restart,
    /// It runs on if it can, and no other host starts it.
    Wait,
}

impl Disk {
    /// Whether it belongs to the machine.
    #[must_use]
    pub fn is_own(&self) -> bool {
        self.image.is_empty()
    }

    fn problem(&self) -> Option<String> {
        let is_checksum = self.sha256.len() == 64 && self.sha256.bytes().all(|byte| byte.is_ascii_hexdigit());
        if [&self.image, &self.template, &self.url].iter().filter(|source| !source.is_empty()).count() > 1 {
            Some("only one of image, template and url".into())
        } else if self.is_own() && !DISK_SIZE.contains(&self.size) {
            Some(format!("size: {} to {} (MiB), unless there is an image", DISK_SIZE.start(), DISK_SIZE.end()))
        } else if !self.is_own() && self.size != 0 {
            Some("an image keeps its size: use it as a template instead".into())
        } else if self.is_own() && self.read_only {
            Some("readOnly needs an image".into())
        } else if self.url.is_empty() {
            (!self.sha256.is_empty()).then(|| "sha256 needs a url".into())
        } else if !["http://", "https://"].iter().any(|scheme| self.url.starts_with(scheme)) {
            Some("url: must begin with https:// or http://".into())
        } else {
            (!is_checksum).then(|| "a url needs sha256, with 64 hexadecimal digits".into())
        }
    }
}

/// Whether a text names a file below a folder.
fn is_inside(name: &str) -> bool {
    let parts = || name.split('/');
    (1..=NAME).contains(&name.len())
        && !name.chars().any(char::is_control)
        && parts().all(|part| !matches!(part, "" | "." | ".." | STORE))
}

impl Spec {
    /// Whether it has disks that only its host can read.
    #[must_use]
    pub fn has_local_disks(&self) -> bool {
        self.storage == Storage::Local && self.disks.iter().any(Disk::is_own)
    }

    /// Whether it writes to disks that the target of a migration uses too.
    pub(crate) fn writes_shared_disks(&self) -> bool {
        self.disks.iter().any(|disk| !disk.read_only && (!disk.is_own() || self.storage == Storage::Shared))
    }

    /// Whether it only runs as long as the lease of its host lasts.
    #[must_use]
    pub fn is_fenced(&self) -> bool {
        let can_restart = !self.has_local_disks() || self.checkpoint_seconds.is_some();
        self.on_host_loss.map_or(can_restart, |policy| policy == HostLoss::Restart)
    }

    /// What it occupies on its host while it runs.
    pub(crate) fn resources(&self) -> Resources {
        let disks = self.disks.iter().filter(|_| self.storage == Storage::Local);
        let disk = disks.map(|disk| u64::from(disk.size)).sum();
        Resources { memory: self.memory.into(), cpus: self.cpus.into(), disk, gpus: self.gpus.into() }
    }

    /// Returns a sentence for each invalid field.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        let mut check = |valid: bool, problem: String| {
            if !valid {
                problems.push(problem);
            }
        };
        check(MEMORY.contains(&self.memory), format!("memory: {} to {} (MiB)", MEMORY.start(), MEMORY.end()));
        check(CPUS.contains(&self.cpus), format!("cpus: {} to {}", CPUS.start(), CPUS.end()));
        check(self.disks.len() <= DISKS, format!("disks: at most {DISKS}"));
        check(!self.kernel.is_empty() || !self.disks.is_empty(), "a machine needs a disk or a kernel to start".into());
        let images =
            self.disks.iter().flat_map(|disk| [("disks.image", &disk.image), ("disks.template", &disk.template)]);
        let files = images.chain([("kernel", &self.kernel), ("initrd", &self.initrd)]);
        for (field, file) in files.filter(|(_, file)| !file.is_empty()) {
            check(is_inside(file), format!("{field}: '{}' is not a file in the image folder", file.escape_debug()));
        }
        let needs_kernel = !self.initrd.is_empty() || !self.command_line.is_empty();
        check(!needs_kernel || !self.kernel.is_empty(), "initrd and commandLine need a kernel".into());
        let line = &self.command_line;
        check(
            line.len() <= COMMAND_LINE && !line.chars().any(char::is_control),
            format!("commandLine: at most {COMMAND_LINE} bytes on one line"),
        );
        check(self.gpus <= GPUS, format!("gpus: at most {GPUS}"));
        check(self.ports.len() <= PORTS && !self.ports.contains(&0), format!("ports: at most {PORTS}, from 1"));
        check(self.ports.is_empty() || self.network == Network::User, "ports need the network 'user'".into());
        check(self.max_downtime_ms.is_none_or(|ms| (1..=60_000).contains(&ms)), "maxDowntimeMs: 1 to 60000".into());
        check(self.checkpoint_seconds != Some(0), "checkpointSeconds: at least 1".into());
        let bytes = serde_json::to_vec(self).map_or(0, |json| json.len());
        check(bytes <= BYTES, format!("all fields, with cloudInit and input, have {bytes} bytes: at most {BYTES}"));
        let disks = self.disks.iter().enumerate();
        problems.extend(disks.filter_map(|(index, disk)| Some(format!("disks[{index}]: {}", disk.problem()?))));
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_stay_inside_of_their_folder() {
        let of = |image: &str| Spec {
            memory: 64,
            cpus: 1,
            disks: vec![Disk { image: image.into(), ..Disk::default() }],
            ..Spec::default()
        };
        for good in ["a.qcow2", "team/a b.raw", "..a", "größe.img"] {
            assert_eq!(of(good).problems(), [""; 0], "{good}");
        }
        for bad in ["", "/etc/shadow", "../a", "a/../../b", "a//b", "a/", "./a", ".nova/disks/1/0.raw", "a\nb"] {
            assert_eq!(of(bad).problems().len(), 1, "{bad}");
        }
    }

    #[test]
    fn each_wrong_field_is_named() {
        let spec = Spec { memory: 1, cpus: 0, initrd: "i".into(), command_line: "a\n".into(), ..Spec::default() };
        let problems = spec.problems().join("; ");
        for field in ["memory", "cpus", "a disk or a kernel", "need a kernel", "commandLine"] {
            assert!(problems.contains(field), "{field}: {problems}");
        }
        assert!(serde_json::from_str::<Spec>(r#"{"memory": 64, "cpu": 1}"#).unwrap_err().to_string().contains("`cpu`"));
    }
}
