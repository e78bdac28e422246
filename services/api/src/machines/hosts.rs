//! Routes of the hosts of virtual machines.

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use nova_client::machines::{host_key, wall_ms};
use nova_vm_lifecycle::{Departure, Fleet, Host, Machine};

use super::bodies::{DepartureBody, DrainPlanBody, HostBody, HostList, OpenBody};
use super::{conflict, problem};
use crate::handlers::body;
use crate::problem::Problem;
use crate::state::App;

fn shown(fleet: &Fleet, host: &Host) -> HostBody {
    let states =
        [(host.off, "off"), (host.lost, "lost"), (host.drain.is_some(), "drained"), (host.pressure, "pressure")];
    HostBody {
        name: host.name.clone(),
        state: states.into_iter().find(|(applies, _)| *applies).map_or("ready", |(_, state)| state).into(),
        machines: fleet.machines_of(&host.name).filter(|(_, it)| it.host == host.name && it.grant.is_some()).count(),
        capacity: host.offer.capacity,
        used: fleet.used(&host.name),
        zone: host.offer.zone.clone(),
        labels: host.offer.labels.clone(),
        platform: host.offer.platform.clone(),
    }
}

/// Hosts of virtual machines.
#[utoipa::path(get, path = "/api/v1/machine-hosts", tag = "machines", operation_id = "machineHosts",
    responses((status = 200, body = HostList)))]
pub(crate) async fn list(State(app): State<App>) -> Result<Json<HostList>, Problem> {
    app.machines.refresh().await?;
    let fleet = app.machines.fleet();
    Ok(Json(HostList { hosts: fleet.hosts().values().map(|host| shown(&fleet, host)).collect() }))
}

/// What a drain of a host would do, or still has to do, with the machines of all namespaces.
#[utoipa::path(get, path = "/api/v1/machine-hosts/{name}/drain", tag = "machines", operation_id = "machineHostDrain",
    params(("name" = String, Path)), responses((status = 200, body = DrainPlanBody), (status = 404, body = Problem)))]
pub(crate) async fn drain(State(app): State<App>, Path(name): Path<String>) -> Result<Json<DrainPlanBody>, Problem> {
    app.machines.refresh().await?;
    let fleet = app.machines.fleet();
    let host = fleet.hosts().get(&name).ok_or_else(|| Problem::not_found(&format!("host {name}")))?;
    let body = |Departure { key: (namespace, name), to }| DepartureBody {
        namespace,
        name,
        stays: to.clone().err(),
        to: to.ok(),
    };
    let machines = fleet.departures(&[&name]).into_iter().map(body).collect();
    Ok(Json(DrainPlanBody { open: host.drain.is_none(), machines }))
}

/// Drain a host, or call its drain off.
#[utoipa::path(post, path = "/api/v1/machine-hosts/{name}", tag = "machines", operation_id = "setMachineHost",
    params(("name" = String, Path)), request_body = OpenBody,
    responses((status = 204), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn set(
    State(app): State<App>,
    Path(name): Path<String>,
    request: Bytes,
) -> Result<StatusCode, Problem> {
    let OpenBody { open, is_off } = body::read(&request)?;
    app.machines.hosts.refresh().await?;
    let change = |host: &mut Host| {
        if is_off && !host.lost {
            return Err(format!(
                "{name} still has its lease: if it is off, that ends within {} seconds",
                host.lease_ms / 800 + 2
            ));
        }
        // With a new number, machines whose migrations have failed try again.
        (host.drain, host.off) = ((!open).then(wall_ms), host.off || is_off);
        Ok(())
    };
    let changed = app.machines.hosts.change(&host_key(&name), change).await;
    changed.map(|_| StatusCode::NO_CONTENT).map_err(|error| problem(&format!("host {name}"), error))
}

/// Remove a host that is lost, and has neither machines nor their disks.
#[utoipa::path(delete, path = "/api/v1/machine-hosts/{name}", tag = "machines", operation_id = "deleteMachineHost",
    params(("name" = String, Path)), responses((status = 204), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn delete(State(app): State<App>, Path(name): Path<String>) -> Result<StatusCode, Problem> {
    app.machines.refresh().await?;
    let (key, what) = (host_key(&name), format!("host {name}"));
    let host = app.machines.hosts.get(&key).ok_or_else(|| Problem::not_found(&what))?;
    let needs = |it: &Machine| match it.host == name {
        true => it.grant.is_some() || it.spec.has_local_disks(),
        false => !it.left_behind.contains(&name),
    };
    if let Some(((namespace, machine), _)) = app.machines.fleet().machines_of(&name).find(|(_, it)| needs(it)) {
        return Err(conflict("machine.refused", format!("{name} still has the machine {namespace}/{machine}")));
    }
    if host.lost && app.machines.hosts.swap(&key, Some(&host), None).await.map_err(|error| problem(&what, error))? {
        return Ok(StatusCode::NO_CONTENT);
    }
    Err(conflict("machine.refused", format!("{name} still has its lease: stop its service, and wait until it is lost")))
}
