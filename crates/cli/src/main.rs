//! The command line.

// This module comes first, because all others use its macros.
#[macro_use]
mod terminal;

mod access;
mod address;
mod admin;
mod apply;
mod approvals;
mod args;
mod ask;
mod bulk;
mod certs;
mod commands;
mod credentials;
mod data;
mod dev;
mod doctor;
mod documents;
mod error;
mod exact;
mod explain;
mod files;
mod graph;
mod history;
mod ids;
mod input;
mod kinds;
mod list;
mod live;
mod logs;
mod members;
mod moments;
mod pools;
mod print;
#[cfg(test)]
mod reference;
mod repair;
mod rest;
mod run;
mod secrets;
mod serve;
mod show;
mod top;
mod triggers;
mod usage;
mod vm;
mod workflow_tests;

use std::process::ExitCode;

use args::{Cli, Command};
use clap::{CommandFactory, Parser};
use error::Failed;
use rest::Rest;

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    if std::env::args_os().nth(1).is_some_and(|first| first == nova_executors::process::SUPERVISE) {
        return nova_executors::process::supervise();
    }
    if std::env::args_os().nth(1).is_some_and(|first| first == nova_executors::jq::EVALUATE) {
        return nova_executors::jq::evaluate();
    }
    if std::env::args_os().nth(1).is_some_and(|first| first == nova_machines::shim::ARGUMENT) {
        return nova_machines::shim::main();
    }
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => return args::explain(error),
    };
    nova_service_kit::raise_file_limit();
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("error: the runtime cannot start: {error}");
            return ExitCode::from(4);
        }
    };
    let result = runtime.block_on(run(cli));
    runtime.shutdown_timeout(std::time::Duration::from_secs(1));
    match (result, terminal::lost()) {
        (Ok(_), Some(error)) => {
            eprintln!("error: the results cannot be written: {error}");
            ExitCode::from(4)
        }
        (Ok(code), None) => code,
        (Err(failed), _) => {
            eprintln!("error: {failed}");
            ExitCode::from(failed.code())
        }
    }
}

async fn run(cli: Cli) -> Result<ExitCode, Failed> {
    let done = |()| ExitCode::SUCCESS;
    // Only commands that need an api call this, so a wrong address does not affect the others.
    let (url, namespace) = (cli.url(), cli.namespace());
    let rest = || Rest::new(&url, &namespace).map(Rest::patient);
    let format = cli.output;
    match cli.command {
        Command::Dev(dev) => dev::run(dev).await.map(done),
        Command::Serve(serve) => serve::run(serve).await.map(done),
        Command::Validate(files) => documents::validate(&files, format),
        Command::Kinds { kind } => kinds::run(kind.as_deref(), format).map(done),
        Command::Graph { file } => graph::run(&file).map(done),
        Command::Test(files) => workflow_tests::run(&files, format),
        Command::Apply(apply) => apply::run(&rest()?, &apply, format).await.map(done),
        Command::Run(run) => run::run(&rest()?, run, format).await,
        Command::Get(get) => show::get(&rest()?, &get, format).await.map(done),
        Command::List(list) => list::list(&rest()?, &list, format).await.map(done),
        Command::Delete(delete) => commands::delete(&rest()?, &delete).await.map(done),
        Command::Watch { execution } => {
            let rest = rest()?;
            let id = ids::execution(&rest, &execution).await?;
            live::follow(&rest, &id, format).await
        }
        Command::Logs(logs) => logs::run(&rest()?, &logs, format).await.map(done),
        Command::Cancel(cancel) => commands::cancel(&rest()?, &cancel, format).await,
        Command::Suspend(suspend) => commands::suspend(&rest()?, &suspend, format).await,
        Command::Resume(targets) => commands::resume(&rest()?, &targets, format).await,
        Command::Rerun(rerun) => commands::rerun(&rest()?, &rerun, format).await,
        Command::Export(matching) => data::export(&rest()?, &matching).await.map(done),
        Command::Erase(targets) => data::erase(&rest()?, &targets, format).await,
        Command::Signal(signal) => commands::signal(&rest()?, &signal).await.map(done),
        Command::Approval(approval) => approvals::run(&rest()?, approval, format).await.map(done),
        Command::Worker(worker) => commands::worker(&rest()?, worker, format).await.map(done),
        Command::Pool(pool) => pools::run(&rest()?, pool, format).await.map(done),
        Command::Workflow(change) => pools::pause(&rest()?, "workflow", change).await.map(done),
        Command::Top => top::run(&rest()?, format).await.map(done),
        Command::Usage(usage) => usage::run(&rest()?, &usage, format).await.map(done),
        Command::Quota(quota) => usage::quota(&rest()?, quota, format).await.map(done),
        Command::Trigger(trigger) => triggers::run(&rest()?, trigger, format).await.map(done),
        Command::Vm(vm) => vm::run(&rest()?, vm, format).await.map(done),
        Command::Explain { subject } => explain::run(&rest()?, &subject, format).await.map(done),
        Command::Login(login) => access::login(&url, &namespace, login).await.map(done),
        Command::Logout => access::logout(&url).map(done),
        Command::Key(key) => access::key(&rest()?, key, format).await.map(done),
        Command::Secret(secret) => secrets::run(&rest()?, secret, format).await.map(done),
        Command::Namespace(namespace) => access::namespace(&rest()?, namespace, format).await.map(done),
        Command::Admin(admin) => admin::run(admin, format).await.map(done),
        Command::Doctor(doctor) => doctor::run(doctor, format).await,
        Command::Completion { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "nova", &mut script);
            print!("{}", String::from_utf8_lossy(&script));
            Ok(ExitCode::SUCCESS)
        }
    }
}
