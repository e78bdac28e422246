//! Evaluates the expressions of a workflow for the engine, as schedulers do.

use bytes::Bytes;
use nova_engine::ids::TimeMs;
use nova_engine::input::{LocalOutcome, VarWrite};
use nova_engine::output::{self, Offer};
use nova_engine::payload::{Failure, Payload};
use nova_model::{Compiled, ErrorView, Evaluated, ExecutionView, NodeView, Offered};
use nova_program::VarIx;

pub fn evaluate(compiled: &Compiled, request: &Offer, read: &dyn Fn(&Payload) -> Bytes) -> LocalOutcome {
    let outputs: Vec<_> = request.nodes.iter().map(|node| node.output.as_ref().map(read)).collect();
    let nodes: Vec<_> =
        request.nodes.iter().zip(&outputs).map(|(node, output)| view(node, output.as_deref())).collect();
    let values: Vec<(VarIx, Bytes)> = request.vars.iter().map(|(var, value)| (*var, read(value))).collect();
    let vars: Vec<(VarIx, &[u8])> = values.iter().map(|(var, value)| (*var, &value[..])).collect();
    let (input, raw_output) = (request.input.as_ref().map(read), request.raw_output.as_ref().map(read));
    let id = request.execution.to_string();
    let offered = Offered {
        subject: request.subject,
        index: request.index,
        left: request.left,
        input: input.as_deref(),
        nodes: &nodes,
        vars: &vars,
        raw_output: raw_output.as_deref(),
        error: request.failure.as_ref().map(error),
        execution: ExecutionView {
            id: &id,
            workflow: &request.workflow,
            version: request.version,
            namespace: &request.namespace,
            started_at_ms: request.started_at.0,
            started_by: &request.started_by,
        },
        now_ms: request.now.0,
        seed: request.seed,
    };
    let payload = |json: Vec<u8>| Payload::Inline(json.into());
    match compiled.plan.evaluate(&compiled.program, &offered) {
        Evaluated::Skip => LocalOutcome::Skip,
        Evaluated::Run { with } => LocalOutcome::Run { with: with.map(payload) },
        Evaluated::Keys(keys) => LocalOutcome::Keys(keys.into_iter().map(Into::into).collect()),
        Evaluated::Addressed { to, value } => LocalOutcome::Addressed { to: to.into(), value: value.map(payload) },
        Evaluated::WaitUntil { at_ms } => LocalOutcome::WaitUntil(TimeMs(at_ms)),
        Evaluated::WaitFor { for_ms } => LocalOutcome::WaitFor { ms: for_ms },
        Evaluated::Chosen { bits } => LocalOutcome::Chosen { cases: bits, sets: Vec::new() },
        Evaluated::Done { output, chosen, sets } => LocalOutcome::Done {
            output: payload(output),
            cases: chosen,
            sets: sets.into_iter().map(|(var, value)| VarWrite { var, value: payload(value) }).collect(),
        },
        Evaluated::Items { total, list, items } => {
            LocalOutcome::Items { total, list: list.map(payload), items: items.into_iter().map(payload).collect() }
        }
        Evaluated::File(_) => LocalOutcome::Failed(Failure {
            code: "foreach.items".into(),
            message: "a test has no files; let the mock return the text of the file instead".into(),
            retryable: false,
            retry_after_ms: None,
            detail: None,
            node: "".into(),
        }),
        Evaluated::Rounds { times } => LocalOutcome::Rounds { times },
        Evaluated::Round { output, again, after_ms } => {
            LocalOutcome::Round { output: payload(output), again, after_ms }
        }
        Evaluated::Failed { code, message, retryable, node, detail } => LocalOutcome::Failed(Failure {
            code: code.into(),
            message: message.into(),
            retryable,
            retry_after_ms: None,
            detail: detail.map(Into::into),
            node: node.into(),
        }),
    }
}

fn error(failure: &Failure) -> ErrorView<'_> {
    ErrorView {
        code: &failure.code,
        message: &failure.message,
        retryable: failure.retryable,
        node: &failure.node,
        detail: failure.detail.as_deref(),
    }
}

fn view<'a>(node: &'a output::NodeView, output: Option<&'a [u8]>) -> NodeView<'a> {
    NodeView {
        node: node.node,
        state: node.state,
        arrived: node.arrived,
        output,
        error: node.failure.as_ref().map(error),
        attempts: node.attempts,
        started_at_ms: node.started_at.map(|at| at.0),
        ended_at_ms: node.ended_at.map(|at| at.0),
    }
}
