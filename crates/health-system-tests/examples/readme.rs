//! The README's program. It listens on `ADDRESS`, and its policy waits 2 s instead of 30 s.

include!(concat!(env!("OUT_DIR"), "/readme.rs"));

/// Routes by which a test overloads the pool, holds its connections, or leaks 1 MiB.
fn faults(pool: sqlx::PgPool) -> Router {
    let query = |sql: &'static str| {
        get(
            move |axum::extract::State(pool): axum::extract::State<sqlx::PgPool>| async move {
                let result = sqlx::query(sql).execute(&pool).await;
                result.map_or_else(|error| error.to_string(), |_| "done".to_owned())
            },
        )
    };
    let leak = || async {
        std::hint::black_box(vec![1_u8; 1 << 20].leak());
    };
    Router::new()
        .route("/slow", query("SELECT pg_sleep(1)"))
        .route("/locked", query("SELECT pg_advisory_xact_lock(1)"))
        .route("/leak", get(leak))
        .with_state(pool)
}
