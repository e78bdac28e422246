//! The rules of machines, without QEMU.
#![allow(clippy::unwrap_used)]

mod fleet;
mod model;
mod simulation;

use nova_vm_lifecycle::{Host, Machine, Offer, Phase, Process, Purpose, Resources, Saved, Seen, Size, Spec, Step};

fn host(name: &str, memory: u64) -> Host {
    let offer = Offer { capacity: Resources { memory, cpus: 64, disk: 1_000, gpus: 1 }, ..Offer::default() };
    Host { name: name.into(), offer, epoch: 1, lease_ms: 10_000, ..Host::default() }
}

fn spec(memory: u32) -> Spec {
    Spec { memory, cpus: 1, kernel: "k".into(), ..Spec::default() }
}

fn runs(process: &Process) -> bool {
    matches!(process.phase, Phase::Runs | Phase::Sends(_) | Phase::Unsent(..))
}

/// The fake driver: carries out a step at once, and returns the report that follows.
fn drive(machine: &Machine, step: Step, process: &mut Option<Process>) -> Option<Seen> {
    let phase = match step {
        Step::Wait | Step::Forget => return None,
        Step::Report(seen) => return Some(seen),
        Step::Kill => return process.take().and(None),
        Step::Start(instance) => return process.replace(Process { instance, phase: Phase::Ready }).and(None),
        Step::Listen(instance) => {
            return process.replace(Process { instance, phase: Phase::Listens("x".into()) }).and(None);
        }
        Step::Save(job) => {
            let platform = process.as_mut().map(|it| it.phase = Phase::Left(job.number)).map(|()| String::new());
            process.take_if(|_| !matches!(job.purpose, Purpose::Snapshot(_)));
            let size = Size { memory: machine.spec.memory, cpus: 1, disks: Vec::new() };
            return Some(Seen::Saved(Saved {
                number: job.number,
                platform,
                size,
                has_disks: true,
                ..Saved::default()
            }));
        }
        Step::Continue | Step::StopSending => Phase::Runs,
        Step::Send(number, _) => Phase::Sends(number),
    };
    process.as_mut().unwrap().phase = phase;
    None
}

#[test]
fn stored_records_keep_all_their_fields() {
    let stored = include_str!("format-1.json");
    let read: (Machine, Host) = serde_json::from_str(stored).unwrap();
    assert_eq!(serde_json::json!(read), stored.parse::<serde_json::Value>().unwrap());
}
