//! `nova explain`.

use serde_json::{Value, json};

use crate::args::Format;
use crate::error::Failed;
use crate::print::{self, text};
use crate::rest::Rest;
use crate::{ids, show, vm};

/// `nova explain`.
pub async fn run(rest: &Rest, subject: &str, format: Format) -> Result<(), Failed> {
    let findings = match subject.strip_prefix("vm/") {
        Some(name) => vec![machine(rest, name).await?],
        None => execution(rest, &ids::execution(rest, subject).await?).await?,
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

async fn execution(rest: &Rest, id: &str) -> Result<Vec<Value>, Failed> {
    let execution = rest.get(&format!("/executions/{id}")).await?;
    let finding = |subject: String, it: &Value, note: String| {
        let text = format!("is {}{}{note}", text(it, "state").to_lowercase(), if note.is_empty() { "" } else { ": " });
        json!({ "subject": subject, "text": text })
    };
    let mut findings = vec![finding(format!("execution {id}"), &execution, print::error(&execution["error"]))];
    let nodes = execution["nodes"].as_array().into_iter().flatten();
    let open = nodes.filter(|node| node["endedAt"].is_null() && node["state"] != "PENDING");
    findings.extend(open.map(|node| finding(format!("node {}", text(node, "path")), node, show::note(node))));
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
