//! `nova explain`.

use reqwest::Method;
use serde_json::{Value, json};

use crate::args::Format;
use crate::error::Failed;
use crate::print::{self, text};
use crate::rest::Rest;
use crate::{ids, vm};

/// `nova explain`.
pub async fn run(rest: &Rest, subject: &str, format: Format) -> Result<(), Failed> {
    let findings = match subject.strip_prefix("vm/") {
        Some(name) => vec![machine(rest, name).await?],
        None => execution(rest, subject).await?,
    };
    if print::machine(&json!({ "findings": findings }), format)? {
        return Ok(());
    }
    for finding in &findings {
        println!("{} {}", text(finding, "subject"), text(finding, "text"));
        for (host, reason) in finding["refused"].as_object().into_iter().flatten() {
            println!("  not on {host}: {}", print::inline(reason));
        }
    }
    Ok(())
}

async fn machine(rest: &Rest, name: &str) -> Result<Value, Failed> {
    let machine = rest.get(&vm::path(name, "")?).await?;
    let placement = rest.get(&vm::path(name, "/placement")?).await?;
    let why = machine["message"].as_str().map(|why| format!(" ({why})")).unwrap_or_default();
    let next = placement["host"].as_str().map(|host| format!("; its next host would be {host}")).unwrap_or_default();
    let text = format!("{}{why}{next}", vm::condition(&machine));
    Ok(json!({ "subject": format!("vm/{name}"), "text": text, "refused": placement["refused"] }))
}

async fn execution(rest: &Rest, subject: &str) -> Result<Vec<Value>, Failed> {
    let (typed, node) = subject.split_once('/').map_or((subject, None), |(id, node)| (id, Some(node)));
    let id = ids::execution(rest, typed).await?;
    let request = rest.request(Method::GET, &format!("/executions/{id}/explain")).query(&[("node", node)]);
    let (_, body) = rest.send(request).await?;
    let mut findings = body["findings"].as_array().cloned().unwrap_or_default();
    for it in &mut findings {
        it["subject"] =
            json!(if it["node"] == "" { format!("execution {id}") } else { format!("node {}", text(it, "node")) });
    }
    if body["omitted"] != 0 {
        eprintln!("{} further nodes are left out", body["omitted"]);
    }
    let machines = match vm::all(rest).await {
        // The caller may not be allowed to see machines.
        Err(Failed::Problem { .. }) => Vec::new(),
        machines => machines?,
    };
    for own in machines.iter().filter(|machine| machine["execution"] == id) {
        findings.push(machine(rest, &text(own, "name")).await?);
    }
    Ok(findings)
}
