//! Tests that the committed code matches `proto/`. `NOVA_REGENERATE=1 cargo test -p nova-wire generated` writes it.

use std::fs;
use std::path::Path;

#[test]
fn generated_code_is_fresh() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let proto = root.join("../../proto");
    let files = ["v1/payload", "v1/bus", "v1/program", "v1/log", "v1/coordinator", "v1/snapshot", "raft/v1/raft"]
        .map(|name| format!("nova/{name}.proto"));
    let files = files.into_iter().chain(["externalscaler/scaler.proto".into()]);
    let descriptors = protox::compile(files, [&proto]).expect("proto/ compiles");
    let folder = tempfile::tempdir().expect("a temporary folder");
    tonic_prost_build::configure()
        .bytes(".")
        // These fields are rare and large. Without a box, every payload would be as large, and payloads are moved
        // often.
        .boxed(".nova.v1.Payload.kind.stored")
        .boxed(".nova.v1.Submit.trace")
        .boxed(".nova.v1.Submit.earlier")
        .boxed(".nova.v1.ExecutionEvent.AcceptedEvent.trace")
        .boxed(".nova.v1.Assignment.trace")
        .boxed(".nova.v1.Offer.trace")
        .boxed(".nova.v1.ExecutionEvent.NodeCompleted.failure")
        // A mock in a test implements only the methods that it needs. The services deny the lint
        // `missing_trait_methods` of clippy, so that they implement all of them.
        .generate_default_stubs(true)
        .out_dir(folder.path())
        .compile_fds(descriptors)
        .expect("code can be generated");
    for name in ["nova.v1.rs", "nova.raft.v1.rs", "externalscaler.rs"] {
        let fresh = fs::read_to_string(folder.path().join(name)).expect("one file per package");
        let committed = root.join("src/gen").join(name);
        if std::env::var_os("NOVA_REGENERATE").is_some() {
            fs::write(&committed, fresh).expect("the generated file can be written");
            continue;
        }
        let stale = fs::read_to_string(&committed).expect("the generated file is committed");
        assert!(fresh == stale, "src/gen/{name} is stale: run NOVA_REGENERATE=1 cargo test -p nova-wire generated");
    }
}
