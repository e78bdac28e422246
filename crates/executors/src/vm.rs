//! The argument and the result of a task of the kind `vm`, which workers carry out with the hosts of machines.

use bytes::Bytes;
use nova_vm_lifecycle::{Disk, HostLoss, Network, Spec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use serde_json::value::RawValue;

use crate::arguments::Fields;
use crate::{Failure, Task};

/// Length of the console in the output, in bytes.
const CONSOLE: usize = 64 << 10;
/// The same in the detail of an error.
const CONSOLE_OF_ERROR: usize = 1 << 10;
/// Beginnings of the lines with which a machine hands out its result.
const OUTPUT: &str = "nova-output:";
const EXIT: &str = "nova-exit:";
/// The exit code follows this code of an error.
const EXIT_ERROR: &str = "vm.exit";

/// A machine, and what ends it.
#[derive(Debug)]
pub struct Argument {
    /// Its hardware.
    pub spec: Spec,
    /// A text in its console.
    pub until: Option<String>,
    /// A port that accepts connections.
    pub until_port: Option<u16>,
}

fn number(fields: &mut Fields<'_>, name: &str) -> Result<Option<u32>, Failure> {
    Ok(fields.whole(name, u32::MAX.into())?.map(|number| number as u32))
}

fn or_default<T: DeserializeOwned + Default>(fields: &mut Fields<'_>, name: &str) -> Result<T, Failure> {
    let Some(value) = fields.value(name)? else { return Ok(T::default()) };
    serde_json::from_value(value).map_err(|error| fields.bad(format!("'{name}': {error}")))
}

/// Reads the argument.
///
/// # Errors
/// `task.bad_argument`, if a field is not valid.
pub fn argument(task: &Task) -> Result<Argument, Failure> {
    let mut all = Fields::of(task)?;
    let fields = &mut all;
    let (until, until_port) = (fields.text("until")?, fields.whole("untilPort", u16::MAX.into())?.map(|it| it as u16));
    let disks = fields.list("disks")?.unwrap_or_default();
    let network: Option<Network> = or_default(fields, "network")?;
    let spec = Spec {
        memory: number(fields, "memory")?.ok_or_else(|| fields.missing("memory"))?,
        cpus: number(fields, "cpus")?.unwrap_or(1),
        gpus: number(fields, "gpus")?.unwrap_or(0),
        disks: disks.into_iter().map(|raw| disk(fields.item("disks", raw)?)).collect::<Result<_, _>>()?,
        storage: or_default(fields, "storage")?,
        kernel: or_default(fields, "kernel")?,
        initrd: or_default(fields, "initrd")?,
        command_line: or_default(fields, "commandLine")?,
        network: network.or(until_port.map(|_| Network::User)).unwrap_or_default(),
        ports: until_port.into_iter().collect(),
        cloud_init: or_default(fields, "cloudInit")?,
        input: fields.take("input").map(|raw| raw.get().to_owned()).unwrap_or_default(),
        placement: or_default(fields, "placement")?,
        migrate: or_default(fields, "migrate")?,
        max_downtime_ms: number(fields, "maxDowntimeMs")?,
        // Like any task, it runs again if its place is lost.
        on_host_loss: Some(HostLoss::Restart),
        checkpoint_seconds: number(fields, "checkpointSeconds")?,
    };
    match spec.problems() {
        problems if problems.is_empty() => all.finish().map(|()| Argument { spec, until, until_port }),
        problems => Err(all.bad(problems.join("; "))),
    }
}

fn disk(mut all: Fields<'_>) -> Result<Disk, Failure> {
    let fields = &mut all;
    let disk = Disk {
        image: or_default(fields, "image")?,
        template: or_default(fields, "template")?,
        url: or_default(fields, "url")?,
        sha256: or_default(fields, "sha256")?,
        size: number(fields, "size")?.unwrap_or(0),
        format: or_default(fields, "format")?,
        read_only: or_default(fields, "readOnly")?,
    };
    all.finish().map(|()| disk)
}

/// The rest of the last complete line with this beginning.
fn last_line<'a>(console: &'a str, prefix: &str) -> Option<&'a str> {
    console.rsplit('\n').skip(1).find_map(|line| line.trim().strip_prefix(prefix)).map(str::trim)
}

fn tail(console: &str, bytes: usize) -> &str {
    &console[console.ceil_char_boundary(console.len().saturating_sub(bytes))..]
}

impl Argument {
    /// Whether a machine with this console has done its work.
    #[must_use]
    pub fn is_done(&self, console: &str) -> bool {
        last_line(console, EXIT).is_some() || self.until.as_ref().is_some_and(|text| console.contains(text))
    }
}

/// The result of a machine that has done its work.
///
/// # Errors
/// If its exit code is not 0, or its output is not JSON.
pub fn result(console: &str, host: &str) -> Result<Bytes, Failure> {
    #[derive(Serialize)]
    struct Output<'a> {
        console: &'a str,
        host: &'a str,
        output: Option<&'a RawValue>,
    }
    let failed = |code: String, message: String| {
        let detail = Some(json!({ "console": tail(console, CONSOLE_OF_ERROR) }).to_string().into());
        Failure { detail, ..Failure::permanent(code, message) }
    };
    let bad = |line, why: &dyn std::fmt::Display| {
        failed("vm.bad_output".into(), format!("the line '{line}' is not valid: {why}"))
    };
    let code: u8 = last_line(console, EXIT).unwrap_or("0").parse().map_err(|error| bad(EXIT, &error))?;
    if code != 0 {
        return Err(failed(format!("{EXIT_ERROR}.{code}"), format!("the machine has ended with the exit code {code}")));
    }
    let output = last_line(console, OUTPUT).map(serde_json::from_str).transpose();
    let json = output.and_then(|output| serde_json::to_vec(&Output { console: tail(console, CONSOLE), host, output }));
    json.map(Into::into).map_err(|error| bad(OUTPUT, &error))
}
