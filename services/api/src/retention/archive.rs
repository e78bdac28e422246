//! Writes executions as JSON lines before they are deleted.

use nova_history::ExecutionRow;
use nova_payloads::Payloads;
use serde::Serialize;

use crate::events::{Rendered, Renderer};
use crate::handlers::executions::Entries;
use crate::problem::Problem;
use crate::state::Shared;
use crate::{payloads, view};

/// Size in bytes from which on further lines go into another object.
const OBJECT_BYTES: usize = 16 << 20;

#[derive(Serialize)]
#[serde(untagged)]
enum Line<'a> {
    Execution { execution: &'a view::ExecutionBody },
    Event { id: &'a str, event: Rendered },
}

struct Writer<'a> {
    archive: &'a Payloads,
    first: &'a ExecutionRow,
    lines: Vec<u8>,
}

impl Writer<'_> {
    async fn add(&mut self, line: Line<'_>) -> Result<(), Problem> {
        if self.lines.len() >= OBJECT_BYTES {
            self.store().await?;
        }
        serde_json::to_writer(&mut self.lines, &line)?;
        self.lines.push(b'\n');
        Ok(())
    }

    async fn store(&mut self) -> Result<(), Problem> {
        // Named by the content, so that a repetition replaces nothing else.
        let name = format!("{:.32}.jsonl", blake3::hash(&self.lines).to_hex().as_str());
        let day = view::moment(self.first.started_at_ms);
        let path = [&*self.first.namespace, &self.first.workflow, &day[..10], &name];
        let stored = self.archive.write(&path, std::mem::take(&mut self.lines).into()).await;
        stored.map_err(|error| Problem::unavailable(format!("retention.archive: {error}")))
    }
}

/// Archives executions of one workflow.
pub(super) async fn write(app: &Shared, archive: &Payloads, rows: &[ExecutionRow]) -> Result<(), Problem> {
    let Some(first) = rows.first().filter(|row| archive.is_open() && row.rejection.is_none()) else { return Ok(()) };
    let mut writer = Writer { archive, first, lines: Vec::new() };
    for row in rows {
        let execution = &view::row(row, 0);
        writer.add(Line::Execution { execution }).await?;
        // Without its first event, an execution has no workflow by which its events could be read.
        if row.workflow.is_empty() {
            continue;
        }
        let version = app.workflows.of_execution(&row.namespace, &row.workflow, row.version).await?;
        let (mut renderer, mut entries) = (Renderer::new(&version.compiled.program), Entries::new(app, &row.id));
        while let Some(entries) = entries.next().await? {
            for mut entry in entries {
                let filled = app.payloads.fill(&mut entry.happened, &mut (8 * payloads::ANSWER_BYTES)).await;
                if let Some(error) = filled.err().filter(nova_payloads::StoreError::is_passing) {
                    return Err(payloads::problem(&error));
                }
                for event in renderer.entry(&entry, 0) {
                    writer.add(Line::Event { id: &execution.id, event }).await?;
                }
            }
        }
    }
    writer.store().await
}
