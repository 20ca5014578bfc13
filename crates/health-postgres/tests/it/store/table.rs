//! The creation of the table harms no subscriber, and grants nothing to visitors.

use std::assert_matches;

use health_cluster::keys::LEADER;
use health_cluster::{Cluster, Store, StoreError};
use health_core::Health;
use health_postgres::PostgresStore;
use health_testkit::harness::until_async;
use health_testkit::postgres::{self, address};
use health_testkit::server::Server;
use tokio_postgres::Client;

use super::{documented_migration, start_pgbouncer};
use crate::slots::start_with_logical_log;
use crate::{retry, run, sqlx08, stores};

/// A client of a superuser in the service's database.
async fn superuser(server: &Server) -> Client {
    drop(postgres::admin(server.port).await);
    let address = address("postgres", server.port);
    postgres::open(&address).await.unwrap()
}

/// A store with each client.
fn all_stores(port: u16) -> impl Iterator<Item = PostgresStore> {
    let address = address("app", port);
    let sqlx08 = PostgresStore::new(sqlx08(&address, 1), "sqlx08");
    stores(&address).into_iter().chain([sqlx08])
}

async fn wait_for_rows(client: &Client, table: &str, count: u64) {
    let sql = format!("SELECT FROM {table}");
    retry(async || (client.execute(&sql, &[]).await.unwrap() == count).then_some(())).await;
}

/// The migration in the message of the `cluster` check, which is limited in length.
async fn suggested_migration(port: u16) -> String {
    let health = Health::new();
    health.start().unwrap();
    let store = PostgresStore::connect(&address("app", port), "shop").unwrap();
    let _cluster = Cluster::join(&health, store).await.unwrap();

    let message = || health.check_state("cluster").unwrap().message().to_owned();
    until_async("the migration", || message().contains("CREATE")).await;
    let message = message();
    health.stop().await;
    message[message.find("CREATE").unwrap()..].to_owned()
}

#[tokio::test]
async fn a_table_that_would_be_published_needs_the_migration() {
    let publisher = start_with_logical_log().await;
    let subscriber = postgres::start().await;
    let pooler = start_pgbouncer(publisher.port);
    let on_publisher = superuser(&publisher).await;
    let on_subscriber = superuser(&subscriber).await;
    for client in [&on_publisher, &on_subscriber] {
        run(client, "CREATE TABLE orders (id int PRIMARY KEY)").await;
    }
    run(&on_publisher, "CREATE PUBLICATION shop FOR ALL TABLES").await;
    let source = address("postgres", publisher.port);
    let subscribe = format!("CREATE SUBSCRIPTION shop CONNECTION '{source}' PUBLICATION shop");
    run(&on_subscriber, &subscribe).await;

    for store in all_stores(publisher.port).chain(all_stores(pooler.port)) {
        let error = store.put(LEADER, None, b"").await.unwrap_err();
        assert_matches!(error, StoreError::Refused(_));
        assert!(error.to_string().contains("a publication"), "{error}");
    }
    run(&on_publisher, "INSERT INTO orders VALUES (1)").await;
    wait_for_rows(&on_subscriber, "orders", 1).await;

    let migration = suggested_migration(publisher.port).await;
    run(&on_subscriber, &migration).await;
    run(&*postgres::client(publisher.port).await, &migration).await;
    for store in all_stores(pooler.port) {
        store.put(LEADER, None, b"").await.unwrap();
    }
    run(&on_publisher, "INSERT INTO orders VALUES (2)").await;
    wait_for_rows(&on_subscriber, "orders", 2).await;

    postgres::end(subscriber);
    postgres::end(publisher);
}

#[tokio::test]
async fn only_a_publication_that_would_include_the_table_counts() {
    let server = postgres::start().await;
    let client = superuser(&server).await;
    run(&client, "CREATE SCHEMA other; CREATE TABLE orders (id int)").await;
    let store = PostgresStore::connect(&address("app", server.port), "shop").unwrap();

    for (tables, is_created) in [
        ("", true),
        ("FOR TABLE orders", true),
        ("FOR TABLES IN SCHEMA other", true),
        ("FOR TABLES IN SCHEMA public", false),
        ("FOR ALL TABLES", false),
    ] {
        run(&client, &format!("CREATE PUBLICATION shop {tables}")).await;
        assert_eq!(store.get(LEADER).await.is_ok(), is_created, "{tables}");

        let dropped = client.batch_execute("DROP TABLE health_cluster").await;
        assert_eq!(dropped.is_ok(), is_created, "{tables}");
        run(&client, "DROP PUBLICATION shop").await;
    }
    postgres::end(server);
}

/// The roles with any privilege on the table. `-` is `PUBLIC`.
async fn grantees(client: &Client) -> Vec<String> {
    let sql = "SELECT DISTINCT grantee::regrole::text FROM pg_class, aclexplode(relacl) \
        WHERE relname = 'health_cluster' ORDER BY 1";
    let rows = client.query(sql, &[]).await.unwrap();
    rows.iter().map(|row| row.get(0)).collect()
}

#[tokio::test]
async fn visitors_get_no_privilege_on_a_new_table() {
    const SUPABASE: &str = "CREATE ROLE anon; CREATE ROLE authenticated; CREATE ROLE service_role; \
        ALTER DEFAULT PRIVILEGES FOR ROLE app IN SCHEMA public \
        GRANT ALL ON TABLES TO PUBLIC, anon, authenticated, service_role";
    let server = postgres::start().await;
    let pooler = start_pgbouncer(server.port);
    let admin = superuser(&server).await;
    run(&admin, SUPABASE).await;
    let check_and_drop = async || {
        assert_eq!(grantees(&admin).await, ["app", "service_role"]);
        run(&admin, "DROP TABLE health_cluster").await;
    };

    for store in all_stores(server.port).chain(all_stores(pooler.port)) {
        store.put(LEADER, None, b"").await.unwrap();
        check_and_drop().await;
    }

    run(&admin, "CREATE PUBLICATION shop FOR ALL TABLES").await;
    let suggested = suggested_migration(server.port).await;
    for migration in [suggested, documented_migration()] {
        run(&*postgres::client(server.port).await, &migration).await;
        check_and_drop().await;
    }
    postgres::end(server);
}

#[tokio::test]
async fn a_service_with_the_role_of_a_visitor_and_an_existing_table_keep_their_privileges() {
    let server = postgres::start().await;
    let admin = superuser(&server).await;
    let as_visitor = "CREATE ROLE anon; CREATE ROLE authenticated ROLE app; \
        GRANT ALL ON SCHEMA public TO authenticated; ALTER ROLE app SET role = authenticated";
    run(&admin, as_visitor).await;
    let open = || PostgresStore::connect(&address("app", server.port), "shop").unwrap();

    open().put(LEADER, None, b"").await.unwrap();
    assert_eq!(grantees(&admin).await, ["authenticated"]);

    run(&admin, "GRANT SELECT ON health_cluster TO anon").await;
    open().get(LEADER).await.unwrap().unwrap();
    assert_eq!(grantees(&admin).await, ["anon", "authenticated"]);
    postgres::end(server);
}
