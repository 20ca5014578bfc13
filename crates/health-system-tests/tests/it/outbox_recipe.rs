//! Runs the SQL of `docs/recipes/outbox.md` with a backlog, on a real PostgreSQL.

use health_testkit::postgres;

const RECIPE: &str = include_str!("../../../../docs/recipes/outbox.md");

fn between(start: &str, end: &str) -> &'static str {
    let (_, rest) = RECIPE.split_once(start).unwrap();
    rest.split_once(end).unwrap().0
}

#[tokio::test]
async fn a_claim_does_not_read_the_whole_backlog() {
    let server = postgres::start().await;
    let client = postgres::client(server.port).await;
    let backlog = "INSERT INTO outbox (mail) SELECT generate_series(1, 10000); ANALYZE outbox";
    for sql in [between("```sql", "```"), backlog] {
        client.batch_execute(sql).await.unwrap();
    }

    let explain = format!("EXPLAIN {}", between("CLAIM: &str = \"", "\";"));
    let rows = client.query(&explain, &[]).await.unwrap();
    let plan: String = rows.iter().map(|row| row.get::<_, &str>(0)).collect();
    assert!(!plan.contains("Seq Scan"), "{plan}");
}
