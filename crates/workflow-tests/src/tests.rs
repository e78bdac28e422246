use nova_model::Format;

use super::*;

const WORKFLOW: &str = r#"
apiVersion: nova/v1
kind: Workflow
metadata: { name: order }
spec:
  input: { type: object, required: [total] }
  nodes:
    - { id: price, type: http, timeout: 5m, retry: { maxAttempts: 3, initial: 1m, jitter: none }, with: { url: "http://shop/price" }, output: "${ output.body.price }" }
    - { id: pause, type: wait, for: 3d }
    - { id: large, type: if, needs: [price, pause], test: "input.total > 100" }
    - { id: review, type: task, kind: review, needs: [large.true], timeout: 1h }
    - { id: send, type: task, kind: echo, needs: [review, large.false], with: { price: "${ nodes.price.output }" } }
  output: "${ nodes.send.output }"
"#;

fn judged(test: &str) -> Vec<String> {
    judged_with(WORKFLOW, test)
}

fn judged_with(workflow: &str, test: &str) -> Vec<String> {
    let document = nova_model::parse(workflow.as_bytes(), "order.yaml", Format::Yaml).unwrap();
    let compiled = nova_model::compile(&document).unwrap_or_else(|problems| panic!("{problems}"));
    let test: Test = serde_saphyr::from_str(test).unwrap_or_else(|error| panic!("{error}"));
    let mut problems = unknown(&compiled, &test);
    problems.extend(judge(&compiled, &test, None).1);
    problems
}

/// A list of nodes in a workflow of the namespace `shop`.
fn steps(nodes: &str, test: &str) -> Vec<String> {
    let start = "apiVersion: nova/v1\nkind: Workflow\nmetadata: { name: steps, namespace: shop }\nspec:\n  do:\n";
    judged_with(&format!("{start}{nodes}"), &format!("name: x\n{test}"))
}

#[test]
fn tasks_are_judged_as_a_worker_judges_them() {
    let http =
        "    - { id: a, type: http, with: { url: \"${ input.url }\" }, retry: { maxAttempts: 3, jitter: none } }";
    let none = Vec::<String>::new();
    let url = "input: { url: \"http://shop\" }";
    let wrong = steps(http, "input: { url: 5 }\nmocks: { a: {} }\nexpect: { error: task.bad_argument }");
    assert_eq!(wrong, none, "the argument is checked before the mock answers");
    let slow = format!(
        "{url}\nmocks: {{ a: [ {{ hangs: true }}, {{ after: 45s }}, {{}} ] }}\nexpect: {{ attempts: {{ a: 3 }} }}"
    );
    assert_eq!(steps(http, &slow), none, "a request lasts 30 seconds at most");
    let tls = format!("{url}\nmocks: {{ a: [ {{ error: http.tls }}, {{}} ] }}");
    assert_eq!(steps(http, &tls), none, "the description of the kind says which codes are retryable");
    let secret =
        "    - { id: a, type: task, kind: echo, with: { key: \"${ secret('crm') }\", id: 1234567890123456789 } }";
    let expect = |id: &str| steps(secret, &format!("expect: {{ output: {{ key: '***', id: {id} }} }}"));
    assert_eq!(expect("1234567890123456789"), none);
    assert_eq!(expect("1234567890123456788").len(), 1, "large numbers are compared exactly");
    let fails = "    - { id: a, type: task, kind: fail, with: { attempts: 2 }, retry: 3 }\n    - { id: b, type: transform, with: \"${ execution.namespace }\" }";
    assert_eq!(steps(fails, "expect: { output: shop, attempts: { a: 3 } }"), none);
    let scope = "    - { id: g, retry: { maxAttempts: 3 }, do: [ { id: i, type: task, kind: noop }, { id: j, type: http, with: { url: \"http://a\" } } ] }";
    let scope =
        steps(scope, "mocks: { j: [ { error: http.5xx.503 }, {} ] }\nexpect: { attempts: { g: 2, i: 2, j: 2 } }");
    assert_eq!(scope, none);
    let unknown = steps(http, "mocks: { A: {}, a: {} }\ninput: { url: \"http://shop\" }");
    assert_eq!(unknown, ["mocks: there is no node 'A', did you mean 'a'?"]);
}

#[test]
fn the_engine_takes_the_path_that_the_input_asks_for() {
    let small = "
        name: a small order is sent without a review
        input: { total: 5 }
        mocks: { price: [ { error: http.5xx.503 }, { output: { body: { price: 7 } }, after: 2s } ] }
        expect:
          output: { price: 7.0 }
          path: [price, pause, large, send]
          nodes: { review: SKIPPED }
          attempts: { price: 2 }";
    assert_eq!(judged(small), Vec::<String>::new());
    let large = small.replace("total: 5", "total: 500");
    assert_eq!(judged(&large), ["the node 'review' runs the task 'review', which needs a mock"]);
    let problems = judged(&large.replace("mocks: {", "mocks: { review: { after: 10m },"));
    assert_eq!(
        problems,
        [
            "path: expected price, pause, large, send, found price, pause, large, review, send",
            "nodes.review: expected SKIPPED, found COMPLETED",
        ]
    );
}

#[test]
fn errors_timeouts_and_cancels_end_it_as_on_a_cluster() {
    let test = |mocks: &str, expect: &str| {
        judged(&format!("name: x\ninput: {{ total: 500 }}\nmocks: {mocks}\nexpect: {expect}"))
    };
    let priced = "price: { output: { body: { price: 7 } } }";
    assert_eq!(test("{ price: { error: http.4xx.404 } }", "{ error: http.4xx.404, attempts: { price: 1 } }"), [""; 0]);
    assert_eq!(test(&format!("{{ {priced}, review: {{ hangs: true }} }}"), "{ error: timeout.total }"), [""; 0]);
    let wrong =
        test(&format!("{{ {priced}, review: {{ error: review.refused, message: too late }} }}"), "{ output: null }");
    assert_eq!(
        wrong,
        ["state: expected COMPLETED, found FAILED", "the execution failed with review.refused: too late"]
    );
    let cancelled = "name: x\ninput: { total: 5 }\ncancelAfter: 1d\nmocks: { price: { output: { body: { price: 7 } } } }\nexpect: { state: CANCELLED, nodes: { pause: CANCELLED } }";
    assert_eq!(judged(cancelled), [""; 0]);
}

#[test]
fn wrong_tests_are_told_with_their_place() {
    let problems = judged("name: x\ninput: {}");
    assert!(problems[0].contains("total"), "{problems:?}");
    for (test, why) in [
        ("name: x\nmocks: { price: { outputs: 1 } }", "mocks.price: unknown field `outputs`"),
        ("name: x\nmocks: { price: [] }", "mocks.price: the list is empty"),
        ("name: x\nmocks: { price: { output: 1, error: a.b } }", "has both output and error"),
        (
            "name: x\nmocks: { price: [ {}, { message: late } ] }",
            "mocks.price[1]: describes an error, but has no error code",
        ),
        ("name: x\ncancelAfter: soon", "'soon' is not a duration"),
        ("name: x\nexpects: {}", "unknown field"),
    ] {
        let error = serde_saphyr::from_str::<Test>(test).unwrap_err().to_string();
        assert!(error.contains(why), "{test}: {error}");
    }
}
