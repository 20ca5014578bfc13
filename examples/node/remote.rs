//! Watches the servers of `--check`, and the replication lag of databases.

use std::error::Error;

use health_checks::{http::HttpCheck, net::TcpCheck};
use health_core::Registration;
#[cfg(feature = "databases")]
use {
    health_lag::LagMonitor,
    health_mysql::{MysqlCheck, lag::MysqlReplica},
    health_nats::NatsCheck,
    health_postgres::{
        PostgresCheck,
        lag::{PostgresPrimary, PostgresStandby},
    },
    health_redis::{
        RedisCheck,
        lag::{RedisPrimary, RedisReplica},
    },
    std::sync::Once,
};

use crate::check_flag::CheckFlag;

/// The value of `--check` is invalid. The message omits the URL, which may contain a password.
#[derive(Debug, thiserror::Error)]
#[error("--check {name}: {source}")]
pub(crate) struct InvalidRemote {
    name: String,
    source: Box<dyn Error>,
}

/// The suffix of a URL whose server reports its own lag.
const REPLICA: &str = ":replica";

pub(crate) fn check(flag: &CheckFlag) -> Result<Registration, InvalidRemote> {
    match connect(flag.target.trim_end_matches(REPLICA)) {
        Ok(check) => Ok(flag.apply(check)),
        Err(source) => Err(InvalidRemote {
            name: flag.name.clone(),
            source,
        }),
    }
}

fn connect(url: &str) -> Result<Registration, Box<dyn Error>> {
    Ok(match url.split_once("://").unwrap_or_default() {
        ("tcp", address) => TcpCheck::new(address).into(),
        ("http" | "https", _) => HttpCheck::new(url).into(),
        #[cfg(feature = "databases")]
        ("postgres" | "postgresql", _) => PostgresCheck::connect(url)?.into(),
        #[cfg(feature = "databases")]
        ("mysql", _) => MysqlCheck::connect(url)?.into(),
        #[cfg(feature = "databases")]
        ("redis" | "rediss", _) => RedisCheck::connect(url)?.into(),
        #[cfg(feature = "databases")]
        ("nats" | "tls", _) => NatsCheck::connect(url)?.into(),
        #[cfg(feature = "etcd")]
        ("etcd", rest) => health_etcd::EtcdCheck::connect(&format!("http://{rest}"))?.into(),
        #[cfg(feature = "etcd")]
        ("etcds", rest) => health_etcd::EtcdCheck::connect(&format!("https://{rest}"))?.into(),
        _ => return Err(UNSUPPORTED.into()),
    })
}

const UNSUPPORTED: &str = "unsupported scheme; use tcp, http or https; with `--features databases` postgres, \
    mysql, redis, rediss, nats or tls (NATS); with `--features etcd` etcd or etcds";

/// Polls the replication lag, if the server reports one.
#[cfg(feature = "databases")]
pub(crate) fn poll_lag(
    lag: &LagMonitor,
    flag: &CheckFlag,
    replicas: Option<usize>,
) -> Result<(), Box<dyn Error>> {
    let name = &flag.name;
    let url = flag.target.trim_end_matches(REPLICA);
    let (scheme, _) = url.split_once("://").unwrap_or_default();
    let poller = match (scheme, flag.target.ends_with(REPLICA)) {
        ("postgres" | "postgresql", false) => {
            lag.poll(name, PostgresPrimary::connect(url, required(replicas))?)
        }
        ("postgres" | "postgresql", true) => {
            lag.poll(name, PostgresStandby::connect("replica", url)?)
        }
        ("redis" | "rediss", false) => {
            lag.poll(name, RedisPrimary::connect(url, required(replicas))?)
        }
        ("redis" | "rediss", true) => lag.poll(name, RedisReplica::connect("replica", url)?),
        ("mysql", true) => {
            let source = health_mysql::ConnectionSource::connect(url)?;
            lag.poll(name, MysqlReplica::new("replica", source))
        }
        (_, true) => return Err("`:replica` needs a URL of postgres, mysql or redis".into()),
        (_, false) => return Ok(()),
    };
    // The followers of two servers may have the same name.
    poller.prefix(format!("{name}:")).start()?;
    Ok(())
}

/// The number of replicas that a primary must have. Warns once if `--replicas` is not set.
#[cfg(feature = "databases")]
fn required(replicas: Option<usize>) -> usize {
    static WARNING: Once = Once::new();
    if replicas.is_none() {
        WARNING.call_once(|| tracing::warn!("cannot detect a lost replica without --replicas"));
    }
    replicas.unwrap_or(0)
}
