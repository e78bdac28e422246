//! A workflow document, from its source to its compiled form.

use nova_program::Program;

use crate::input::{InputProblem, InputSchema, is_exact};
use crate::limits;
use crate::offered::{self, KindsByPool, Work};
use crate::plan::Plan;
use crate::problem::{Problem, Problems, codes};
use crate::report::Report;
use crate::source::{self, Format};
use crate::tree::{Kind, Spot, Tree};
use crate::unique::Unique;
use crate::{actions, build, low_code, reader};

/// A document with valid YAML or JSON syntax, whose content is not checked yet.
#[derive(Clone, Debug)]
pub struct Document {
    file: String,
    tree: Tree,
    report: Report,
}

/// A compiled workflow version.
#[derive(Clone, Debug)]
pub struct Compiled {
    /// Namespace (tenant), if the document names one.
    pub namespace: Option<String>,
    /// Name of the workflow.
    pub name: String,
    /// Labels, sorted.
    pub labels: Vec<(String, String)>,
    /// Graph that the engine executes.
    pub program: Program,
    /// Expressions that the scheduler evaluates.
    pub plan: Plan,
    /// The input schema as JSON, if the workflow has one.
    pub input_schema: Option<serde_json::Value>,
    /// Problems that do not make the document invalid.
    pub warnings: Vec<Problem>,
    /// BLAKE3 hash of `canonical`.
    pub hash: [u8; 32],
    /// The document as JSON with sorted keys. This form is stored, and every service compiles the same workflow from
    /// it.
    pub canonical: Vec<u8>,
    schema: Option<InputSchema>,
    work: Vec<Work>,
}

/// Parses a document.
///
/// # Errors
/// Returns the one problem that prevents parsing: a syntax error, or a document that is too large or nested too deeply.
pub fn parse(source: &[u8], file_name: &str, format: Format) -> Result<Document, Problems> {
    let mut report = Report::default();
    match source::read(source, file_name, format, &mut report) {
        Some(tree) => Ok(Document { file: file_name.to_owned(), tree, report }),
        None => Err(Problems::new(report.finish(file_name, None).0)),
    }
}

/// Name of a document that is in no file.
pub const NO_FILE: &str = "document";

/// Compiles a document.
///
/// # Errors
/// Returns all problems of the document, in the order of their places.
pub fn compile(document: &Document) -> Result<Compiled, Problems> {
    let mut report = document.report.clone();
    let tree = &document.tree;
    let standard = document.converted(&mut report);
    let (tree, low_code) = match &standard {
        None => (tree, false),
        // The conversion has already reported why the document is not valid.
        Some(None) => return Err(refused(report, document)),
        Some(Some(tree)) => (tree, true),
    };
    let workflow = reader::read(tree, low_code, &mut report);
    let mut schema = None;
    let mut input_schema = None;
    if let Some(input) = workflow.as_ref().and_then(|workflow| workflow.input) {
        schema = compile_schema(input, &mut report);
        input_schema = Some(input.to_json());
    }
    let work = workflow.as_ref().map(offered::work_of).unwrap_or_default();
    let compiled = workflow.map(|workflow| {
        let (program, plan) = build::build(&workflow, &mut report);
        let namespace = workflow.namespace.as_ref().map(|word| word.text.to_owned());
        (namespace, workflow.name.text.to_owned(), workflow.labels.clone(), program, plan)
    });
    let Some((namespace, name, labels, program, plan)) = compiled.filter(|_| !report.has_errors()) else {
        return Err(refused(report, document));
    };
    let mut canonical = String::new();
    document.tree.write_canonical(&mut canonical);
    if canonical.len() > limits::DOCUMENT_BYTES && !report.is_stored {
        let (bytes, most) = (canonical.len(), limits::DOCUMENT_BYTES);
        let message = format!("the document has {bytes} bytes with its aliases expanded, at most {most} are allowed");
        report.error(codes::LIMIT, document.tree.at, message);
        return Err(refused(report, document));
    }
    let canonical = canonical.into_bytes();
    let hash = *blake3::hash(&canonical).as_bytes();
    let (_, warnings) = report.finish(&document.file, Some(&document.tree));
    Ok(Compiled { namespace, name, labels, program, plan, input_schema, warnings, hash, canonical, schema, work })
}

fn refused(report: Report, document: &Document) -> Problems {
    let (mut errors, _) = report.finish(&document.file, Some(&document.tree));
    if errors.is_empty() {
        // Every failure should have reported a problem. This one is a safeguard against a rejection without any reason.
        errors.push(Problem {
            code: codes::WRONG_TYPE,
            severity: crate::Severity::Error,
            message: "this is not a workflow".to_owned(),
            help: None,
            file: document.file.clone(),
            line: 1,
            column: 1,
            path: String::new(),
        });
    }
    Problems::new(errors)
}

/// Returns the first number that a schema would round.
fn inexact(tree: &Tree) -> Option<(Spot, &str)> {
    match &tree.kind {
        Kind::Number(number) if !is_exact(number) => Some((tree.at, &**number)),
        Kind::List(items) => items.iter().find_map(inexact),
        Kind::Map(entries) => entries.iter().find_map(|(_, value)| inexact(value)),
        _ => None,
    }
}

fn compile_schema(input: &Tree, report: &mut Report) -> Option<InputSchema> {
    match input.kind {
        Kind::Map(_) | Kind::Bool(_) => {}
        _ => {
            report.error(
                codes::WRONG_TYPE,
                input.at,
                format!("input must be a JSON Schema, not {}", input.kind_name()),
            );
            return None;
        }
    }
    if let Some((at, number)) = inexact(input) {
        let message = format!("{number} has more digits than a schema can compare");
        report.error(codes::LIMIT, at, message);
        return None;
    }
    match InputSchema::compile(&input.to_json()) {
        Ok(schema) => Some(schema),
        Err(problem) => {
            let mut at = input;
            for step in problem.pointer.split('/').skip(1) {
                let inner = match &at.kind {
                    Kind::List(items) => step.parse::<usize>().ok().and_then(|index| items.get(index)),
                    _ => at.get(&step.replace("~1", "/").replace("~0", "~")),
                };
                at = inner.unwrap_or(at);
            }
            report.error(codes::WRONG_TYPE, at.at, format!("input is not a valid JSON Schema: {}", problem.message));
            None
        }
    }
}

impl Document {
    /// The result of its conversion, if it has another format than `nova/v1`.
    fn converted(&self, report: &mut Report) -> Option<Option<Tree>> {
        let tree = &self.tree;
        if low_code::is_low_code(tree) {
            Some(low_code::convert(tree, report))
        } else if actions::is_action_list(tree) {
            Some(actions::convert(tree, &self.file, report))
        } else {
            None
        }
    }

    /// The document in the format `nova/v1`.
    #[must_use]
    pub fn standard(&self) -> serde_json::Value {
        self.converted(&mut Report::default()).flatten().as_ref().unwrap_or(&self.tree).to_json()
    }

    /// Name of its file.
    #[must_use]
    pub fn file_name(&self) -> &str {
        &self.file
    }

    /// Returns a warning for each node that would wait in a cluster whose workers offer these kinds. `compiled` is the
    /// compiled form of this document.
    #[must_use]
    pub fn unoffered(&self, compiled: &Compiled, offered: &KindsByPool) -> Vec<Problem> {
        let mut report = Report::default();
        offered::tell(&compiled.work, offered, &mut report);
        report.finish(&self.file, Some(&self.tree)).1
    }
}

impl Compiled {
    /// Compiles a stored document.
    ///
    /// # Errors
    /// When the bytes are not a [`Compiled::canonical`], or use a part of the language that this version does not know.
    pub fn from_canonical(canonical: &[u8]) -> Result<Self, Problems> {
        let mut document = parse(canonical, "stored", Format::Json)?;
        document.report.is_stored = true;
        compile(&document)
    }

    /// Checks the input of an execution.
    ///
    /// # Errors
    /// Returns the parts of the input that do not match the schema, at most [`crate::limits::INPUT_PROBLEMS`].
    pub fn check_input(&self, input: &[u8]) -> Result<(), Vec<InputProblem>> {
        self.check_value(input, serde_json::from_slice(input))
    }

    /// Does the same as [`Self::check_input`], and also rejects an input with a repeated key.
    ///
    /// # Errors
    /// See [`Self::check_input`].
    pub fn check_unique_input(&self, input: &[u8]) -> Result<(), Vec<InputProblem>> {
        self.check_value(input, serde_json::from_slice(input).map(|Unique(value)| value))
    }

    fn check_value(
        &self,
        input: &[u8],
        value: Result<serde_json::Value, serde_json::Error>,
    ) -> Result<(), Vec<InputProblem>> {
        let value = value.map_err(|error| {
            let message = if error.is_data() { error.to_string() } else { format!("the input is not JSON: {error}") };
            vec![InputProblem { pointer: String::new(), message }]
        })?;
        self.schema.as_ref().map_or(Ok(()), |schema| schema.check(&value, input))
    }
}
