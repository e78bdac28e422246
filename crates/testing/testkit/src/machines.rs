//! Hosts of virtual machines, and small guests for them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::{Error, Launch, Nova, Process, Readiness, Result, free_port};

/// Longest wait until a host is ready. The first one may download QEMU.
const START: Duration = Duration::from_secs(120);

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

fn run(command: &mut Command) -> Result<String> {
    let what = format!("{command:?}");
    let output = command.output().map_err(|source| Error::Spawn { name: what.clone(), source })?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
    }
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    Err(Error::Command { what, status: output.status.to_string(), output: said })
}

/// A machine of 8 MiB that prints `count 1`, `count 2` and so on, 20 times a second.
#[derive(Clone, Copy, Debug)]
pub enum Guest {
    /// It switches itself off at this number, if that is not 0.
    Counter(u32),
    /// It writes record n to sector n of its first disk before it prints n. It also rewrites this number of MiB each time, in
    /// addition to 8 MiB that it needs.
    Writer(u32),
    /// Linux instead, with an `initrd` beside the kernel. It needs 128 MiB, and runs its user data as a script.
    Linux,
}

impl Guest {
    /// Builds the kernel.
    ///
    /// # Errors
    /// When there is no C compiler.
    pub fn build(self, kernel: &Path) -> Result<()> {
        let (source, define) = match self {
            Self::Counter(limit) => ("examples/machines/counter.s", format!("-Wa,--defsym,LIMIT={limit}")),
            Self::Writer(dirty) => ("crates/testing/testkit/guests/writer.c", format!("-DDIRTY={dirty}")),
            Self::Linux => {
                let built = PathBuf::from(run(&mut Command::new(root().join("scripts/linux-guest.sh")))?);
                let copy = |name, to: &Path| run(Command::new("cp").arg(built.join(name)).arg(to)).map(drop);
                return copy("vmlinuz", kernel).and(copy("initrd", &kernel.with_file_name("initrd")));
            }
        };
        let flags = "-m32 -O1 -ffreestanding -fno-pic -fno-stack-protector -fno-asynchronous-unwind-tables -mno-sse -nostdlib \
                     -static -no-pie -Wl,-e,start,-Ttext=0x100000,--section-start=.note=0x180000,--build-id=none";
        let mut gcc = Command::new("gcc");
        gcc.args(flags.split_whitespace()).arg(define).arg("-o").arg(kernel).arg(root().join(source));
        run(&mut gcc).map(drop)
    }
}

/// A host of machines. Its machines are killed with it when this is dropped.
#[derive(Debug)]
pub struct MachineHost {
    /// The service.
    pub process: Process,
    data: PathBuf,
}

impl MachineHost {
    /// Starts a host with the images in `dir/images`, and waits until it is ready. `settings` are written as `name=value`.
    ///
    /// # Errors
    /// When QEMU is missing, or the host does not become ready.
    pub async fn start(
        nova: &Nova,
        dir: &Path,
        name: &str,
        coordinators: &[String],
        settings: &[String],
    ) -> Result<Self> {
        let (port, data) = (free_port()?, dir.join(name));
        let own = [
            format!("name={name}"),
            format!("coordinators={coordinators:?}"),
            format!("qemu={}", run(&mut Command::new(root().join("scripts/qemu.sh")))?),
            format!("images={}", dir.join("images").display()),
            "cpus=1000".into(),
            format!("data={}", data.display()),
            format!("observe=127.0.0.1:{port}"),
        ];
        let settings = own.iter().chain(settings).flat_map(|setting| ["--set", setting]);
        let process = Process::spawn(Launch {
            name: name.to_owned(),
            program: nova.path().to_owned(),
            args: ["serve", "machines"].into_iter().chain(settings).map(Into::into).collect(),
            env: Vec::new(),
            dir: dir.to_owned(),
            readiness: Readiness::Http(format!("http://127.0.0.1:{port}")),
        })?;
        let mut host = Self { process, data };
        host.process.ready(START).await?;
        Ok(host)
    }

    /// Kills the service, and starts it again. Its machines go on.
    ///
    /// # Errors
    /// When it does not become ready.
    pub async fn restart(&mut self) -> Result<()> {
        self.process.kill();
        self.process.start()?;
        self.process.ready(START).await.map(drop)
    }

    /// The directories of its machines.
    #[must_use]
    pub fn machines(&self) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(&self.data).into_iter().flatten().filter_map(std::result::Result::ok);
        entries.map(|entry| entry.path()).filter(|path| path.is_dir() && !path.ends_with("disks")).collect()
    }

    /// The QEMU processes of its machines.
    #[must_use]
    pub fn copies(&self) -> Vec<Pid> {
        let pids = self.machines().into_iter().filter_map(|dir| std::fs::read_to_string(dir.join("pid")).ok());
        let pids = pids.filter_map(|pid| Pid::from_raw(pid.trim().parse().ok()?));
        pids.filter(|pid| Path::new("/proc").join(pid.as_raw_nonzero().to_string()).join("exe").exists()).collect()
    }

    /// Sends a signal to the QEMU processes of its machines, and returns those that had not ended by themselves.
    pub fn signal(&self, signal: Signal) -> Vec<Pid> {
        self.copies().into_iter().filter(|pid| kill_process(*pid, signal).is_ok()).collect()
    }
}

impl Drop for MachineHost {
    fn drop(&mut self) {
        self.process.kill();
        self.signal(Signal::KILL);
    }
}
