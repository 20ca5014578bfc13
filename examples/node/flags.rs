//! The flags of `node`.

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, ValueEnum, value_parser};
use health_core::integration::text::decode;
use health_examples::shutdown_flags::ShutdownFlags;
use health_examples::{duration, positive_duration, read_file};
use health_http::Token;

use crate::check_flag::{self, CheckFlag};

/// A node with health checks, for trying out every state.
#[derive(Parser)]
#[command(name = "node", after_help = EXAMPLES)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Flags {
    /// HOST:PORT, [IPV6]:PORT or unix:PATH; port 0 selects a free port, [::]:8080 is all addresses
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:8080")]
    pub(crate) listen: String,
    /// A check that is unhealthy while PATH is missing; may be repeated
    ///
    /// With `critical` its status is the node's; without, it degrades the node at most. With `live`
    /// it fails /live too. With `startup` the node is starting until PATH has existed once.
    #[arg(long, value_name = "NAME=PATH[:critical][:live][:startup]", value_parser = check_flag::parse)]
    pub(crate) file_check: Vec<CheckFlag>,
    /// A check of a server, with the options of --file-check; may be repeated
    ///
    /// The schemes are tcp, http and https. The `databases` feature adds postgres, mysql, redis,
    /// rediss, nats and tls (NATS). The `etcd` feature adds etcd, and etcds for TLS, which takes
    /// `?cacert=FILE&cert=FILE&key=FILE`. A PostgreSQL or Redis primary also reports the lag of its
    /// replicas. With `replica`, a PostgreSQL, MySQL or Redis server reports its own lag.
    #[arg(long, value_name = "NAME=URL[:replica][:critical]", value_parser = check_flag::parse)]
    pub(crate) check: Vec<CheckFlag>,
    /// How many replicas each PostgreSQL or Redis primary of --check should have
    ///
    /// With fewer, the `lag` check fails. Without this flag, a lost replica is not detected.
    #[cfg(feature = "databases")]
    #[arg(long, value_name = "N")]
    pub(crate) replicas: Option<usize>,
    /// Fail readiness and /health while this file exists; its content is the reason
    #[arg(long, value_name = "PATH")]
    pub(crate) maintenance_file: Option<PathBuf>,
    /// The number of further checks, which do nothing
    #[arg(long, value_name = "N", default_value = "0", value_parser = value_parser!(u32).range(..=100_000))]
    pub(crate) checks: u32,
    /// How long a simulated replica takes to apply an entry
    ///
    /// The leader writes an entry every 2 s: a slower replica falls behind. With --check or
    /// --without-own-checks, the replica exists only if this flag is set.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) apply_time: Option<Duration>,
    /// Run the `ingest` worker, whose jobs take this long; after 10 s a job degrades the node, and
    /// after 100 s the node exits
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    pub(crate) job_time: Option<Duration>,
    /// Leave out the checks of this process and machine, whose results depend on the machine
    #[arg(long)]
    pub(crate) without_own_checks: bool,
    /// How often the checks of --check, --file-check and --checks run: 200ms, 2s, 1m or plain
    /// seconds
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = positive_duration)]
    pub(crate) interval: Duration,
    /// Where to serve the gRPC health service
    #[cfg(feature = "grpc")]
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) grpc: Option<std::net::SocketAddr>,
    /// Serve only the status to clients without a token: no names, no messages
    #[arg(long)]
    pub(crate) status_only: bool,
    /// Details require the bearer token in this file; may be repeated, then each token is valid
    #[arg(long, value_name = "PATH", value_parser = token)]
    pub(crate) token_file: Vec<Token>,
    /// Serve on a dedicated thread, which responds while the application is stalled
    #[arg(long)]
    pub(crate) own_thread: bool,
    /// The node's name in reports [default: the host name]
    #[arg(long, value_name = "ID")]
    pub(crate) node_id: Option<String>,
    /// The version in reports
    #[arg(long, value_name = "TAG", default_value = env!("CARGO_PKG_VERSION"))]
    pub(crate) version_tag: String,
    /// The format of the log on stderr
    #[arg(long, value_enum, default_value_t = Log::Text)]
    pub(crate) log: Log,
    #[command(flatten)]
    pub(crate) shutdown: ShutdownFlags,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub(crate) enum Log {
    Json,
    Text,
}

fn token(path: &str) -> Result<Token, Box<dyn Error + Send + Sync>> {
    let file = read_file(path.as_ref())?;
    let text = decode(&file).map_err(|_| "the file is not UTF-8")?;
    Ok(Token::new(&text)?)
}

const EXAMPLES: &str = "\
Examples:
  node --listen 127.0.0.1:0
  node --listen 127.0.0.1:8081 --node-id b --own-thread
  node --check api=http://localhost:3000/ --check mq=tcp://localhost:5672
  node --check db=postgres://app@localhost/app:critical   # `databases` feature
  node --maintenance-file /tmp/maintenance      # present: /ready is 503
  node --file-check db=/tmp/db:critical         # missing: /ready is 503
  node --file-check key=/tmp/key:live           # missing: /live is 503
  node --file-check warm=/tmp/warm:startup      # missing: so is /startup
  node --apply-time 3s                          # /health/ui: a lag that grows
  node --checks 100 --interval 200ms --log json
  node --listen unix:/tmp/node.sock
      curl -i --unix-socket /tmp/node.sock http://localhost/health
  node --token-file /tmp/token
      curl -i -H \"Authorization: Bearer $(cat /tmp/token)\" localhost:8080/health
  node --file-check db=/tmp/db:critical --critical-mode enforce \\
      --critical-sustained 10s --critical-grace 0   # missing for 10 s: exits";
