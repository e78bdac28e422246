//! The command line of QEMU.

use nova_vm_lifecycle::{Machine, Network};
use serde_json::json;

use crate::config::Config;
use crate::error::FileError;
use crate::process::{CONSOLE, Directory, PID, SOCKET};
use crate::store::Image;

/// The machine model. It decides about the virtual hardware, so it must be the same at both ends of a migration.
const MODEL: &str = "pc-q35-9.0";
/// System calls that the processes of machines must not use.
const SANDBOX: &str = "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny";

/// A process to start.
pub(crate) struct Launch<'a> {
    pub name: &'a str,
    pub machine: &'a Machine,
    pub instance: u64,
    /// Epoch of the lease that it runs under.
    pub epoch: u64,
    pub disks: Vec<Image>,
    /// PCI addresses.
    pub gpus: Vec<String>,
}

impl Launch<'_> {
    /// Name of its network interface on the host, which can have 15 bytes.
    pub(super) fn tap(&self) -> String {
        format!("nv{:.9}{:04x}", self.machine.id, self.instance as u16)
    }

    /// Writes the files that the arguments refer to.
    pub(super) fn write_files(&self, dir: &Directory) -> Result<(), FileError> {
        let spec = &self.machine.spec;
        if !spec.cloud_init.is_empty() {
            let identity = json!({ "instance-id": self.machine.id, "local-hostname": self.name });
            dir.write("cidata/meta-data", &identity.to_string())?;
            dir.write("cidata/user-data", &spec.cloud_init)?;
        }
        if spec.input.is_empty() { Ok(()) } else { dir.write("input", &spec.input) }
    }

    pub(super) fn arguments(&self, config: &Config) -> Vec<String> {
        let spec = &self.machine.spec;
        let mut all: Vec<String> = Vec::new();
        let mut add = |parts: &[&str]| all.extend(parts.iter().map(|&part| part.to_owned()));
        add(&["-name", self.name, "-machine", MODEL, "-accel", &config.accelerator, "-cpu", config.cpu()]);
        add(&["-m", &spec.memory.to_string(), "-smp", &spec.cpus.to_string()]);
        add(&["-nodefaults", "-no-user-config", "-display", "none", "-S", "-sandbox", SANDBOX]);
        // Names of files are relative to the directory of the process, because QEMU gives commas a meaning.
        add(&["-pidfile", PID, "-qmp", &format!("unix:{SOCKET},server=on,wait=off")]);
        add(&["-chardev", &format!("file,id=console,path={CONSOLE},append=on"), "-serial", "chardev:console"]);
        // A kernel that is started directly would do the same again.
        if !spec.kernel.is_empty() {
            add(&["-no-reboot"]);
        }
        for (option, file) in [("-kernel", &spec.kernel), ("-initrd", &spec.initrd)] {
            if !file.is_empty() {
                add(&[option, &config.images.join(file).to_string_lossy()]);
            }
        }
        if !spec.command_line.is_empty() {
            add(&["-append", &spec.command_line]);
        }
        for (number, (image, disk)) in self.disks.iter().zip(&spec.disks).enumerate() {
            let file = json!({ "driver": "file", "filename": image.path.to_string_lossy() });
            let (node, driver) = (format!("disk{number}"), image.format.name());
            let device = json!({
                "driver": driver, "node-name": node, "read-only": disk.read_only, "discard": "unmap", "file": file
            });
            add(&["-blockdev", &device.to_string(), "-device", &format!("virtio-blk-pci,drive={node},werror=report")]);
        }
        if !spec.cloud_init.is_empty() {
            add(&["-blockdev", "driver=vvfat,node-name=cidata,dir=cidata,label=CIDATA,read-only=on"]);
            add(&["-device", "virtio-blk-pci,drive=cidata"]);
        }
        if !spec.input.is_empty() {
            add(&["-fw_cfg", "name=opt/novaflow/input,file=input"]);
        }
        for address in &self.gpus {
            add(&["-device", &format!("vfio-pci,host={address}")]);
        }
        if let Some(network) = self.network(config) {
            // An address that is locally administered, and the same on every host.
            let digits = (0..5).filter_map(|byte| self.machine.id.get(2 * byte..2 * byte + 2));
            let mac = digits.fold("02".to_owned(), |mac, byte| format!("{mac}:{byte}"));
            add(&["-netdev", &network, "-device", &format!("virtio-net-pci,netdev=net0,mac={mac},romfile=")]);
        }
        all
    }

    fn network(&self, config: &Config) -> Option<String> {
        let spec = &self.machine.spec;
        let forward = |all, port| format!("{all},hostfwd=tcp:{}:0-:{port}", config.address);
        match spec.network {
            Network::None => None,
            Network::User => Some(spec.ports.iter().fold("user,id=net0".into(), forward)),
            Network::Bridge => Some(format!("tap,id=net0,ifname={},script=no,downscript=no", self.tap())),
        }
    }
}
