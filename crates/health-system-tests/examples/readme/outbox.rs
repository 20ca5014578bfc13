//! A worker that sends the mails in the `outbox` table: as the recipe shows, and by hand.

use sqlx::{FromRow, PgPool};
use tokio::time::{Duration, sleep};

/// The code of `docs/recipes/outbox.md`.
pub(crate) mod guide {
    include!(concat!(env!("OUT_DIR"), "/outbox.rs"));
}

/// A sent mail counts as a stored job.
#[expect(clippy::unused_async, reason = "the guide awaits it")]
async fn send(mail: &str) -> anyhow::Result<()> {
    assert_ne!(mail, "poison", "injected");
    anyhow::ensure!(mail != "refused", "the mail server refused the mail");
    println!("stored {mail}");
    Ok(())
}

pub(crate) async fn deliver_by_hand(pool: PgPool) {
    loop {
        if let Err(error) = deliver_due_mails(&pool).await {
            println!("cannot deliver a mail: {error}");
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn deliver_due_mails(pool: &PgPool) -> anyhow::Result<()> {
    while let Some(row) = sqlx::raw_sql(guide::CLAIM).fetch_optional(pool).await? {
        let (id, mail) = <(i64, String)>::from_row(&row)?;
        send(&mail).await?;
        let delete = sqlx::query("DELETE FROM outbox WHERE id = $1").bind(id);
        delete.execute(pool).await?;
    }
    Ok(())
}
