//! `nova test`: runs workflows without a cluster, with mocked tasks and skipped time, and checks what comes of them.

use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use nova_model::{Compiled, Format as Source};
use nova_workflow_tests::{Test, TestFile, judge, unknown};
use serde_json::{Value, json};

use crate::args::{Files, Format};
use crate::error::Failed;
use crate::{files, moments, print, terminal};

/// Runs all tests of the files. The exit code is that of the worst result: 1 if a test fails, 2 if a test file is wrong, 3
/// if a workflow is not valid.
pub fn run(files: &Files, format: Format) -> Result<ExitCode, Failed> {
    let (mut results, mut failed, mut worst) = (Vec::new(), 0, 0);
    for path in &files.files {
        let name = path.display().to_string();
        let (compiled, tests) = match read(path, &name) {
            Ok(read) => read,
            // The other files are still tested.
            Err(error) => {
                eprintln!("error: {}", terminal::harmless(&error.to_string()));
                worst = worst.max(error.code());
                continue;
            }
        };
        for test in &tests {
            let begun = Instant::now();
            let (ended, problems) = judge(&compiled, test, None);
            failed += usize::from(!problems.is_empty());
            let ended = ended.unwrap_or_default();
            let lasted_ms = ended.lasted_ms;
            if format.is_for_people() {
                let verdict = if problems.is_empty() { "ok  " } else { "FAIL" };
                let took = begun.elapsed().as_millis();
                let title = format!("{name}: {}", test.name);
                println!("{verdict}  {} ({took} ms for {})", terminal::one_line(&title), moments::long(lasted_ms));
                problems.iter().for_each(|problem| println!("      {}", terminal::one_line(problem)));
            }
            results.push(json!({
                "file": name, "name": test.name, "passed": problems.is_empty(), "problems": problems,
                "simulatedMs": lasted_ms, "state": ended.state, "output": ended.output, "nodes": ended.nodes,
            }));
        }
    }
    let all = results.len();
    if !print::machine(&Value::Array(results), format)? {
        println!("{} of {all} passed", all - failed);
    }
    Ok(ExitCode::from(worst.max(u8::from(failed > 0))))
}

fn read(path: &Path, name: &str) -> Result<(Compiled, Vec<Test>), Failed> {
    let bytes = files::read(path)?;
    let wrong = |why: String| Failed::Usage(format!("{name}: {why}"));
    // As in workflows, an unquoted `no` is a text.
    let options = serde_saphyr::options! { strict_booleans: true };
    let file: TestFile =
        serde_saphyr::from_slice_with_options(&bytes, options).map_err(|error| wrong(error.to_string()))?;
    if file.tests.is_empty() {
        return Err(wrong("tests: the list is empty".into()));
    }
    let compiled = workflow(path, &file.workflow)?;
    let unknown = file
        .tests
        .iter()
        .flat_map(|test| unknown(&compiled, test).into_iter().map(|problem| format!("{}: {problem}", test.name)));
    let unknown: Vec<_> = unknown.collect();
    if unknown.is_empty() { Ok((compiled, file.tests)) } else { Err(wrong(unknown.join("\n"))) }
}

fn workflow(tests: &Path, workflow: &Path) -> Result<Compiled, Failed> {
    // Tests from standard input name workflows from the current directory.
    let path = tests.parent().unwrap_or(Path::new("")).join(workflow);
    let name = path.display().to_string();
    let bytes = files::read(&path)?;
    let compiled = nova_model::parse(&bytes, &name, Source::Detect).and_then(|document| nova_model::compile(&document));
    compiled.map_err(|problems| {
        let lines: Vec<_> = problems.iter().map(ToString::to_string).collect();
        Failed::Refused(format!("the workflow is not valid\n{}", lines.join("\n")))
    })
}
