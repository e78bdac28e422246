//! Times of lists in large histories: `cargo test -p nova-history large -- --ignored --nocapture`.

use std::time::Instant;

use nova_testkit::Postgres;
use sqlx::{AssertSqlSafe, PgConnection};

use super::*;

/// Executions of 50 workflows, of which one in a hundred has failed, each with a label that a hundred others have.
fn rows(count: u32, id: &str) -> AssertSqlSafe<String> {
    AssertSqlSafe(format!(
        "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {count})
        INSERT INTO executions SELECT 'default', {id}, 'w' || (n % 50), CASE WHEN n % 101 = 0 THEN 'FAILED'
          WHEN n % 1009 = 0 THEN 'RUNNING' ELSE 'COMPLETED' END, 1, n, n + 5, 'api', '{{}}', NULL, NULL, 4 FROM numbers;
        INSERT INTO labels SELECT namespace, 'customer=' || (started_at % {}), started_at, id FROM executions ORDER BY 2",
        count / 100
    ))
}

async fn measure(history: &History) {
    let all = || Filter { namespace: "default".into(), limit: 50, ..Filter::default() };
    let (failed, workflow) = (|| vec!["FAILED".into()], || Some("w7".into()));
    for (name, count, filter) in [
        ("newest", 50, all()),
        ("state", 50, Filter { states: failed(), ..all() }),
        ("workflow", 50, Filter { workflow: workflow(), ..all() }),
        ("unknown workflow", 0, Filter { workflow: Some("none".into()), ..all() }),
        ("workflow and state", 50, Filter { workflow: workflow(), states: failed(), ..all() }),
        ("time", 50, Filter { after: Some((500_000, Vec::new())), ..all() }),
        ("label", 50, Filter { labels: vec!["customer=4711".into()], ..all() }),
        ("id", 50, Filter { ids: Some([0; 16]..=[255; 16]), ..all() }),
    ] {
        let mut longest = Duration::ZERO;
        // PostgreSQL may change the plan after five runs on a connection.
        for _ in 0..30 {
            let begun = Instant::now();
            assert_eq!(history.list(&filter).await.unwrap().len(), count, "{name}");
            longest = longest.max(begun.elapsed());
        }
        println!("{name}: {longest:.1?}");
        assert!(longest <= Duration::from_millis(200));
    }
}

#[tokio::test]
#[ignore = "takes a minute"]
async fn a_million_in_sqlite() {
    let folder = tempfile::tempdir().unwrap();
    let history = History::open(&folder.path().join("db"), cluster()).await.unwrap();
    let mut connection = SqliteConnectOptions::new().filename(folder.path().join("db")).connect().await.unwrap();
    sqlx::raw_sql(rows(1_000_000, "CAST(printf('%02d%014d', n % 24, n) AS BLOB)"))
        .execute(&mut connection)
        .await
        .unwrap();
    measure(&history).await;
}

#[tokio::test]
#[ignore = "takes minutes and 8 GB of disk"]
async fn ten_million_in_postgres() {
    let server = Postgres::start().unwrap();
    let history = postgres::shared(&server).await;
    let mut connection = PgConnection::connect(&server.url()).await.unwrap();
    sqlx::raw_sql(rows(10_000_000, "int8send(n % 24) || int8send(n)")).execute(&mut connection).await.unwrap();
    // What autovacuum does while the tables grow.
    sqlx::raw_sql("ANALYZE").execute(&mut connection).await.unwrap();
    measure(&history).await;
}
