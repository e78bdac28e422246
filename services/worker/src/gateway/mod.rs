//! Lets programs in any language take tasks. Each one is a worker of the cluster, whose session this process keeps for it.

mod checkpoints;
mod messages;
pub(crate) mod port;
pub(crate) mod program;
mod routes;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use nova_executors::Registry;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use self::messages::{Hello, Refusal};
use self::program::Program;
use crate::memory::Memory;
use crate::metrics::Attempts;
use crate::name::Name;
use crate::session::{PAUSE, RunError, Worker};

const MAX_PROGRAMS: usize = 256;
/// Kinds are labels of metrics, and stay for as long as the process.
const MAX_KINDS: usize = 4_096;

struct Gateway {
    worker: Worker,
    token: Option<blake3::Hash>,
    stop: CancellationToken,
    programs: Mutex<HashMap<String, Arc<Program>>>,
    kinds: Mutex<BTreeSet<&'static str>>,
}

impl Worker {
    /// The routes of a gateway. Its programs drain when `stop` is cancelled.
    ///
    /// # Errors
    /// When its token cannot be read.
    pub fn gateway(&self, stop: &CancellationToken) -> Result<axum::Router, RunError> {
        let (worker, token, stop) = (self.clone(), self.config.gateway.token()?, stop.clone());
        Ok(routes::of(Arc::new(Gateway { worker, token, stop, programs: Mutex::default(), kinds: Mutex::default() })))
    }
}

impl Gateway {
    fn program(&self, id: &str) -> Result<Arc<Program>, Refusal> {
        let program = self.programs.lock().get(id).cloned().ok_or_else(|| Refusal::gone("session"))?;
        program.lease().map(|_| program)
    }

    fn add(&self, id: &str, hello: &Hello) -> Result<Arc<Program>, Refusal> {
        hello.check()?;
        let (mut known, mut programs, mut kinds) = (self.kinds.lock(), self.programs.lock(), BTreeMap::new());
        let new = hello.kinds.iter().filter(|it| !known.contains(&*it.name)).count();
        if programs.len() >= MAX_PROGRAMS || known.len() + new > MAX_KINDS {
            return Err(Refusal::unavailable(format!(
                "a gateway has at most {MAX_PROGRAMS} programs and {MAX_KINDS} kinds"
            )));
        }
        for kind in &hello.kinds {
            let name = known.get(&*kind.name).copied().unwrap_or_else(|| kind.name.clone().leak());
            known.insert(name);
            kinds.insert(name, Duration::from_millis(kind.heartbeat_ms.into()));
        }
        // Names are used again, because the cluster remembers each one.
        let mut names = (1..=MAX_PROGRAMS).map(|number| format!("{}.{}.{number}", self.worker.config.name, hello.name));
        let name = names.find(|name| programs.values().all(|it| it.name != *name)).unwrap_or_default();
        let program = Arc::new(Program::new(name, kinds, self.stop.child_token()));
        programs.insert(id.into(), Arc::clone(&program));
        Ok(program)
    }

    async fn open(self: Arc<Self>, hello: Hello) -> Result<(String, Arc<Program>), Refusal> {
        let id = format!("{:032x}", rand::random::<u128>());
        let (program, mut worker) = (self.add(&id, &hello)?, self.worker.clone());
        worker.registry = Registry::default().with(program.clone()).with_secrets(&worker.resolver);
        worker.attempts = Attempts::of(worker.registry.kinds());
        (worker.program, worker.boot) = (Some(Arc::clone(&program)), rand::random());
        (worker.config.name, worker.config.slots) = (program.name.clone(), hello.slots);
        let keeping = self.worker.programs.spawn(Arc::clone(&self).keep(id.clone(), worker, Arc::clone(&program)));
        tokio::select! {
            _ = program.validity.wait() => Ok((id, Arc::clone(&program))),
            ended = keeping => Err(match ended {
                Ok(Err(error)) => Refusal::invalid(error),
                _ => Refusal::unavailable("no session could be opened in the cluster"),
            }),
        }
    }

    /// The session of a lost program lapses like that of any lost worker.
    async fn keep(self: Arc<Self>, id: String, worker: Worker, program: Arc<Program>) -> Result<(), RunError> {
        let session = async {
            let mut name = Name::new(&Memory::default());
            while !program.validity.initialized() && !program.drain.is_cancelled() {
                worker.session(&mut name, &program.drain).await?;
                tokio::time::sleep(PAUSE).await;
            }
            Ok(())
        };
        let ended = tokio::select! {
            ended = session => ended,
            () = program.lost() => {
                tracing::warn!(name = program.name, "a program has not polled in time; its session ends");
                Ok(())
            }
        };
        program.validity.get().into_iter().for_each(|it| it.end());
        self.programs.lock().remove(&id);
        ended
    }
}
