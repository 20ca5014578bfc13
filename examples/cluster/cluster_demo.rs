//! Three replicas over an SQLite file. Their leader is killed, one of them loses its database, and then all of them
//! do. Open the page of a replica meanwhile.
#![expect(clippy::print_stdout, reason = "tells what happens")]
#![expect(
    clippy::disallowed_methods,
    reason = "a program has its own tasks and clock"
)]

mod node;

use std::error::Error;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::fs;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

const PATIENCE: Duration = Duration::from_secs(30);
const IDS: [&str; 3] = ["a", "b", "c"];

/// Starts three replicas, kills their leader, and lets them lose their database.
#[derive(Parser)]
struct Demo {
    /// Keep the replicas at the end, until Ctrl-C
    #[arg(long)]
    keep: bool,
    #[command(subcommand)]
    replica: Option<Replica>,
}

/// The demo starts itself again for each replica.
#[derive(Subcommand)]
enum Replica {
    /// Be one of the replicas
    Node(node::Flags),
}

#[tokio::main]
async fn main() -> Result<ExitCode, Box<dyn Error>> {
    let flags = Demo::parse();
    match flags.replica {
        Some(Replica::Node(node)) => node::run(node).await,
        None => demo(flags.keep).await.map(|()| ExitCode::SUCCESS),
    }
}

async fn demo(keep: bool) -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let directory = directory.path();
    let mut replicas = Vec::new();
    for id in IDS {
        fs::write(database(directory, id), "").await?;
        let replica = Process::start(id, directory).await?;
        println!("{id}: http://{}/health/ui", replica.address);
        replicas.push(replica);
    }

    let leader = next_leader(&replicas, "").await?;
    println!("\n{leader} is killed");
    let killed = replicas.iter().position(|replica| replica.id == leader);
    let mut killed = replicas.remove(killed.ok_or("the leader is not one of the replicas")?);
    killed.send(Signal::KILL)?;
    next_leader(&replicas, &leader).await?;
    killed.child.wait().await?;
    println!("{leader} is started again");
    replicas.push(Process::start(killed.id, directory).await?);
    in_service(&replicas, 3).await?;

    println!("\na loses its database");
    fs::remove_file(database(directory, "a")).await?;
    in_service(&replicas, 2).await?;
    println!("\nall lose their database");
    for id in ["b", "c"] {
        fs::remove_file(database(directory, id)).await?;
    }
    in_service(&replicas, 3).await?;
    let reason = |answers: &[Value]| common(answers, "reason");
    wait(&replicas, "/health/checks/db", "the check says", reason).await?;

    if keep {
        println!("\nCtrl-C ends the replicas");
        tokio::signal::ctrl_c().await?;
    }
    for replica in &mut replicas {
        replica.send(Signal::TERM)?;
    }
    for mut replica in replicas {
        replica.child.wait().await?;
    }
    Ok(())
}

/// The file that stands for the database of a replica.
fn database(directory: &Path, id: &str) -> PathBuf {
    directory.join(format!("{id}.db"))
}

struct Process {
    id: &'static str,
    address: String,
    child: Child,
}

impl Process {
    async fn start(id: &'static str, directory: &Path) -> Result<Self, Box<dyn Error>> {
        let check = database(directory, id).display().to_string();
        let mut child = Command::new(std::env::current_exe()?)
            .args(["node", "--id", id, "--listen", "127.0.0.1:0", "--store"])
            .arg(format!("sqlite:{}/cluster.sqlite", directory.display()))
            .args(["--peer-listen", "127.0.0.1:0"])
            .arg(format!("--file-check=db={check}:critical:budget"))
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let output = child.stdout.take().ok_or("no output")?;
        let mut lines = BufReader::new(output).lines();
        let address = loop {
            let line = lines
                .next_line()
                .await?
                .ok_or("the replica does not start")?;
            if let Some(address) = line.strip_prefix("listening on http://") {
                break address.to_owned();
            }
        };
        // A full pipe would block the replica.
        tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
        Ok(Self { id, address, child })
    }

    fn send(&self, signal: Signal) -> Result<(), Box<dyn Error>> {
        let id = self.child.id();
        let id = id.and_then(|id| Pid::from_raw(id.try_into().ok()?));
        Ok(kill_process(id.ok_or("the replica has ended")?, signal)?)
    }

    /// The JSON at `path`; `None` if there is none.
    async fn get(&self, path: &str) -> Option<Value> {
        let address = &self.address;
        let mut stream = TcpStream::connect(address).await.ok()?;
        let request =
            format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.ok()?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await.ok()?;
        let (_, body) = response.split_once("\r\n\r\n")?;
        serde_json::from_str(body).ok()
    }
}

/// Asks all replicas until their answers have a result, and prints it with the time that it took.
async fn wait<T: Display>(
    replicas: &[Process],
    path: &str,
    what: &str,
    result: impl Fn(&[Value]) -> Option<T>,
) -> Result<T, Box<dyn Error>> {
    let begin = Instant::now();
    let asks = async {
        loop {
            let mut answers = Vec::new();
            for replica in replicas {
                answers.push(replica.get(path).await.unwrap_or_default());
            }
            if let Some(result) = result(&answers) {
                return result;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    let result = timeout(PATIENCE, asks).await?;
    println!("after {:.1?} {what}: {result}", begin.elapsed());
    Ok(result)
}

/// The text that all answers have in `field`.
fn common(answers: &[Value], field: &str) -> Option<String> {
    let first = answers.first()?[field].as_str()?;
    let is_common = answers.iter().all(|answer| answer[field] == first);
    is_common.then(|| first.to_owned())
}

/// Waits until all replicas know the same leader, which is not the `last` one.
async fn next_leader(replicas: &[Process], last: &str) -> Result<String, Box<dyn Error>> {
    let leader = |answers: &[Value]| common(answers, "leader").filter(|leader| leader != last);
    wait(replicas, "/health/cluster", "the leader is", leader).await
}

/// Waits until so many replicas are ready.
async fn in_service(replicas: &[Process], count: usize) -> Result<(), Box<dyn Error>> {
    let ready = |answers: &[Value]| {
        let replicas = replicas.iter().zip(answers);
        let ready = replicas.filter(|(_, answer)| answer["ready"] == true);
        let mut ready: Vec<_> = ready.map(|(replica, _)| replica.id).collect();
        ready.sort_unstable();
        (ready.len() == count).then(|| ready.join(", "))
    };
    wait(replicas, "/ready", "ready are", ready).await?;
    Ok(())
}
