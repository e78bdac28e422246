//! `nova usage` and `nova quota`.

use reqwest::Method;
use serde_json::{Value, json};

use crate::args::{Format, Quota, Usage};
use crate::error::Failed;
use crate::moments::long;
use crate::print::{self, text};
use crate::rest::Rest;
use crate::terminal;

/// `nova usage`.
pub async fn run(rest: &Rest, usage: &Usage, format: Format) -> Result<(), Failed> {
    let namespaces = match usage.all_namespaces {
        true => print::rows(&rest.get("/namespaces").await?["namespaces"], &["name"]).concat(),
        false => vec![rest.namespace().to_owned()],
    };
    let [from, until] = [usage.since, usage.until].map(|at| at.map(|at| at.to_string()));
    let mut all = Vec::new();
    for (number, namespace) in namespaces.iter().enumerate() {
        let request = rest.in_namespace(namespace)?.request(Method::GET, "/usage");
        let request = request.query(&[("from", &from), ("until", &until), ("step", &usage.step)]);
        let request = request.query(&[("total", usage.total), ("csv", usage.csv)]);
        if usage.csv {
            let csv = rest.open(request).await?.text().await.map_err(|error| Failed::unreachable(&error))?;
            csv.split_inclusive('\n').skip(number.min(1)).for_each(terminal::out);
            continue;
        }
        for row in rest.send(request).await?.1["usage"].as_array_mut().into_iter().flatten() {
            row["namespace"] = json!(namespace);
            all.push(row.take());
        }
    }
    if !usage.csv && !print::machine(&json!({ "usage": all }), format)? {
        let fields = ["from", "namespace", "workflow", "started", "completed", "failed", "cancelled", "attempts"];
        let fields = &fields[usize::from(usage.step.is_none())..];
        let row = |it: &Value| {
            let times = ["wallMs", "cpuMs"].map(|field| long(it[field].as_u64().unwrap_or(0)));
            fields.iter().map(|field| text(it, field)).chain(times).collect()
        };
        print::list(&[fields, &["wall", "cpu"]].concat(), all.iter().map(row).collect(), format);
    }
    Ok(())
}

/// `nova quota`.
pub async fn quota(rest: &Rest, quota: Quota, format: Format) -> Result<(), Failed> {
    let change = match quota {
        Quota::List => None,
        Quota::Remove { workflow } => {
            Some(json!({ "namespace": rest.namespace(), "workflow": workflow, "limits": {} }))
        }
        Quota::Set { workflow, per, executions, attempts, wall, cpu } => {
            let limits =
                json!({ "executions": executions, "attempts": attempts, "wallSeconds": wall, "cpuSeconds": cpu });
            Some(json!({ "namespace": rest.namespace(), "workflow": workflow, "per": per, "limits": limits }))
        }
    };
    if let Some(change) = change {
        rest.send(rest.request(Method::POST, "/quotas").json(&change)).await?;
    }
    let body = rest.get("/quotas").await?;
    let row = |it: &Value| {
        let quota = &it["quota"];
        let used = ["executions", "attempts", "wallSeconds", "cpuSeconds"].map(|of| {
            quota["limits"][of].as_u64().map(|most| format!("{} of {most}", it["used"][of])).unwrap_or_default()
        });
        let state = if it["reached"] == true { "used up" } else { "open" };
        [quota["workflow"].as_str().unwrap_or("(all)").into(), text(quota, "per"), state.into()]
            .into_iter()
            .chain(used)
            .collect()
    };
    if !print::machine(&body, format)? {
        let headings = ["workflow", "per", "state", "executions", "attempts", "wall seconds", "cpu seconds"];
        print::list(&headings, body["quotas"].as_array().into_iter().flatten().map(row).collect(), format);
    }
    Ok(())
}
