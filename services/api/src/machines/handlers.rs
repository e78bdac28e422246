//! Routes of virtual machines.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use nova_client::machines::{console_id, host_key};
use nova_client::records::Key;
use nova_payloads::Owner;
use nova_vm_lifecycle::{Cause, Machine, Refused, Size, Spec, Wanted};
use serde::Deserialize;

use super::bodies::{
    CloneBody, ConsoleBody, MachineBody, MachineEventBody, MachineList, MigrateBody, NewMachineBody, PlacementBody,
    ResizeBody, SnapshotBody, SnapshotNameBody,
};
use super::{Machines, conflict, problem};
use crate::handlers::body;
use crate::problem::Problem;
use crate::state::{App, Namespace};
use crate::view::moment;

/// Number of machines on a page.
const PAGE: usize = 200;

type Answer = Result<(StatusCode, Json<MachineBody>), Problem>;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct After {
    after: String,
}

fn bad_query(error: QueryRejection) -> Problem {
    Problem::bad_request(error.body_text())
}

fn invalid(what: String) -> Problem {
    Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", "a value is out of its limits").detail(what)
}

fn check_name(field: &str, name: &str) -> Result<(), String> {
    if nova_model::is_name(name) { Ok(()) } else { Err(format!("{field}: {}", nova_model::NAMES)) }
}

fn new_id() -> String {
    format!("{:032x}", rand::random::<u128>())
}

impl Machines {
    fn shown(&self, name: &str, machine: &Machine) -> MachineBody {
        let text = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
        let snapshots = machine.snapshots.iter().map(|(name, saved)| SnapshotBody {
            name: name.clone(),
            at: moment(saved.at_ms),
            has_memory: saved.platform.is_some(),
        });
        MachineBody {
            name: name.into(),
            state: machine.state,
            wanted: machine.wanted,
            host: text(&machine.host),
            moving: machine.migration.is_some() || (machine.request.is_some() && !machine.host.is_empty()),
            moving_to: machine.migration.as_ref().map(|migration| migration.to.clone()),
            remaining_bytes: self.progress(machine).map(|(_, remaining)| remaining),
            saving: machine.job.is_some(),
            waiting_for: None,
            message: text(&machine.message),
            generation: machine.generation,
            execution: text(&machine.execution),
            ports: machine.ports.clone(),
            // User data often contains passwords.
            hardware: Spec { cloud_init: String::new(), input: String::new(), ..Spec::clone(&machine.spec) },
            snapshots: snapshots.collect(),
            events: None,
        }
    }

    async fn current(&self, key: &Key) -> Result<Arc<Machine>, Problem> {
        self.refresh().await?;
        self.records.get(key).ok_or_else(|| Problem::not_found(&format!("machine {}", key.1)))
    }

    /// Why no host can take a machine now. The controller makes the choice.
    fn no_host(&self, key: &Key, machine: &Machine) -> Option<String> {
        let mut fleet = self.fleet();
        fleet.target(key, machine).is_none().then(|| fleet.refusals(key, machine).to_string())
    }

    fn waiting_for(&self, key: &Key, machine: &Machine) -> Option<String> {
        if machine.is_unplaced() {
            return self.no_host(key, machine);
        }
        let host = self.hosts.get(&host_key(&machine.host)).filter(|host| host.lost && !host.off)?;
        let may_run = machine.grant.is_some() && !machine.spec.is_fenced();
        may_run.then(|| {
            format!("{0} is lost, and may still run it; if it is off: `nova vm drain {0} --is-off`", host.name)
        })
    }

    async fn add(&self, key: Key, machine: Machine) -> Answer {
        if let Some(why) = self.no_host(&key, &machine).filter(|_| self.records.get(&key).is_none()) {
            return Err(conflict("machine.no_host", why));
        }
        let (shown, id) = (self.shown(&key.1, &machine), machine.id.clone());
        let is_stored = self.records.swap(&key, None, Some(machine)).await.map_err(|error| problem(&key.1, error))?;
        // The answer may have been lost, and the controller may already have changed the record.
        match is_stored || self.records.get(&key).is_some_and(|stored| stored.id == id) {
            true => Ok((StatusCode::CREATED, Json(shown))),
            false => Err(conflict("machine.exists", format!("there is already a machine {}", key.1))),
        }
    }

    async fn change(&self, key: Key, change: &(dyn Fn(&mut Machine) -> Result<(), Refused> + Sync)) -> Answer {
        self.records.refresh().await?;
        let changed = self.records.change(&key, change).await;
        let machine = changed.map_err(|error| problem(&format!("machine {}", key.1), error))?;
        Ok((StatusCode::ACCEPTED, Json(self.shown(&key.1, &machine))))
    }
}

/// Create a virtual machine, and start it.
#[utoipa::path(post, path = "/api/v1/machines", tag = "machines", operation_id = "createMachine",
    request_body = NewMachineBody, responses((status = 201, body = MachineBody), (status = 409, body = Problem),
        (status = 422, body = Problem)))]
pub(crate) async fn create(State(app): State<App>, Namespace(namespace): Namespace, request: Bytes) -> Answer {
    let new: NewMachineBody = body::read(&request)?;
    check_name("name", &new.name).map_err(invalid)?;
    let mut fields = serde_json::to_value(&new)?;
    if let Some(fields) = fields.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    let spec: Spec = serde_json::from_value(fields).map_err(|error| invalid(error.to_string()))?;
    if let problems @ [_, ..] = &spec.problems()[..] {
        return Err(invalid(problems.join("; ")));
    }
    app.machines.refresh().await?;
    app.machines.add((namespace, new.name), Machine::new(new_id(), spec, new.host)).await
}

/// Virtual machines of the namespace.
#[utoipa::path(get, path = "/api/v1/machines", tag = "machines", operation_id = "machines",
    params(("after" = Option<String>, Query)), responses((status = 200, body = MachineList)))]
pub(crate) async fn list(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    query: Result<Query<After>, QueryRejection>,
) -> Result<Json<MachineList>, Problem> {
    let last = (namespace, query.map_err(bad_query)?.0.after);
    app.machines.records.refresh().await?;
    let page = app.machines.records.after(&last, PAGE).into_iter().filter(|(key, _)| key.0 == last.0);
    let machines: Vec<_> = page.map(|(key, machine)| app.machines.shown(&key.1, &machine)).collect();
    Ok(Json(MachineList { next: machines.get(PAGE - 1).map(|last| last.name.clone()), machines }))
}

/// A virtual machine.
#[utoipa::path(get, path = "/api/v1/machines/{name}", tag = "machines", operation_id = "machine",
    params(("name" = String, Path)),
    responses((status = 200, body = MachineBody), (status = 404, body = Problem)))]
pub(crate) async fn get(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
) -> Result<Json<MachineBody>, Problem> {
    let key = (namespace, name);
    let machine = app.machines.current(&key).await?;
    let events = machine.events.iter().cloned();
    let events = events.map(|it| MachineEventBody { at: moment(it.at_ms), kind: it.kind, detail: it.detail });
    let (events, waiting_for) = (Some(events.collect()), app.machines.waiting_for(&key, &machine));
    Ok(Json(MachineBody { events, waiting_for, ..app.machines.shown(&key.1, &machine) }))
}

/// Which hosts can take a virtual machine, and why the others cannot.
#[utoipa::path(get, path = "/api/v1/machines/{name}/placement", tag = "machines", operation_id = "machinePlacement",
    params(("name" = String, Path)),
    responses((status = 200, body = PlacementBody), (status = 404, body = Problem)))]
pub(crate) async fn placement(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
) -> Result<Json<PlacementBody>, Problem> {
    let key = (namespace, name);
    let machine = app.machines.current(&key).await?;
    let mut fleet = app.machines.fleet();
    let refused = fleet.refusals(&key, &machine).0.into_iter().map(|it| (it.host, it.reason)).collect();
    Ok(Json(PlacementBody { host: fleet.target(&key, &machine).map(|host| host.name.clone()), refused }))
}

/// Output of the serial port of a virtual machine, from all hosts on which it has run.
#[utoipa::path(get, path = "/api/v1/machines/{name}/console", tag = "machines", operation_id = "machineConsole",
    params(("name" = String, Path), ("after" = Option<String>, Query)),
    responses((status = 200, body = ConsoleBody), (status = 404, body = Problem)))]
pub(crate) async fn console(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    query: Result<Query<After>, QueryRejection>,
) -> Result<Json<ConsoleBody>, Problem> {
    let key = (namespace, name);
    let machine = app.machines.current(&key).await?;
    let owner = Owner { namespace: &key.0, execution: &console_id(&machine) };
    let (parts, next) = app
        .payloads
        .read_log(owner, &query.map_err(bad_query)?.0.after)
        .await
        .map_err(|error| crate::payloads::problem(&error))?;
    Ok(Json(ConsoleBody { text: String::from_utf8_lossy(&parts.concat()).into_owned(), next }))
}

/// Start a virtual machine that is off, or resume one that is suspended.
#[utoipa::path(post, path = "/api/v1/machines/{name}/start", tag = "machines", operation_id = "startMachine",
    params(("name" = String, Path)),
    responses((status = 202, body = MachineBody), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn start(State(app): State<App>, Namespace(namespace): Namespace, Path(name): Path<String>) -> Answer {
    app.machines.change((namespace, name), &|machine| machine.want(Wanted::Running)).await
}

/// Switch off a virtual machine, without asking its operating system.
#[utoipa::path(post, path = "/api/v1/machines/{name}/stop", tag = "machines", operation_id = "stopMachine",
    params(("name" = String, Path)),
    responses((status = 202, body = MachineBody), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn stop(State(app): State<App>, Namespace(namespace): Namespace, Path(name): Path<String>) -> Answer {
    app.machines.change((namespace, name), &|machine| machine.want(Wanted::Stopped)).await
}

/// Save the memory of a virtual machine, and free its host.
#[utoipa::path(post, path = "/api/v1/machines/{name}/suspend", tag = "machines", operation_id = "suspendMachine",
    params(("name" = String, Path)),
    responses((status = 202, body = MachineBody), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn suspend(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
) -> Answer {
    app.machines.change((namespace, name), &|machine| machine.want(Wanted::Suspended)).await
}

/// Switch off a virtual machine, and delete it with its own disks and its snapshots. Images stay.
#[utoipa::path(delete, path = "/api/v1/machines/{name}", tag = "machines", operation_id = "deleteMachine",
    params(("name" = String, Path)),
    responses((status = 202, body = MachineBody), (status = 404, body = Problem)))]
pub(crate) async fn delete(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
) -> Answer {
    app.machines.change((namespace, name), &|machine| machine.want(Wanted::Deleted)).await
}

/// Move a virtual machine to another host.
#[utoipa::path(post, path = "/api/v1/machines/{name}/migrate", tag = "machines", operation_id = "migrateMachine",
    params(("name" = String, Path)), request_body = MigrateBody,
    responses((status = 202, body = MachineBody), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn migrate(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    request: Bytes,
) -> Answer {
    let MigrateBody { to } = if request.is_empty() { MigrateBody::default() } else { body::read(&request)? };
    let (key, request) = ((namespace, name), |machine: &mut Machine| machine.request_move(to.clone(), Cause::User));
    let mut moving = Machine::clone(&*app.machines.current(&key).await?);
    if request(&mut moving).is_ok()
        && let Some(why) = app.machines.no_host(&key, &moving)
    {
        return Err(conflict("machine.no_host", why));
    }
    app.machines.change(key, &request).await
}

/// Abort the live migration of a virtual machine.
#[utoipa::path(delete, path = "/api/v1/machines/{name}/migrate", tag = "machines", operation_id = "cancelMachineMigration",
    params(("name" = String, Path)),
    responses((status = 202, body = MachineBody), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn cancel_migration(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
) -> Answer {
    app.machines.change((namespace, name), &Machine::cancel_move).await
}

/// Save the disks of a virtual machine, and its memory if it runs.
#[utoipa::path(post, path = "/api/v1/machines/{name}/snapshots", tag = "machines", operation_id = "snapshotMachine",
    params(("name" = String, Path)), request_body = SnapshotNameBody,
    responses((status = 202, body = MachineBody), (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn snapshot(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    request: Bytes,
) -> Answer {
    let SnapshotNameBody { snapshot } = body::read(&request)?;
    check_name("snapshot", &snapshot).map_err(invalid)?;
    app.machines.change((namespace, name), &|machine| machine.snapshot(&snapshot)).await
}

/// Delete a snapshot.
#[utoipa::path(delete, path = "/api/v1/machines/{name}/snapshots/{id}", tag = "machines", operation_id = "deleteMachineSnapshot",
    params(("name" = String, Path), ("id" = String, Path)),
    responses((status = 202, body = MachineBody), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn delete_snapshot(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path((name, snapshot)): Path<(String, String)>,
) -> Answer {
    app.machines.change((namespace, name), &|machine| machine.delete_snapshot(&snapshot)).await
}

/// Start a virtual machine that is off from a snapshot. What it has written since is lost.
#[utoipa::path(post, path = "/api/v1/machines/{name}/restore", tag = "machines", operation_id = "restoreMachine",
    params(("name" = String, Path)), request_body = SnapshotNameBody,
    responses((status = 202, body = MachineBody), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn restore(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    request: Bytes,
) -> Answer {
    let SnapshotNameBody { snapshot } = body::read(&request)?;
    app.machines.change((namespace, name), &|machine| machine.restore(&snapshot)).await
}

/// Create a virtual machine with copies of the disks of a snapshot, and start it.
#[utoipa::path(post, path = "/api/v1/machines/{name}/clone", tag = "machines", operation_id = "cloneMachine",
    params(("name" = String, Path)), request_body = CloneBody,
    responses((status = 201, body = MachineBody), (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn clone(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    request: Bytes,
) -> Answer {
    let new: CloneBody = body::read(&request)?;
    check_name("name", &new.name).map_err(invalid)?;
    let key = (namespace, name);
    let machine = app.machines.current(&key).await?;
    let clone = machine.cloned(new_id(), &new.snapshot).map_err(|why| conflict("machine.refused", why))?;
    app.machines.add((key.0, new.name), clone).await
}

/// Change memory, processors or disks of a virtual machine that is off.
#[utoipa::path(post, path = "/api/v1/machines/{name}/resize", tag = "machines", operation_id = "resizeMachine",
    params(("name" = String, Path)), request_body = ResizeBody,
    responses((status = 202, body = MachineBody), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn resize(
    State(app): State<App>,
    Namespace(namespace): Namespace,
    Path(name): Path<String>,
    request: Bytes,
) -> Answer {
    let new: ResizeBody = body::read(&request)?;
    let resize = |machine: &mut Machine| {
        let spec = &machine.spec;
        let mut disks: Vec<u32> = spec.disks.iter().map(|disk| disk.size).collect();
        for (&number, &size) in &new.disks {
            *disks
                .get_mut(usize::from(number))
                .ok_or_else(|| Refused::Hardware(format!("there is no disk {number}")))? = size;
        }
        machine.resize(&Size { memory: new.memory.unwrap_or(spec.memory), cpus: new.cpus.unwrap_or(spec.cpus), disks })
    };
    app.machines.change((namespace, name), &resize).await
}
