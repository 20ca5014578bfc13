//! The README's program. It listens on `ADDRESS`, and its policy waits 2 s instead of 30 s.

include!(concat!(env!("OUT_DIR"), "/readme.rs"));

/// Routes by which a test overloads the pool, holds its connections, or leaks 1 MiB.
fn faults(pool: sqlx::PgPool) -> Router {
    Router::new()
        .route("/slow", get(|pool| execute(pool, "SELECT pg_sleep(1)")))
        .route(
            "/locked",
            get(|pool| execute(pool, "SELECT pg_advisory_xact_lock(1)")),
        )
        .route("/leak", get(leak))
        .with_state(pool)
}

async fn execute(pool: axum::extract::State<sqlx::PgPool>, sql: &'static str) -> String {
    match sqlx::query(sql).execute(&pool.0).await {
        Ok(_) => "done".to_owned(),
        Err(error) => error.to_string(),
    }
}

async fn leak() {
    std::hint::black_box(vec![1_u8; 1 << 20].leak());
}
