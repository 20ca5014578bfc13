//! Checks from closures, as users write them.

use std::sync::Arc;

use health_core::{CheckExt, Health, Outcome, Registration, Status, check_fn, check_fn_with_state};

/// Something of the service that a check uses, such as a connection pool.
#[derive(Clone)]
struct Pool(Arc<str>);

impl Pool {
    async fn query(&self, number: &str) -> Result<u8, std::num::ParseIntError> {
        tokio::task::yield_now().await;
        number.parse()
    }
}

async fn status(check: Registration) -> Status {
    let health = Health::new();
    let name = check.spec().name().to_owned();
    health.register(check).unwrap();
    health.start().unwrap();
    health.run_now(&name).await.unwrap();
    health.history(&name).unwrap().entries[0].status
}

#[tokio::test(start_paused = true)]
async fn closures_use_state_and_the_question_mark() {
    let pool = Pool("db01".into());
    for (check, expected) in [
        (
            check_fn_with_state("ok", pool.clone(), |pool| async move {
                pool.query("1").await?;
                Ok(())
            }),
            Status::Healthy,
        ),
        (
            check_fn_with_state("error", pool.clone(), |pool| async move {
                pool.query("one").await?;
                Ok(())
            }),
            Status::Unhealthy,
        ),
        (
            check_fn_with_state("text", pool.clone(), |pool| async move {
                if &*pool.0 == "db01" {
                    return Err("the pool is that of another service".into());
                }
                Ok(())
            }),
            Status::Unhealthy,
        ),
        (
            check_fn_with_state("outcome", pool.clone(), async |pool| {
                let rows = pool.query("0").await?;
                Ok(Outcome::degraded("few rows").detail("rows", rows))
            }),
            Status::Degraded,
        ),
        (
            check_fn("two errors", |_| async {
                std::str::from_utf8(b"7")?.parse::<u8>()?;
                Ok(true)
            })
            .named("two-errors"),
            Status::Healthy,
        ),
    ] {
        let name = check.spec().name().to_owned();
        assert_eq!(status(check).await, expected, "{name}");
    }
}
