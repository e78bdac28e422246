//! `vm`: runs a virtual machine as a task.
//!
//! The machine is a record that its host acts on, so it can move while the task waits. All attempts of a visit share it: if the
//! worker dies, the next attempt waits for the same machine.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use nova_client::Coordinators;
use nova_client::machines::console_id;
use nova_client::records::{Key, RecordError, Records};
use nova_executors::vm::{Argument, argument, result};
use nova_executors::{Executor, Failure, Task};
use nova_payloads::{Owner, Payloads};
use nova_vm_lifecycle::{Machine, State, Wanted};
use tokio_util::sync::CancellationToken;

/// Length of the end of the console in which the result is searched, in bytes.
const CONSOLE: usize = 1 << 20;
/// Interval between two looks at the machine and its console.
const LOOK: Duration = Duration::from_millis(500);
/// Longest wait for the last output from a host that the machine has left.
const HANDOVER: Duration = Duration::from_secs(10);

/// Runs tasks of the kind `vm`.
pub(crate) struct Machines {
    coordinators: Coordinators,
    payloads: Payloads,
}

impl Machines {
    pub(crate) fn new(coordinators: &Coordinators, payloads: Payloads) -> Self {
        Self { coordinators: coordinators.clone(), payloads }
    }
}

/// The end of a console, as far as it was read.
#[derive(Default)]
struct Console {
    bytes: Vec<u8>,
    after: String,
}

struct Attempt<'a> {
    task: &'a Task,
    argument: Argument,
    key: Key,
    records: Records<Machine>,
    payloads: &'a Payloads,
}

impl Attempt<'_> {
    /// Creates the machine, unless an earlier attempt has done that.
    async fn create(&self) -> Result<(), RecordError> {
        loop {
            self.records.refresh().await?;
            match self.records.get(&self.key) {
                Some(machine) if machine.wanted != Wanted::Deleted => return Ok(()),
                // An earlier attempt has failed, and its machine is about to disappear.
                Some(_) => {}
                None => {
                    let new =
                        Machine::new(format!("{:032x}", rand::random::<u128>()), self.argument.spec.clone(), None);
                    let (execution, task) = (self.task.execution.to_string(), self.task.idempotency_key.to_string());
                    self.records.swap(&self.key, None, Some(Machine { execution, task, ..new })).await?;
                }
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Reads further output, until it says that the machine has done its work. Returns whether it does.
    async fn read(&self, machine: &Machine, console: &mut Console) -> Result<bool, Failure> {
        let owner = Owner { namespace: &self.key.0, execution: &console_id(machine) };
        while let (parts, Some(next)) = self.payloads.read_log(owner, &console.after).await.map_err(unavailable)? {
            console.bytes.drain(..console.bytes.len().saturating_sub(CONSOLE));
            console.bytes.extend(parts.concat());
            console.after = next;
            if self.argument.is_done(&String::from_utf8_lossy(&console.bytes)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn wait(&self) -> Result<Bytes, Failure> {
        self.create().await.map_err(unavailable)?;
        let (mut console, mut stopped) = (Console::default(), None);
        loop {
            let machine = self.records.get(&self.key).filter(|machine| machine.wanted != Wanted::Deleted);
            let machine = machine.ok_or_else(|| Failure::permanent("vm.failed", "somebody has deleted the machine"))?;
            let has_ended = match machine.state {
                State::Failed if machine.host.is_empty() => {
                    return Err(Failure::retryable("vm.no_host", &machine.message));
                }
                State::Failed => {
                    return Err(Failure::retryable("vm.failed", format!("{}: {}", machine.host, machine.message)));
                }
                State::Stopped => {
                    machine.left_behind.is_empty() || stopped.get_or_insert_with(Instant::now).elapsed() > HANDOVER
                }
                State::Pending | State::Running | State::Suspended => false,
            };
            if has_ended {
                // A former host may have stored a part that belongs before those that were read.
                console = Console::default();
            }
            let is_done = self.read(&machine, &mut console).await? || !machine.ports.is_empty();
            if has_ended && !is_done && (self.argument.until.is_some() || self.argument.until_port.is_some()) {
                return Err(Failure::retryable(
                    "vm.failed",
                    "the machine was switched off before its condition was met",
                ));
            }
            if is_done || has_ended {
                return result(&String::from_utf8_lossy(&console.bytes), &machine.host);
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    async fn delete(&self) {
        let deleting = async {
            self.records.refresh().await?;
            self.records.change(&self.key, |machine| machine.want(Wanted::Deleted)).await
        };
        if let Err(error) = deleting.await
            && !matches!(error, RecordError::Missing)
        {
            tracing::warn!(machine = self.key.1, %error, "the machine of a task stays until its execution ends");
        }
    }
}

fn unavailable(error: impl std::fmt::Display) -> Failure {
    Failure::retryable("vm.unavailable", error.to_string())
}

#[async_trait]
impl Executor for Machines {
    fn kinds(&self) -> Vec<&'static str> {
        vec!["vm"]
    }

    fn hands_over(&self) -> bool {
        true
    }

    fn stores_argument(&self) -> bool {
        true
    }

    async fn run(&self, task: &Task, stop: &CancellationToken) -> Result<Bytes, Failure> {
        let argument = argument(task)?;
        if !self.payloads.is_open() {
            return Err(unavailable("the result of a machine is in its console, which needs the setting object_store"));
        }
        // The same for all attempts, and a valid name.
        let name = task.idempotency_key.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        let key = (task.namespace.to_string(), format!("task-{}", name.trim_matches('-')));
        let records = Records::mentioning(self.coordinators.clone(), &task.idempotency_key);
        let attempt = Attempt { task, argument, key, records, payloads: &self.payloads };
        let result = tokio::select! {
            biased;
            _ = stop.run_until_cancelled(attempt.records.follow()) => {
                Err(Failure::permanent("cancelled", "the attempt was stopped"))
            }
            result = attempt.wait() => result,
        };
        // Another attempt continues with the machine if only this worker leaves or has a problem.
        let is_handed_over = task.handed_over.as_ref().is_some_and(CancellationToken::is_cancelled);
        if !matches!(&result, Err(failure) if is_handed_over || failure.code == "vm.unavailable") {
            attempt.delete().await;
        }
        result
    }
}
