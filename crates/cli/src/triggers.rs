//! Triggers: storing, listing, showing, removing.

use std::path::Path;

use reqwest::Method;
use serde_json::Value;

use crate::args::{Format, Pause, Trigger};
use crate::ask::confirm;
use crate::error::Failed;
use crate::files;
use crate::list::nothing;
use crate::moments::ago;
use crate::pools::pause;
use crate::print::{self, text};
use crate::rest::{Rest, place_text, segment};

/// `nova trigger`.
pub async fn run(rest: &Rest, trigger: Trigger, format: Format) -> Result<(), Failed> {
    match trigger {
        Trigger::Apply { file } => store(rest, &file).await.map(|body| println!("{}", stored(&body))),
        Trigger::Pause { id } => pause(rest, "trigger", Pause::Pause { name: id, reason: String::new() }).await,
        Trigger::Resume { id } => pause(rest, "trigger", Pause::Resume { name: id }).await,
        Trigger::Fire { id } => {
            let fired = rest.send(rest.request(Method::POST, &format!("/triggers/{}/fire", segment(&id)?))).await;
            fired.map(|(_, body)| println!("{}", text(&body, "id")))
        }
        Trigger::List => list(rest, format).await,
        Trigger::Get { id } => get(rest, &id, format).await,
        Trigger::Delete { id, yes } => delete(rest, &id, yes).await,
    }
}

/// Stores a trigger, and prints its warnings.
pub async fn store(rest: &Rest, file: &Path) -> Result<Value, Failed> {
    let wrong = |why: String| Failed::Usage(format!("{}: {why}", file.display()));
    let text = String::from_utf8(files::read(file)?).map_err(|_| wrong("it is not UTF-8: save it as UTF-8".into()))?;
    let spec: Value = serde_saphyr::from_str(&text).map_err(|error| wrong(error.to_string()))?;
    let stored = rest.send(rest.request(Method::POST, "/triggers").json(&spec)).await;
    let (_, body) = stored.map_err(|error| {
        if error.is("trigger.invalid") && (spec["spec"].is_object() || spec["kind"] == "Workflow") {
            let hint = format!("{0} looks like a workflow: `nova apply {0}` stores it", file.display());
            return error.map(|why| format!("{why}\n{hint}"));
        }
        error
    })?;
    for warning in body["warnings"].as_array().into_iter().flatten() {
        eprintln!("warning: {}: {}", file.display(), place_text(warning).trim_start());
    }
    Ok(body)
}

/// Describes the result of storing a trigger.
pub fn stored(body: &Value) -> String {
    format!("trigger {} stored", text(body, "id"))
}

/// Lists all triggers, when they are due, and which have a problem.
pub async fn list(rest: &Rest, format: Format) -> Result<(), Failed> {
    let body = rest.with_list(rest.get("/triggers").await?, "triggers")?;
    if print::machine(&body, format)? {
        return Ok(());
    }
    let rows = body["triggers"].as_array().map(Vec::as_slice).unwrap_or_default();
    let wide = format == Format::Wide;
    let time = |it: &Value, field: &str| if wide { text(it, field) } else { ago(&text(it, field)) };
    let row = |it: &Value| {
        let state = if it["problem"].is_object() { "PROBLEM" } else { "ok" };
        let state = if it["paused"] == true { "paused" } else { state };
        let mut cells = vec![text(it, "id"), text(it, "workflow"), source(it), zone(it)];
        cells.extend([time(it, "nextAt"), time(it, "lastAt"), state.to_owned()]);
        if wide {
            cells.push(text(it, "lastExecution"));
        }
        cells
    };
    let headings = ["id", "workflow", "when", "zone", "next", "last", "state", "last execution"];
    print::list(&headings[..if wide { 8 } else { 7 }], rows.iter().map(row).collect(), format);
    if rows.is_empty() {
        nothing(rest, "triggers");
    }
    for it in rows.iter().filter(|it| it["problem"].is_object()) {
        eprintln!("{}: {} ({})", text(it, "id"), print::error(&it["problem"]), ago(&text(&it["problem"], "at")));
    }
    Ok(())
}

/// The schedule of a trigger, the topic that it reads, or the path of its requests.
fn source(trigger: &Value) -> String {
    if trigger["type"] == "webhook" {
        return format!("/webhooks/{}", text(trigger, "id"));
    }
    let schedule = text(trigger, "schedule");
    if schedule.is_empty() { text(trigger, "topic") } else { schedule }
}

fn zone(trigger: &Value) -> String {
    let zone = text(trigger, "zone");
    if zone.is_empty() { text(trigger, "timezone") } else { zone }
}

pub async fn get(rest: &Rest, id: &str, format: Format) -> Result<(), Failed> {
    let body = match rest.get(&format!("/triggers/{}", segment(id)?)).await {
        // Older apis can only list triggers.
        Err(error) if error.is("method_not_allowed") => {
            let mut all = rest.get("/triggers").await?;
            let found = all["triggers"].as_array_mut().and_then(|all| all.iter_mut().find(|it| it["id"] == id));
            found.map(Value::take).ok_or_else(|| Failed::Refused(format!("there is no trigger '{id}'")))?
        }
        other => other?,
    };
    if print::machine(&body, format)? {
        return Ok(());
    }
    let relative = |field: &str| match text(&body, field) {
        exact if exact.is_empty() => exact,
        exact => format!("{exact} ({})", ago(&exact)),
    };
    let version = if body["version"].is_null() { "the newest".to_owned() } else { text(&body, "version") };
    let plain = |field: &'static str| (field, text(&body, field));
    print::fields(&[
        plain("id"),
        plain("workflow"),
        ("version", version),
        plain("type"),
        plain("schedule"),
        ("zone", zone(&body)),
        plain("catchUp"),
        plain("topic"),
        plain("from"),
        ("input", print::payload(&body["input"])),
        ("next", relative("nextAt")),
        ("last", relative("lastAt")),
        ("execution", text(&body, "lastExecution")),
    ]);
    let newest = std::slice::from_ref(&body["problem"]);
    let problems = body["problems"].as_array().map_or(newest, Vec::as_slice);
    let rows: Vec<_> =
        problems.iter().filter(|it| it.is_object()).map(|it| vec![text(it, "at"), print::error(it)]).collect();
    if !rows.is_empty() {
        println!("\nThese slots or records started no execution:");
        print::table(&["at", "why"], rows);
    }
    Ok(())
}

pub async fn delete(rest: &Rest, id: &str, yes: bool) -> Result<(), Failed> {
    confirm(&format!("Remove trigger {id}? If it is created again, it may skip what was due in between."), yes)?;
    rest.send(rest.request(Method::DELETE, &format!("/triggers/{}", segment(id)?))).await?;
    println!("trigger {id} removed");
    Ok(())
}
