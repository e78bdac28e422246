//! Inserts secrets into arguments before an executor runs, and masks them in its results.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use nova_expression::{SECRETS_MARK, Value, is_secret_name};
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio_util::sync::CancellationToken;

use super::mask::Mask;
use super::{Executor, Failure, Registry, Task};

/// A future that reads a secret.
pub type Reading<'r> = Pin<Box<dyn Future<Output = Result<String, Failure>> + Send + 'r>>;

/// A source of secrets.
pub trait Secrets: Send + Sync {
    /// Returns the current value of a secret for executions of this namespace. It is called for each attempt, so a changed secret takes effect
    /// immediately. An error, for example `secret.missing`, becomes the failure of the attempt.
    fn read<'r>(&'r self, namespace: &'r str, name: &'r str) -> Reading<'r>;
}

impl Registry {
    /// Wraps the executors so that they receive arguments with secrets.
    #[must_use]
    pub fn with_secrets(self, secrets: &Arc<dyn Secrets>) -> Self {
        let resolving = |(kind, inner)| {
            let executor: Arc<dyn Executor> = Arc::new(Resolving { inner, secrets: Arc::clone(secrets) });
            (kind, executor)
        };
        Self(self.0.into_iter().map(resolving).collect())
    }
}

struct Resolving {
    inner: Arc<dyn Executor>,
    secrets: Arc<dyn Secrets>,
}

#[deny(clippy::missing_trait_methods)] // A default would hide the answer of the inner executor.
impl Executor for Resolving {
    fn kinds(&self) -> Vec<&'static str> {
        self.inner.kinds()
    }

    fn writes_log(&self) -> bool {
        self.inner.writes_log()
    }

    fn hands_over(&self) -> bool {
        self.inner.hands_over()
    }

    fn stores_argument(&self) -> bool {
        self.inner.stores_argument()
    }

    /// This is not an `async fn`, so that an argument without secrets costs only the check of its first byte.
    fn run<'a, 'b, 'c, 'f>(
        &'a self,
        task: &'b Task,
        stop: &'c CancellationToken,
    ) -> Pin<Box<dyn Future<Output = Result<Bytes, Failure>> + Send + 'f>>
    where
        'a: 'f,
        'b: 'f,
        'c: 'f,
        Self: 'f,
    {
        if task.with.first() == Some(&SECRETS_MARK) {
            Box::pin(self.resolved(task, stop))
        } else {
            self.inner.run(task, stop)
        }
    }
}

impl Resolving {
    async fn resolved(&self, task: &Task, stop: &CancellationToken) -> Result<Bytes, Failure> {
        if self.stores_argument() {
            let why = format!("{}: the argument cannot contain secrets, because it is stored unencrypted", task.kind);
            return Err(Failure::permanent("task.bad_argument", why));
        }
        let argument = Argument::read(&task.with)?;
        let mut secrets = BTreeMap::new();
        for place in &argument.secrets {
            if !secrets.contains_key(place.name.as_str()) {
                secrets.insert(place.name.as_str(), self.secrets.read(&task.namespace, &place.name).await?);
            }
        }
        let mask = || Mask::of(secrets.values().map(String::as_str));
        let task = Task { with: argument.fill(&secrets)?, log: task.log.masked(mask()), ..task.clone() };
        let mask = mask();
        match self.inner.run(&task, stop).await {
            Ok(output) => Ok(mask.output(output)),
            Err(failure) => Err(mask.failure(failure)),
        }
    }
}

/// The argument with `***` in place of each secret, as results show it.
///
/// # Errors
/// If the argument cannot be read.
pub fn without_secrets(with: &Bytes) -> Result<Bytes, Failure> {
    if with.first() != Some(&SECRETS_MARK) {
        return Ok(with.clone());
    }
    let argument = Argument::read(with)?;
    let masked = argument.secrets.iter().map(|place| (place.name.as_str(), "***".to_owned())).collect();
    argument.fill(&masked)
}

/// The data after the mark, as written by `nova_expression`.
#[derive(Deserialize)]
struct Argument<'a> {
    #[serde(borrow)]
    with: &'a RawValue,
    secrets: Vec<Place>,
}

#[derive(Deserialize)]
struct Place {
    at: String,
    offset: usize,
    name: String,
}

impl<'a> Argument<'a> {
    fn read(bytes: &'a [u8]) -> Result<Self, Failure> {
        let argument: Self = serde_json::from_slice(bytes.get(1..).unwrap_or_default())
            .map_err(|error| unreadable(&error.to_string()))?;
        // The name can be used as a part of a path.
        match argument.secrets.iter().find(|place| !is_secret_name(&place.name)) {
            Some(_) => Err(unreadable("a secret has an invalid name")),
            None => Ok(argument),
        }
    }

    fn fill(&self, secrets: &BTreeMap<&str, String>) -> Result<Bytes, Failure> {
        let mut with = Value::from_json(self.with.get().as_bytes()).map_err(|error| unreadable(&error.to_string()))?;
        // The secrets are inserted from the end, because the offsets refer to the text without secrets.
        for place in self.secrets.iter().rev() {
            let text = text_at(&mut with, &place.at).filter(|text| text.is_char_boundary(place.offset));
            let (Some(text), Some(secret)) = (text, secrets.get(place.name.as_str())) else {
                return Err(unreadable(&format!("there is no place '{}'", place.at)));
            };
            let (before, after) = text.split_at(place.offset);
            *text = format!("{before}{secret}{after}").into();
        }
        with.to_json().map(Bytes::from).map_err(|error| Failure::permanent("limit.payload", error.to_string()))
    }
}

fn unreadable(why: &str) -> Failure {
    Failure::permanent("task.bad_argument", format!("the secrets in the argument cannot be read: {why}"))
}

/// Returns the text at a JSON pointer.
fn text_at<'v>(value: &'v mut Value, pointer: &str) -> Option<&'v mut Arc<str>> {
    let mut value = value;
    for step in pointer.split('/').skip(1) {
        value = match value {
            // The value was just parsed and is not shared, so `make_mut` copies nothing.
            Value::List(items) => Arc::make_mut(items).get_mut(step.parse::<usize>().ok()?)?,
            Value::Object(fields) => {
                let name = step.replace("~1", "/").replace("~0", "~");
                Arc::make_mut(fields).get_mut(name.as_str())?
            }
            _ => return None,
        };
    }
    match value {
        Value::Text(text) => Some(text),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::task::{Context, Poll, Waker};

    use async_trait::async_trait;
    use serde_json::json;

    use super::*;

    /// Records its argument and returns the given result.
    struct Says(Result<Bytes, Failure>, Arc<Mutex<Vec<Bytes>>>);

    #[async_trait]
    impl Executor for Says {
        fn kinds(&self) -> Vec<&'static str> {
            vec!["say"]
        }

        async fn run(&self, task: &Task, _: &CancellationToken) -> Result<Bytes, Failure> {
            self.1.lock().expect("a lock").push(task.with.clone());
            self.0.clone()
        }
    }

    struct Two;

    impl Secrets for Two {
        fn read<'r>(&'r self, _: &'r str, name: &'r str) -> Reading<'r> {
            Box::pin(async move {
                match name {
                    "crm" => Ok("s3cr\"et/ä+".to_owned()),
                    "pin" => Ok("8731".to_owned()),
                    "no" => Ok("no".to_owned()),
                    _ => Err(Failure::permanent("secret.missing", format!("no {name}"))),
                }
            })
        }
    }

    fn run(with: &[u8], says: Result<Bytes, Failure>) -> (Result<Bytes, Failure>, Vec<Bytes>) {
        let given = Arc::new(Mutex::new(Vec::new()));
        let secrets: Arc<dyn Secrets> = Arc::new(Two);
        let registry = Registry::default().with(Arc::new(Says(says, Arc::clone(&given)))).with_secrets(&secrets);
        let task = Task {
            kind: "say".into(),
            namespace: "default".into(),
            execution: "e".into(),
            node: "n".into(),
            idempotency_key: "k".into(),
            attempt: 1,
            token: 1,
            with: Bytes::copy_from_slice(with),
            timeout: None,
            traceparent: None,
            tracestate: None,
            handed_over: None,
            log: Default::default(),
            cpu_ms: None,
        };
        let stop = CancellationToken::new();
        let mut attempt = registry.get("say").expect("the executor").run(&task, &stop);
        let Poll::Ready(said) = attempt.as_mut().poll(&mut Context::from_waker(Waker::noop())) else {
            panic!("nothing waits here")
        };
        drop(attempt);
        let given = given.lock().expect("a lock").clone();
        (said, given)
    }

    fn marked(with: &str, secrets: &serde_json::Value) -> Vec<u8> {
        [&[SECRETS_MARK], format!("{{\"with\":{with},\"secrets\":{secrets}}}").as_bytes()].concat()
    }

    #[test]
    fn arguments_get_their_secrets_and_keep_everything_else() {
        let with = r#"{"n":18446744073709551615,"p":1.10,"h":{"a/b":"Bearer "},"l":["x","é:!"]}"#;
        let secrets = json!([
            { "at": "/h/a~1b", "offset": 7, "name": "crm" },
            { "at": "/l/1", "offset": 3, "name": "pin" },
            { "at": "/l/1", "offset": 3, "name": "no" },
        ]);
        let (said, given) = run(&marked(with, &secrets), Ok(Bytes::from_static(b"1")));
        assert_eq!(said, Ok(Bytes::from_static(b"1")));
        let wanted = r#"{"h":{"a/b":"Bearer s3cr\"et/ä+"},"l":["x","é:8731no!"],"n":18446744073709551615,"p":1.10}"#;
        assert_eq!(given, [Bytes::from(wanted)]);
        let (_, given) = run(b" {\"secrets\": 1}", Ok(Bytes::new()));
        assert_eq!(given, [Bytes::from_static(b" {\"secrets\": 1}")]);
    }

    #[test]
    fn a_missing_secret_fails_the_attempt_before_anything_is_done() {
        let secrets = json!([{ "at": "", "offset": 0, "name": "other" }]);
        let (said, given) = run(&marked("\"\"", &secrets), Ok(Bytes::new()));
        assert_eq!((said.expect_err("missing").code.as_str(), given.len()), ("secret.missing", 0));
        for broken in [
            marked("\"\"", &json!(7)),
            marked("7", &json!([{ "at": "", "offset": 0, "name": "no" }])),
            marked("\"\"", &json!([{ "at": "", "offset": 0, "name": "../no" }])),
            vec![1],
        ] {
            assert_eq!(run(&broken, Ok(Bytes::new())).0.expect_err("broken").code, "task.bad_argument");
        }
    }

    #[test]
    fn what_comes_back_has_no_secret() {
        let places = json!([
            { "at": "", "offset": 0, "name": "crm" },
            { "at": "", "offset": 0, "name": "pin" },
            { "at": "", "offset": 0, "name": "no" },
        ]);
        let with = marked("\"\"", &places);
        let output =
            r#"{"a":"x s3cr\"et\/ä+ no","s3cr\"et/\u00e4+":[8731,87310,1.10],"u":"?k=s3cr%22et%2F%C3%A4%2B&l"}"#;
        let (said, _) = run(&with, Ok(Bytes::from(output)));
        assert_eq!(said, Ok(Bytes::from(r#"{"***":["***",87310,1.10],"a":"x *** no","u":"?k=***&l"}"#)));
        let untouched = Bytes::from_static(b"{ \"b\": 1.0, \"a\": \"no\" }");
        assert_eq!(run(&with, Ok(untouched.clone())).0, Ok(untouched));
        let mut failure = Failure::retryable("http.connect", "cannot reach https://x.test/8731");
        failure.detail = Some(Bytes::from_static(b"[\"8731\"]"));
        let said = run(&with, Err(failure)).0.expect_err("a failure");
        assert_eq!((said.message.as_str(), said.retryable), ("cannot reach https://x.test/***", true));
        assert_eq!(said.detail, Some(Bytes::from_static(b"[\"***\"]")));
    }
}
