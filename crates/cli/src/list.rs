//! `nova list`.

use reqwest::Method;
use serde_json::Value;

use crate::args::{Format, List, ListKind};
use crate::error::Failed;
use crate::moments::ago;
use crate::print::{self, text};
use crate::rest::Rest;
use crate::{ids, triggers};

/// Maximum number of executions that an api returns at once.
const PAGE: usize = 500;

/// Lists the items of one kind.
pub async fn list(rest: &Rest, list: &List, format: Format) -> Result<(), Failed> {
    match list.kind {
        ListKind::Executions => executions(rest, list, format).await,
        ListKind::Workflows => workflows(rest, format).await,
        ListKind::Triggers => triggers::list(rest, format).await,
        ListKind::Pauses => crate::pools::pauses(rest, format).await,
        ListKind::Workers => workers(rest, format).await,
    }
}

async fn executions(rest: &Rest, list: &List, format: Format) -> Result<(), Failed> {
    let most = list.limit as usize;
    let mut all: Option<Value> = None;
    let mut cursor = list.cursor.clone();
    loop {
        let known = all.as_ref().map_or(0, count);
        let limit = (most - known).min(PAGE).to_string();
        let cursor_now = cursor.as_ref().map(|cursor| ("cursor", cursor));
        let request = rest.request(Method::GET, "/executions").query(&[("limit", &limit)]);
        let request = request.query(&list.matching.query()).query(cursor_now.as_slice());
        let mut page = rest.with_list(rest.send(request).await?.1, "executions")?;
        cursor = page["cursor"].as_str().map(str::to_owned);
        let body = match all.take() {
            None => page,
            Some(mut before) => {
                if let (Some(rows), Some(more)) =
                    (before["executions"].as_array_mut(), page["executions"].as_array_mut())
                {
                    rows.append(more);
                    page["executions"] = std::mem::take(rows).into();
                }
                page
            }
        };
        let known = count(&body);
        all = Some(body);
        if cursor.is_none() || known >= most {
            break;
        }
    }
    let body = all.unwrap_or_default();
    if print::machine(&body, format)? {
        return Ok(());
    }
    let rows = body["executions"].as_array().map(Vec::as_slice).unwrap_or_default();
    if format == Format::Wide {
        let columns = ["id", "workflow", "version", "state", "startedAt", "endedAt", "startedBy"];
        let headings = ["id", "workflow", "version", "state", "started", "ended", "by"];
        print::list(&headings, print::rows(&body["executions"], &columns), format);
    } else {
        let digits = ids::shown(&body["executions"]);
        let row = |it: &Value| {
            let [workflow, version, state] = ["workflow", "version", "state"].map(|field| text(it, field));
            let (id, started) = (ids::short(&text(it, "id"), digits), ago(&text(it, "startedAt")));
            vec![id, workflow, version, state, started, text(it, "startedBy")]
        };
        let headings = ["id", "workflow", "version", "state", "started", "by"];
        print::list(&headings, rows.iter().map(row).collect(), format);
    }
    if rows.is_empty() {
        nothing(rest, "executions");
    }
    if let Some(cursor) = cursor {
        eprintln!("there are more executions: continue with --cursor {cursor}");
    }
    Ok(())
}

fn count(body: &Value) -> usize {
    body["executions"].as_array().map_or(0, Vec::len)
}

/// Says that the list is empty, and in which namespace.
pub fn nothing(rest: &Rest, what: &str) {
    eprintln!("no {what} in namespace '{}'", rest.namespace());
}

async fn workflows(rest: &Rest, format: Format) -> Result<(), Failed> {
    let body = rest.with_list(rest.get("/workflows").await?, "workflows")?;
    if print::machine(&body, format)? {
        return Ok(());
    }
    let rows = body["workflows"].as_array().map(Vec::as_slice).unwrap_or_default();
    if format == Format::Wide {
        let columns = ["name", "version", "createdAt", "hash"];
        print::list(&["name", "version", "stored", "hash"], print::rows(&body["workflows"], &columns), format);
    } else {
        let row = |it: &Value| vec![text(it, "name"), text(it, "version"), ago(&text(it, "createdAt"))];
        print::list(&["name", "version", "stored"], rows.iter().map(row).collect(), format);
    }
    if rows.is_empty() {
        nothing(rest, "workflows");
    }
    Ok(())
}

async fn workers(rest: &Rest, format: Format) -> Result<(), Failed> {
    let body = rest.with_list(rest.get("/workers").await?, "workers")?;
    if print::machine(&body, format)? {
        return Ok(());
    }
    let (columns, headings): (&[&str], &[&str]) = if format == Format::Wide {
        (
            &["worker", "name", "pool", "state", "slots", "leases", "kinds", "labels"],
            &["number", "name", "pool", "state", "slots", "busy", "kinds", "labels"],
        )
    } else {
        (&["name", "pool", "state", "slots", "leases", "kinds"], &["name", "pool", "state", "slots", "busy", "kinds"])
    };
    print::list(headings, print::rows(&body["workers"], columns), format);
    Ok(())
}
