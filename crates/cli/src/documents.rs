//! Workflow documents: checking and storing them.

use std::path::{Component, Path};
use std::process::ExitCode;

use nova_model::Format as Source;
use nova_program::NodeIx;
use reqwest::Method;
use reqwest::header::HeaderValue;
use serde_json::{Value, json};

use crate::args::{Files, Format};
use crate::error::Failed;
use crate::rest::{Rest, place_text};
use crate::{files, print};

/// Checks documents in this process, without a cluster.
pub fn validate(files: &Files, format: Format) -> Result<ExitCode, Failed> {
    let (mut refused, mut unread) = (false, false);
    let mut results = Vec::new();
    for file in &files.files {
        let name = file.display().to_string();
        let bytes = match files::read(file) {
            Ok(bytes) => bytes,
            // The other files are still checked.
            Err(error) => {
                eprintln!("error: {error}");
                unread = true;
                continue;
            }
        };
        let compiled =
            nova_model::parse(&bytes, &name, Source::Detect).and_then(|document| nova_model::compile(&document));
        let (valid, problems) = match &compiled {
            Ok(compiled) => (true, compiled.warnings.clone()),
            Err(problems) => (false, problems.iter().cloned().collect()),
        };
        refused |= !valid;
        if format.is_for_people() {
            for problem in &problems {
                println!("{problem}");
            }
            if let Ok(compiled) = &compiled {
                let program = &compiled.program;
                let nodes = (0..program.nodes.len() as u32).filter(|ix| program.is_in_document(NodeIx(*ix))).count();
                let nodes = if nodes == 1 { "1 node".to_owned() } else { format!("{nodes} nodes") };
                println!("{name}: workflow '{}' is valid ({nodes})", compiled.name);
            } else if is_trigger(&bytes) {
                eprintln!("{}", trigger_hint(file));
            }
        }
        let place = |problem: &nova_model::Problem| {
            json!({
                "file": problem.file, "line": problem.line, "column": problem.column, "code": problem.code,
                "message": problem.message, "help": problem.help, "path": problem.path,
            })
        };
        results
            .push(json!({ "file": name, "valid": valid, "problems": problems.iter().map(place).collect::<Vec<_>>() }));
    }
    print::machine(&Value::Array(results), format)?;
    Ok(ExitCode::from(if unread {
        2
    } else if refused {
        3
    } else {
        0
    }))
}

/// Stores one document and prints its warnings.
pub async fn store(rest: &Rest, file: &Path) -> Result<Value, Failed> {
    let bytes = files::read(file)?;
    let is_trigger = is_trigger(&bytes);
    let name = file.display().to_string();
    let mut request =
        rest.request(Method::POST, "/workflows").header("content-type", files::media_type(file)).body(bytes);
    // The name only appears in messages, so it is left out if it does not fit into a header.
    if let Ok(value) = HeaderValue::from_str(&name) {
        request = request.header("nova-file-name", value);
    }
    let (_, body) = rest.send(request).await.map_err(|error| match error {
        Failed::Problem { .. } if is_trigger => error.map(|why| format!("{name}: {why}\n{}", trigger_hint(file))),
        Failed::Problem { .. } => error.map(|why| format!("{name}: {why}")),
        other => other,
    })?;
    for warning in body["warnings"].as_array().into_iter().flatten() {
        eprintln!("warning: {name}:{}", place_text(warning));
    }
    Ok(body)
}

/// Whether the document is a trigger and not a workflow.
fn is_trigger(bytes: &[u8]) -> bool {
    let document: Value = serde_saphyr::from_slice(bytes).unwrap_or_default();
    document["workflow"].is_string() && matches!(document["type"].as_str(), Some("cron" | "kafka"))
}

fn trigger_hint(file: &Path) -> String {
    format!("{0} looks like a trigger: `nova trigger apply {0}` stores it", file.display())
}

/// Describes the result of storing a document.
pub fn stored(body: &Value) -> String {
    let what = if body["new"].as_bool() == Some(true) { "stored" } else { "unchanged" };
    format!("{} version {} {what}", print::text(body, "name"), print::text(body, "version"))
}

/// Whether the argument of `nova run` is a document and not the name of a stored workflow.
pub fn is_file(typed: &str) -> bool {
    let path = Path::new(typed);
    // Names of workflows have dots only in the middle, no upper-case letters and no slashes.
    let ending = files::ending(path).is_some_and(|it| matches!(it.as_str(), "yaml" | "yml" | "json"));
    let folder = path.components().any(|it| !matches!(it, Component::Normal(_))) || path.components().count() > 1;
    let no_name = typed.chars().any(|c| !matches!(c, 'a'..='z' | '0'..='9' | '-' | '.' | '_'));
    typed == "-" || ending || folder || (no_name && path.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_is_told_from_a_name() {
        for file in ["-", "a.yaml", "a.YML", "B.JSON", "./order", "flows/order", "/tmp/order", "../order", "Cargo.toml"]
        {
            assert!(is_file(file), "{file}");
        }
        for name in ["order", "order.v2", "Order", "no-such-file"] {
            assert!(!is_file(name), "{name}");
        }
    }
}
