//! Measures what this host has.

use nova_vm_lifecycle::{Offer, Resources};
use tokio::process::Command;

use crate::config::Config;
use crate::error::{RunError, at};

pub(crate) async fn offer(config: &Config) -> Result<Offer, RunError> {
    let (system, disk) = (rustix::system::sysinfo(), rustix::fs::statvfs(&config.data).map_err(Into::into));
    let disk = disk.map_err(at(&config.data))?;
    // A quarter stays with the operating system and QEMU.
    let usual = |units: u64, bytes: u64| (units.saturating_mul(bytes) / 4 * 3) >> 20;
    let or = |set: u64, measured: u64| if set == 0 { measured } else { set };
    let cpus = or(config.cpus, std::thread::available_parallelism().map_or(1, |count| count.get() as u64));
    let memory = or(config.memory, usual(system.totalram, system.mem_unit.into()));
    let capacity = Resources {
        memory: (memory as f64 * config.memory_ratio) as u64,
        cpus: (cpus as f64 * config.cpu_ratio) as u64,
        disk: or(config.disk, usual(disk.f_blocks, disk.f_frsize)),
        gpus: config.gpus.len() as u64,
    };
    let (labels, zone) = (config.labels.clone(), config.zone.clone());
    Ok(Offer { capacity, labels, zone, platform: platform(config).await?, bridge: !config.bridge.is_empty() })
}

/// Version of QEMU without its patch level, accelerator and processor.
async fn platform(config: &Config) -> Result<String, RunError> {
    let output = Command::new(&config.qemu).arg("--version").output().await.map_err(at(&config.qemu))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.split_whitespace().find(|word| word.starts_with(|c: char| c.is_ascii_digit())).unwrap_or("0");
    let mut numbers = version.split('.').map(|number| number.parse::<u32>().unwrap_or(0));
    let (major, minor) = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
    if major < 9 {
        return Err(RunError::Old(format!("QEMU {version}")));
    }
    let processors = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let real = processors.lines().find_map(|line| Some(line.strip_prefix("model name")?.split_once(": ")?.1));
    let cpu = real.filter(|_| config.cpu() == "host").unwrap_or(config.cpu());
    Ok(format!("QEMU {major}.{minor} {} {cpu}", config.accelerator))
}

/// Whether processes have waited for processors or memory for more than the allowed share of the last minute.
pub(crate) fn is_under_pressure(config: &Config) -> bool {
    let read = |name| std::fs::read_to_string(format!("/proc/pressure/{name}")).unwrap_or_default();
    config.max_pressure > 0
        && ["cpu", "memory"].into_iter().any(|name| stalled(&read(name)) > config.max_pressure.into())
}

fn stalled(pressure: &str) -> f64 {
    pressure.split_whitespace().find_map(|word| word.strip_prefix("avg60=")?.parse().ok()).unwrap_or(0.0)
}

#[cfg(test)]
mod tests {
    #[test]
    fn pressure_is_the_share_of_the_last_minute_in_which_some_process_waited() {
        let file = "some avg10=80.00 avg60=41.50 avg300=9.00 total=1\nfull avg10=0.00 avg60=2.00 avg300=0.00 total=0\n";
        assert_eq!([file, ""].map(super::stalled), [41.5, 0.0]);
    }
}
