//! `nova vm`.

mod hosts;

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::args::{CreateVm, Format, Vm};
use crate::ask::confirm;
use crate::error::Failed;
use crate::print::{self, text};
use crate::rest::{Rest, segment};

/// Interval between two looks at a machine that changes.
const LOOK: Duration = Duration::from_millis(100);

/// The route of a machine.
pub fn path(name: &str, action: &str) -> Result<String, Failed> {
    Ok(format!("/machines/{}{action}", segment(name)?))
}

/// A machine that a command acts on.
struct Target<'a> {
    rest: &'a Rest,
    name: String,
    format: Format,
}

/// `nova vm`.
pub async fn run(rest: &Rest, vm: Vm, format: Format) -> Result<(), Failed> {
    let target = |name| Target { rest, name, format };
    match vm {
        Vm::Create(create) => {
            rest.send(rest.request(Method::POST, "/machines").json(&request(&create)?)).await?;
            target(create.machine.name).wait(has_started).await
        }
        Vm::List => list(rest, format).await,
        Vm::Show(machine) => show(&rest.get(&path(&machine.name, "")?).await?, format),
        Vm::Console { machine, follow } => console(rest, &machine.name, follow).await,
        Vm::Start(machine) | Vm::Resume(machine) => target(machine.name).act("/start", json!({}), has_started).await,
        Vm::Stop(machine) => target(machine.name).act("/stop", json!({}), |it| it["state"] == "stopped").await,
        Vm::Suspend(machine) => target(machine.name).act("/suspend", json!({}), |it| it["state"] == "suspended").await,
        Vm::Snapshot { machine, snapshot, delete } => target(machine.name).snapshot(&snapshot, delete).await,
        Vm::Restore { machine, snapshot, yes } => {
            confirm(&format!("Discard what {} has written since the snapshot {snapshot}?", machine.name), yes)?;
            target(machine.name).act("/restore", json!({ "snapshot": snapshot }), has_started).await
        }
        Vm::Clone { machine, snapshot, copy } => {
            target(machine.name).post("/clone", json!({ "name": copy, "snapshot": snapshot })).await?;
            target(copy).wait(has_started).await
        }
        Vm::Resize { machine, memory, cpus, disks } => {
            let (it, disks) = (target(machine.name), BTreeMap::from_iter(disks));
            let resized = it.post("/resize", json!({ "memory": memory, "cpus": cpus, "disks": disks })).await?;
            it.say(&resized, "has its new size at the next start")
        }
        Vm::Migrate { machine, cancel: true, .. } => target(machine.name).delete("/migrate", "stays where it is").await,
        Vm::Migrate { machine, to, .. } => {
            let it = target(machine.name);
            let before = it.post("/migrate", json!({ "to": to })).await?;
            it.wait(|now| now["host"] != before["host"] && has_started(now)).await
        }
        Vm::Delete { machine, yes } => {
            confirm(&format!("Switch off {}, and delete it with its own disks and its snapshots?", machine.name), yes)?;
            target(machine.name).delete("", "is being deleted").await
        }
        Vm::Hosts => hosts::list(rest, format).await,
        Vm::Drain(drain) => hosts::drain(rest, &drain, format).await,
        Vm::RemoveHost { host } => hosts::remove(rest, &host).await,
    }
}

/// It may already have switched itself off.
fn has_started(machine: &Value) -> bool {
    machine["state"] == "running" || machine["state"] == "stopped"
}

/// What a machine does, as the rest of a sentence that begins with its name.
pub fn condition(machine: &Value) -> String {
    let [state, host, waiting, to] = ["state", "host", "waitingFor", "movingTo"].map(|field| text(machine, field));
    match &*state {
        _ if !waiting.is_empty() => format!("waits for a host: {waiting}"),
        _ if !to.is_empty() => format!("moves from {host} to {to}"),
        "running" => format!("runs on {host}"),
        "failed" => "has failed".into(),
        state => format!("is {state}"),
    }
}

impl Target<'_> {
    async fn post(&self, action: &str, body: Value) -> Result<Value, Failed> {
        Ok(self.rest.send(self.rest.request(Method::POST, &path(&self.name, action)?).json(&body)).await?.1)
    }

    async fn delete(&self, part: &str, result: &str) -> Result<(), Failed> {
        self.say(&self.rest.send(self.rest.request(Method::DELETE, &path(&self.name, part)?)).await?.1, result)
    }

    fn say(&self, machine: &Value, result: &str) -> Result<(), Failed> {
        if !print::machine(machine, self.format)? {
            println!("{} {result}", self.name);
        }
        Ok(())
    }

    async fn act(&self, action: &str, body: Value, is_done: fn(&Value) -> bool) -> Result<(), Failed> {
        self.post(action, body).await?;
        self.wait(is_done).await
    }

    /// Waits until the machine has settled, and fails unless it has done what was asked.
    async fn settled(&self, is_done: impl Fn(&Value) -> bool) -> Result<Value, Failed> {
        loop {
            let now = self.rest.get(&path(&self.name, "")?).await?;
            let is_busy = now["state"] == "pending" || now["moving"] == true || now["saving"] == true;
            if is_done(&now) {
                return Ok(now);
            }
            if !is_busy || now["waitingFor"].is_string() {
                let why = now["message"].as_str().map(|why| format!(": {why}")).unwrap_or_default();
                let still = if now["state"] == "running" { " still" } else { "" };
                return Err(Failed::Refused(format!("{}{still} {}{why}", self.name, condition(&now))));
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    async fn wait(&self, is_done: impl Fn(&Value) -> bool) -> Result<(), Failed> {
        let machine = self.settled(is_done).await?;
        self.say(&machine, &condition(&machine))
    }

    async fn snapshot(&self, name: &str, delete: bool) -> Result<(), Failed> {
        if delete {
            return self
                .delete(&format!("/snapshots/{}", segment(name)?), &format!("no longer has the snapshot {name}"))
                .await;
        }
        self.post("/snapshots", json!({ "snapshot": name })).await?;
        let has = |it: &Value| it["snapshots"].as_array().into_iter().flatten().any(|it| it["name"] == name);
        self.say(&self.settled(has).await?, &format!("has the snapshot {name}"))
    }
}

fn request(create: &CreateVm) -> Result<Value, Failed> {
    let mut request = json!(create);
    let [affinity, apart, spread] =
        [&create.affinity, &create.anti_affinity, &create.spread].map(|it| it.as_deref().unwrap_or(""));
    let labels = BTreeMap::from_iter(create.labels.clone());
    request["placement"] = json!({ "labels": labels, "affinity": affinity, "antiAffinity": apart, "spread": spread });
    if let Some(file) = &create.cloud_init {
        let not_text = |_| Failed::Usage(format!("{} is not UTF-8: save it as UTF-8", file.display()));
        let text = String::from_utf8(crate::files::read(file)?).map_err(not_text)?;
        // Scripts do not run with the line ends of Windows.
        request["cloudInit"] = text.replace("\r\n", "\n").into();
    }
    Ok(request)
}

/// All machines of the namespace.
pub async fn all(rest: &Rest) -> Result<Vec<Value>, Failed> {
    let (mut machines, mut next) = (Vec::new(), Some(String::new()));
    while let Some(after) = next {
        let (_, page) = rest.send(rest.request(Method::GET, "/machines").query(&[("after", after)])).await?;
        let page = rest.with_list(page, "machines")?;
        machines.extend(page["machines"].as_array().into_iter().flatten().cloned());
        next = page["next"].as_str().map(str::to_owned);
    }
    Ok(machines)
}

async fn list(rest: &Rest, format: Format) -> Result<(), Failed> {
    let body = json!({ "machines": all(rest).await? });
    if !print::machine(&body, format)? {
        let rows = print::rows(&body["machines"], &["name", "state", "host", "movingTo", "message"]);
        print::list(&["name", "state", "host", "moving to", "note"], rows, format);
    }
    Ok(())
}

fn show(machine: &Value, format: Format) -> Result<(), Failed> {
    if print::machine(machine, format)? {
        return Ok(());
    }
    let ports = machine["ports"].as_object().into_iter().flatten();
    let ports: Vec<_> = ports.map(|(port, address)| format!("{port} at {}", print::inline(address))).collect();
    let field = |name| (name, text(machine, name));
    print::fields(&[
        field("name"),
        field("state"),
        field("wanted"),
        field("host"),
        ("moving to", text(machine, "movingTo")),
        ("bytes left", text(machine, "remainingBytes")),
        ("waits", text(machine, "waitingFor")),
        field("message"),
        field("execution"),
        ("ports", ports.join(", ")),
        field("hardware"),
    ]);
    let snapshots =
        (["snapshot", "at", "with memory"], print::rows(&machine["snapshots"], &["name", "at", "hasMemory"]));
    let events = (["at", "event", "detail"], print::rows(&machine["events"], &["at", "type", "detail"]));
    for (headings, rows) in [snapshots, events].into_iter().filter(|(_, rows)| !rows.is_empty()) {
        println!();
        print::table(&headings, rows);
    }
    Ok(())
}

async fn console(rest: &Rest, name: &str, follow: bool) -> Result<(), Failed> {
    let path = path(name, "/console")?;
    let mut after = String::new();
    loop {
        let request = rest.request(Method::GET, &path).query(&[("after", &after)]);
        let (_, part) = rest.send(request).await?;
        let mut out = std::io::stdout().lock();
        let written = out.write_all(text(&part, "text").as_bytes()).and_then(|()| out.flush());
        written.map_err(|error| Failed::Usage(format!("the output cannot be written: {error}")))?;
        drop(out);
        match part["next"].as_str() {
            Some(next) => next.clone_into(&mut after),
            None if follow => tokio::time::sleep(LOOK).await,
            None => return Ok(()),
        }
    }
}
