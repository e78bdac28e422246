//! Identities, permissions and namespaces.

use std::process::Output;

use nova_access::{Permission, Role};
use nova_api::{Needs, Route};
use nova_testkit::{DevCluster, DevOptions, Dir, Nova, until};
use reqwest::Method;
use serde_json::{Value, json};

use crate::rig::{Dev, NOOP, SOON, answer, nova, text};

/// A cluster that requires credentials, with the key of its administrator.
pub struct Guarded {
    pub dev: Dev,
    admin: String,
}

fn printed(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    text(&output.stdout).trim().to_owned()
}

impl Guarded {
    pub fn start() -> Self {
        Self::of(Dev::with_flags(&["--auth"]))
    }

    fn of(dev: Dev) -> Self {
        let coordinator = format!("http://{}", dev.coordinator());
        let created = nova().args(["admin", "create-key", "root", "--coordinator", &coordinator]).output().unwrap();
        Self { admin: printed(&created), dev }
    }

    pub async fn ask(
        &self,
        method: Method,
        path: &str,
        namespace: &str,
        token: &str,
        body: Option<&Value>,
    ) -> (u16, Value) {
        let mut request = self.dev.http.request(method, format!("{}{path}", self.dev.url));
        request = request.header("nova-namespace", namespace);
        if !token.is_empty() {
            request = request.bearer_auth(token);
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        answer(request.send().await.unwrap()).await
    }

    pub async fn key(&self, name: &str, grants: &[&str]) -> (String, String) {
        let body = json!({ "name": name, "grants": grants });
        let (status, key) = self.ask(Method::POST, "/api/v1/keys", "default", &self.admin, Some(&body)).await;
        assert_eq!(status, 201, "{key:#}");
        (key["token"].as_str().unwrap().to_owned(), key["id"].as_str().unwrap().to_owned())
    }
}

/// Replaces the parameters of a path by names that nothing has.
fn filled(path: &str) -> String {
    let id = "0003019b31f2aabbccddeeff00112233";
    path.replace("{id}", id).replace("{hash}", &"a".repeat(64)).replace("{name}", "nothing")
}

/// Each role with each route, in its own namespace, in another one, and without any.
#[tokio::test(flavor = "multi_thread")]
async fn each_role_can_use_the_routes_of_its_permissions_and_no_others() {
    let guarded = Guarded::start();
    let body = json!({ "name": "shop" });
    let (status, _) = guarded.ask(Method::POST, "/api/v1/namespaces", "default", &guarded.admin, Some(&body)).await;
    assert_eq!(status, 201);
    let (mut tried, mut refused) = (0, 0);
    for role in Role::ALL {
        let (inside, _) = guarded.key(&format!("{role}-shop"), &[&format!("{role}@shop")]).await;
        let (everywhere, _) = guarded.key(&format!("{role}-all"), &[role.name()]).await;
        for Route { method, path, needs } in nova_api::permissions() {
            let may = |permission: Permission| role.permissions().contains(permission);
            // For the key of one namespace: in that namespace, and in another one. For the other key: anywhere.
            let expected = match needs {
                Needs::Nothing | Needs::Identity => [true, true, true],
                Needs::InNamespace(permission) => [may(permission), false, may(permission)],
                Needs::InCluster(permission) => [false, false, may(permission)],
            };
            let tries = [("shop", &inside), ("default", &inside), ("default", &everywhere)];
            for ((namespace, token), expected) in tries.into_iter().zip(expected) {
                let (status, answer) = guarded.ask(method.clone(), &filled(&path), namespace, token, None).await;
                let forbidden = status == 403 && answer["code"] == "auth.forbidden";
                assert_eq!(forbidden, !expected, "{role} {method} {path} in {namespace}: {status} {answer:#}");
                assert_ne!(status, 401, "{role} {method} {path}: {answer:#}");
                (tried, refused) = (tried + 1, refused + usize::from(forbidden));
            }
            if role == Role::Viewer {
                let (status, answer) = guarded.ask(method.clone(), &filled(&path), "shop", "", None).await;
                assert_eq!(status == 401, needs != Needs::Nothing, "{method} {path}: {status} {answer:#}");
            }
        }
    }
    assert!(tried > 400 && refused > 150, "{tried} {refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_and_revoked_keys_are_refused_and_the_log_tells_who_asked() {
    let guarded = Guarded::start();
    let (token, id) = guarded.key("ci", &["editor"]).await;
    let (status, _) = answer(
        guarded.dev.http.post(guarded.dev.path("/workflows")).bearer_auth(&token).body(NOOP).send().await.unwrap(),
    )
    .await;
    assert_eq!(status, 201);
    let slow = "{ apiVersion: nova/v1, kind: Workflow, metadata: { name: slow }, spec: { do: [ { id: a, type: wait, for: 1h } ] } }";
    let stored = guarded.dev.http.post(guarded.dev.path("/workflows")).bearer_auth(&token).body(slow).send().await;
    assert_eq!(stored.unwrap().status(), 201);
    let submit = json!({ "workflow": "slow" });
    let (status, begun) = guarded.ask(Method::POST, "/api/v1/executions", "default", &token, Some(&submit)).await;
    assert_eq!(status, 201, "{begun:#}");
    let execution = format!("/api/v1/executions/{}", begun["id"].as_str().unwrap());
    for action in ["suspend", "resume", "cancel"] {
        let (status, body) = guarded.ask(Method::POST, &format!("{execution}/{action}"), "default", &token, None).await;
        assert_eq!(status, 202, "{body:#}");
    }
    let events = until("the events of the commands", SOON, async || {
        let (_, body) = guarded.ask(Method::GET, &format!("{execution}/events"), "default", &token, None).await;
        let events = body["events"].as_array().cloned().unwrap_or_default();
        if events.iter().any(|event| event["type"] == "ended") { Ok(events) } else { Err(body.to_string()) }
    })
    .await
    .unwrap();
    let by: Vec<_> = events.iter().filter_map(|event| Some((event["type"].as_str()?, event["by"].as_str()?))).collect();
    assert_eq!(by, [("suspended", "key:ci"), ("resumed", "key:ci"), ("cancelRequested", "key:ci")]);
    assert_eq!(events[0]["startedBy"], "key:ci");
    let (status, again) = guarded.ask(Method::POST, &format!("{execution}/rerun"), "default", &token, None).await;
    assert_eq!(status, 202, "{again:#}");
    let rerun = format!("/api/v1/executions/{}", again["id"].as_str().unwrap());
    let (_, rerun) = guarded.ask(Method::GET, &rerun, "default", &token, None).await;
    assert_eq!(rerun["startedBy"], format!("rerun:{}/key:ci", begun["id"].as_str().unwrap()));

    // Nobody passes on more than they have.
    let more = json!({ "name": "more", "grants": ["viewer"] });
    let (status, refused) = guarded.ask(Method::POST, "/api/v1/keys", "default", &token, Some(&more)).await;
    assert_eq!((status, &refused["code"]), (403, &json!("auth.forbidden")), "{refused:#}");

    let mut other = token.clone();
    let last = if other.ends_with('0') { "1" } else { "0" };
    other.replace_range(other.len() - 1.., last);
    for wrong in [&other[..], "nova_", "x", "eyJhbGciOiJub25lIn0.e30."] {
        let (status, body) = guarded.ask(Method::GET, "/api/v1/workflows", "default", wrong, None).await;
        assert_eq!((status, &body["code"]), (401, &json!("auth.invalid")), "{wrong}: {body:#}");
    }
    let (status, _) = guarded.ask(Method::DELETE, &format!("/api/v1/keys/{id}"), "default", &guarded.admin, None).await;
    assert_eq!(status, 204);
    let (status, body) = guarded.ask(Method::GET, "/api/v1/workflows", "default", &token, None).await;
    assert_eq!((status, &body["code"]), (401, &json!("auth.invalid")), "{body:#}");
}

/// As a user: log in, create a namespace and a key for it, and work in it.
#[tokio::test(flavor = "multi_thread")]
async fn the_commands_use_the_stored_key() {
    let guarded = Guarded::start();
    let home = tempfile::tempdir().unwrap();
    let run = |arguments: &[&str], input: &str| {
        let key = home.path().join("input");
        std::fs::write(&key, input).unwrap();
        let mut command = nova();
        command.env("NOVA_URL", &guarded.dev.url).env("XDG_CONFIG_HOME", home.path()).env_remove("NOVA_TOKEN");
        command.args(arguments).stdin(std::fs::File::open(&key).unwrap()).output().unwrap()
    };
    let refused = run(&["list", "workflows"], "");
    assert_eq!(refused.status.code(), Some(3));
    assert!(text(&refused.stderr).contains("login` stores an API key"), "{refused:?}");
    assert!(!run(&["login"], "nova_wrong").status.success());
    assert!(printed(&run(&["login"], &guarded.admin)).contains("as key:root"));
    printed(&run(&["namespace", "create", "shop"], ""));
    let token = printed(&run(&["key", "create", "shopkeeper", "--grant", "editor@shop", "--expires", "90d"], ""));
    assert!(printed(&run(&["key", "list"], "")).contains("shopkeeper"));
    printed(&run(&["login"], &token));
    let listed = printed(&run(&["namespace", "list", "-o", "json"], ""));
    let listed: Value = serde_json::from_str(&listed).unwrap();
    assert_eq!(listed["namespaces"].as_array().unwrap().len(), 1, "{listed:#}");
    let file = home.path().join("noop.yaml");
    std::fs::write(&file, NOOP).unwrap();
    let file = file.to_str().unwrap();
    printed(&run(&["-n", "shop", "apply", file], ""));
    assert!(printed(&run(&["-n", "shop", "run", "noop"], "")).contains("COMPLETED"));
    assert_eq!(run(&["run", "noop"], "").status.code(), Some(3), "it has no permission in the default namespace");
    printed(&run(&["login"], &guarded.admin));
    let used = run(&["namespace", "delete", "shop", "--yes"], "");
    assert!(text(&used.stderr).contains("it has workflows"), "{used:?}");
    printed(&run(&["-n", "shop", "delete", "workflow", "noop", "--yes"], ""));
    printed(&run(&["namespace", "delete", "shop", "--yes"], ""));
    printed(&run(&["logout"], ""));
    assert_eq!(run(&["namespace", "list"], "").status.code(), Some(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_path_can_name_the_namespace() {
    let dev = Dev::start();
    let created = dev.http.post(dev.path("/namespaces")).json(&json!({ "name": "shop" })).send().await.unwrap();
    assert_eq!(created.status(), 201);
    let stored = dev.http.post(dev.path("/namespaces/shop/workflows")).body(NOOP).send().await.unwrap();
    assert_eq!(stored.status(), 201);
    let begun =
        dev.http.post(dev.path("/namespaces/shop/executions")).json(&json!({ "workflow": "noop" })).send().await;
    let begun = begun.unwrap();
    assert_eq!(begun.status(), 201);
    let location = begun.headers()["location"].to_str().unwrap().to_owned();
    assert!(location.starts_with("/api/v1/namespaces/shop/executions/"), "{location}");
    let found = dev.http.get(format!("{}{location}", dev.url)).send().await.unwrap();
    assert_eq!(found.status(), 200);
    let id = location.rsplit('/').next().unwrap();
    assert_eq!(dev.get(&format!("/executions/{id}")).await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_recorded_and_callers_have_a_limit() {
    let dir = tempfile::tempdir().unwrap();
    let (config, log) = (dir.path().join("api.toml"), dir.path().join("audit.log"));
    let settings = format!("auth = {{ required = true, audit = '{}', requests_per_minute = 30 }}", log.display());
    std::fs::write(&config, settings).unwrap();
    let guarded = Guarded::of(Dev::with_flags(&["--api-config", config.to_str().unwrap()]));
    let (token, _) = guarded.key("ci", &["editor"]).await;
    let applied = guarded.dev.http.post(guarded.dev.path("/workflows")).bearer_auth(&token).body(NOOP).send().await;
    let applied = applied.unwrap();
    assert_eq!(
        (applied.status().as_u16(), &applied.headers()["ratelimit-policy"]),
        (201, &"\"caller\";q=30;w=60".parse().unwrap())
    );
    let submit = json!({ "workflow": "noop" });
    let (status, begun) = guarded.ask(Method::POST, "/api/v1/executions", "default", &token, Some(&submit)).await;
    assert_eq!(status, 201);
    assert_eq!(guarded.ask(Method::DELETE, "/api/v1/namespaces/shop", "default", &token, None).await.0, 403);
    assert_eq!(guarded.ask(Method::GET, "/api/v1/workflows", "default", &token, None).await.0, 200);

    let expected = [
        ("key:root", "/api/v1/keys", 201),
        ("key:ci", "/api/v1/workflows", 201),
        ("key:ci", "/api/v1/executions", 201),
        ("key:ci", "/api/v1/namespaces/shop", 403),
    ];
    let lines = until("the record of the last request", SOON, async || {
        let text = std::fs::read_to_string(&log).unwrap();
        let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        if lines.len() >= expected.len() { Ok(lines) } else { Err(text) }
    })
    .await
    .unwrap();
    let found: Vec<_> = lines
        .iter()
        .map(|line| (line["who"].as_str().unwrap(), line["path"].as_str().unwrap(), line["status"].as_u64().unwrap()))
        .collect();
    assert_eq!(found, expected);
    assert_eq!(lines[0]["from"], "127.0.0.1");
    assert!(lines[2]["created"].as_str().unwrap().ends_with(begun["id"].as_str().unwrap()));
    let verify = || nova().args(["admin", "verify-audit"]).arg(&log).output().unwrap();
    assert!(printed(&verify()).contains("4 lines, from number 1"));
    let changed = std::fs::read_to_string(&log).unwrap().replace("key:root", "key:evil");
    std::fs::write(&log, changed).unwrap();
    assert!(text(&verify().stderr).contains("line 2 does not belong to the log"));

    let mut refused = None;
    for _ in 0..40 {
        let request = guarded.dev.http.get(guarded.dev.path("/workflows")).bearer_auth(&token);
        let response = request.send().await.unwrap();
        if response.status() == 429 {
            assert!(response.headers().contains_key("retry-after"));
            refused = Some(answer(response).await.1);
            break;
        }
    }
    assert_eq!(refused.expect("the limit is 30")["code"], "limit.requests");
    let (status, _) = guarded.ask(Method::GET, "/api/v1/workflows", "default", &guarded.admin, None).await;
    assert_eq!(status, 200, "another caller has a limit of its own");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_development_cluster_with_https_becomes_ready() {
    let nova = Nova::at(env!("CARGO_BIN_EXE_nova")).unwrap();
    let options = DevOptions { secure: true, ..DevOptions::default() };
    let cluster = DevCluster::start_in(&nova, &options, Dir::temporary().unwrap()).await.unwrap();
    cluster.rest().apply(NOOP).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_namespace_in_a_document_needs_a_permission_too() {
    let guarded = Guarded::start();
    let shop = json!({ "name": "shop" });
    assert_eq!(guarded.ask(Method::POST, "/api/v1/namespaces", "default", &guarded.admin, Some(&shop)).await.0, 201);
    let (token, _) = guarded.key("shop", &["editor@shop"]).await;
    for (namespace, expected) in [("default", 403), ("shop", 201)] {
        let document = json!({
            "apiVersion": "nova/v1", "kind": "Workflow",
            "metadata": { "name": "stray", "namespace": namespace },
            "spec": { "do": [{ "id": "a", "type": "set" }] },
        });
        let (status, body) = guarded.ask(Method::POST, "/api/v1/workflows", "shop", &token, Some(&document)).await;
        assert_eq!(status, expected, "{body:#}");
    }
    assert_eq!(guarded.ask(Method::GET, "/api/v1/workflows/stray", "default", &guarded.admin, None).await.0, 404);
}
