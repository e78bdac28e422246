//! `nova apply`: stores workflows and triggers, and removes those that the files no longer have.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use reqwest::Method;
use serde_json::{Value, json};

use crate::args::{Apply, Format};
use crate::ask::confirm;
use crate::error::Failed;
use crate::print::{self, text};
use crate::rest::{Rest, segment};
use crate::{documents, files, triggers};

/// In the order in which they are stored. They are removed in the opposite one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Workflow,
    Trigger,
}

impl Kind {
    /// Its name, that of its list and route, and the field that identifies one.
    fn words(self) -> [&'static str; 3] {
        match self {
            Self::Workflow => ["workflow", "workflows", "name"],
            Self::Trigger => ["trigger", "triggers", "id"],
        }
    }
}

/// Adds the documents below a folder, without hidden files and folders.
fn search(
    folder: &Path,
    found: &mut BTreeMap<(Kind, String), PathBuf>,
    problems: &mut Vec<String>,
) -> Result<(), Failed> {
    let paths = std::fs::read_dir(folder).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    let paths: BTreeSet<PathBuf> = paths.map_err(|error| Failed::Usage(format!("{}: {error}", folder.display())))?;
    for path in
        paths.into_iter().filter(|it| it.file_name().is_some_and(|name| !name.as_encoded_bytes().starts_with(b".")))
    {
        if path.is_dir() {
            search(&path, found, problems)?;
        } else if matches!(files::ending(&path).as_deref(), Some("yaml" | "yml" | "json")) {
            match identify(&path, &files::read(&path)?) {
                Ok(None) => {}
                Ok(Some((kind, name))) => {
                    problems.extend(found.insert((kind, name.clone()), path.clone()).map(|other| {
                        format!("{} and {} both have the {} {name}", other.display(), path.display(), kind.words()[0])
                    }))
                }
                Err(problem) => problems.push(problem),
            }
        }
    }
    Ok(())
}

/// Checks a document. Files of `nova test` are left out. Anything else is an error, so that a mistake never removes a workflow.
fn identify(path: &Path, bytes: &[u8]) -> Result<Option<(Kind, String)>, String> {
    let (file, document) = (path.display().to_string(), serde_saphyr::from_slice::<Value>(bytes).unwrap_or_default());
    if document["tests"].is_array() && !document["workflow"].is_null() {
        return Ok(None);
    }
    if document["type"].is_string() && document["nodes"].is_null() {
        let trigger = nova_trigger_rules::TriggerSpec::parse(document.to_string().as_bytes());
        let list = |all: Vec<_>| all.iter().map(|problem| format!("{file}: {problem}")).collect::<Vec<_>>().join("\n");
        return trigger.map(|trigger| Some((Kind::Trigger, trigger.id))).map_err(list);
    }
    let compiled = nova_model::parse(bytes, &file, nova_model::Format::Detect).and_then(|it| nova_model::compile(&it));
    compiled.map(|it| Some((Kind::Workflow, it.name.to_string()))).map_err(|problems| problems.to_string())
}

/// What the namespace has, and the files do not.
async fn surplus(rest: &Rest, found: &BTreeMap<(Kind, String), PathBuf>) -> Result<Vec<(Kind, String)>, Failed> {
    let mut all = Vec::new();
    for kind in [Kind::Trigger, Kind::Workflow] {
        let [_, list, field] = kind.words();
        let stored = rest.with_list(rest.get(&format!("/{list}")).await?, list)?;
        let stored = stored[list].as_array().into_iter().flatten().map(|it| (kind, text(it, field)));
        all.extend(stored.filter(|key| !found.contains_key(key)));
    }
    Ok(all)
}

/// `nova apply`.
pub async fn run(rest: &Rest, apply: &Apply, format: Format) -> Result<(), Failed> {
    let (folders, single): (Vec<_>, Vec<_>) = apply.files.iter().chain(&apply.named).partition(|path| path.is_dir());
    if let Some(file) = single.first().filter(|_| apply.prune) {
        return Err(Failed::Usage(format!("--prune needs folders, and {} is none", file.display())));
    }
    let (mut found, mut problems) = (BTreeMap::new(), Vec::new());
    for folder in folders {
        let before = found.len();
        search(folder, &mut found, &mut problems)?;
        if found.len() == before && problems.is_empty() {
            return Err(Failed::Usage(format!("{} has no workflows and no triggers", folder.display())));
        }
    }
    if !problems.is_empty() {
        return Err(Failed::Refused(format!("nothing was stored:\n{}", problems.join("\n"))));
    }
    let surplus = if apply.prune { surplus(rest, &found).await? } else { Vec::new() };
    let names: Vec<_> = surplus.iter().map(|(kind, name)| format!("{} {name}", kind.words()[0])).collect();
    confirm(&format!("Remove {}?", names.join(", ")), apply.yes || surplus.is_empty())?;

    let mut results = Vec::new();
    let mut report =
        |line: String, body: Value| if format.is_for_people() { println!("{line}") } else { results.push(body) };
    for (kind, file) in
        single.into_iter().map(|it| (Kind::Workflow, it)).chain(found.iter().map(|(key, it)| (key.0, it)))
    {
        if kind == Kind::Workflow {
            let body = documents::store(rest, file).await?;
            report(documents::stored(&body), body);
        } else {
            let body =
                triggers::store(rest, file).await.map_err(|it| it.map(|why| format!("{}: {why}", file.display())))?;
            report(triggers::stored(&body), body);
        }
    }
    for (kind, name) in surplus {
        let [word, list, field] = kind.words();
        rest.send(rest.request(Method::DELETE, &format!("/{list}/{}", segment(&name)?))).await?;
        report(format!("{word} {name} removed"), json!({ field: name, "removed": word }));
    }
    print::machine(&Value::Array(results), format).map(drop)
}
