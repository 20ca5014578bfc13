//! The steps of the `cluster_demo` example.

use std::error::Error;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use health_core::integration::util::HumanDuration;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::fs;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpStream, UnixStream};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

const TIMEOUT: Duration = Duration::from_secs(30);
/// Only for the admin sockets in the temporary directory.
const TOKEN: &str = "the-token-of-the-operator-in-this-demo";
const IDS: [&str; 3] = ["a", "b", "c"];

pub(crate) async fn run(keep: bool) -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let directory = directory.path();
    fs::write(directory.join("operators"), format!("ada admin {TOKEN}")).await?;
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
    wait_for_ready(&replicas, 3).await?;

    change_limits(&replicas, directory).await?;

    println!("\na loses its database");
    fs::remove_file(database(directory, "a")).await?;
    wait_for_ready(&replicas, 2).await?;
    println!("\nall lose their database");
    for id in ["b", "c"] {
        fs::remove_file(database(directory, id)).await?;
    }
    wait_for_ready(&replicas, 3).await?;
    wait(
        &replicas,
        "/health/checks/db",
        "the check says",
        |responses| common(responses, "reason"),
    )
    .await?;

    if keep {
        println!("\npress Ctrl-C to stop the replicas");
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

/// Makes a change that the replicas refuse, and one that rolls itself back.
async fn change_limits(replicas: &[Process], directory: &Path) -> Result<(), Box<dyn Error>> {
    for max_queue in [0, 5] {
        let document = json!({"max_queue": max_queue}).to_string();
        println!("\nan operator sets `limits` to {document}, with a watch of 60 s");
        let arguments = json!({"name": "limits", "document": document, "watch_ms": 60_000});
        let result = command(directory, "config-set", arguments).await?;
        match result.get("version") {
            Some(version) => println!("version {version} is active, but 50 jobs are queued"),
            None => println!("{}", text(&result, "/error")?),
        }
    }
    // The rollback is stored as a new version.
    wait_for_version(replicas, 2).await?;
    let history = command(directory, "config-history", json!({"name": "limits"})).await?;
    println!("{}", text(&history, "/1/note")?);
    Ok(())
}

fn text<'a>(response: &'a Value, pointer: &str) -> Result<&'a str, String> {
    response
        .pointer(pointer)
        .and_then(Value::as_str)
        .ok_or_else(|| format!("unexpected response: {response}"))
}

/// Sends a command to replica `a`, as the `health` program does.
async fn command(directory: &Path, name: &str, arguments: Value) -> Result<Value, Box<dyn Error>> {
    let stream = UnixStream::connect(directory.join("a.sock")).await?;
    let head = format!("POST /commands/{name} HTTP/1.1\r\nAuthorization: Bearer {TOKEN}");
    Ok(request(stream, &head, &arguments.to_string())
        .await
        .ok_or("no response to a command")?)
}

/// Sends an HTTP request, and returns the JSON of the response.
async fn request(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    head: &str,
    body: &str,
) -> Option<Value> {
    let length = body.len();
    let request = format!(
        "{head}\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await.ok()?;
    let (_, body) = response.split_once("\r\n\r\n")?;
    serde_json::from_str(body).ok()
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
            .args(["--lease=3s", "--interval=1s"])
            .arg(format!("--file-check=db={check}:critical:budget"))
            .arg(format!("--admin=unix:{}/{id}.sock", directory.display()))
            .args(["--queue=50", "--operators"])
            .arg(directory.join("operators"))
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let output = child.stdout.take().ok_or("no output")?;
        let mut lines = BufReader::new(output).lines();
        let address = loop {
            let line = lines
                .next_line()
                .await?
                .ok_or("the replica did not start")?;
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
        Ok(kill_process(id.ok_or("the replica has exited")?, signal)?)
    }

    /// The JSON at `path`; `None` if there is none.
    async fn get(&self, path: &str) -> Option<Value> {
        let stream = TcpStream::connect(&self.address).await.ok()?;
        request(stream, &format!("GET {path} HTTP/1.1"), "").await
    }
}

/// Polls all replicas until their responses have a result, and prints it with the time that it
/// took.
async fn wait<T: Display>(
    replicas: &[Process],
    path: &str,
    what: &str,
    result: impl Fn(&[Value]) -> Option<T>,
) -> Result<T, Box<dyn Error>> {
    let begin = Instant::now();
    let poll = async {
        loop {
            let mut responses = Vec::new();
            for replica in replicas {
                responses.push(replica.get(path).await.unwrap_or_default());
            }
            if let Some(result) = result(&responses) {
                return result;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    let result = timeout(TIMEOUT, poll)
        .await
        .map_err(|_| format!("timed out polling {path}"))?;
    let elapsed = HumanDuration::rounded(begin.elapsed());
    println!("after {elapsed} {what}: {result}");
    Ok(result)
}

/// The text that all responses have in `field`.
fn common(responses: &[Value], field: &str) -> Option<String> {
    let first = responses.first()?[field].as_str()?;
    let is_common = responses.iter().all(|response| response[field] == first);
    is_common.then(|| first.to_owned())
}

/// Waits until all replicas know the same leader, which is not the `last` one.
async fn next_leader(replicas: &[Process], last: &str) -> Result<String, Box<dyn Error>> {
    wait(replicas, "/health/cluster", "the leader is", |responses| {
        common(responses, "leader").filter(|leader| leader != last)
    })
    .await
}

/// Waits until all replicas have applied this version of the `limits` document.
async fn wait_for_version(replicas: &[Process], version: u64) -> Result<(), Box<dyn Error>> {
    let path = "/health/checks/config:limits";
    wait(replicas, path, "all have version", |responses| {
        let is_applied = responses
            .iter()
            .all(|response| response.pointer("/details/version") == Some(&json!(version)));
        is_applied.then_some(version)
    })
    .await?;
    Ok(())
}

/// Waits until exactly `count` replicas are ready.
async fn wait_for_ready(replicas: &[Process], count: usize) -> Result<(), Box<dyn Error>> {
    wait(replicas, "/ready", "ready are", |responses| {
        let ready = ready_ids(replicas, responses);
        (ready.len() == count).then(|| ready.join(", "))
    })
    .await?;
    Ok(())
}

/// The sorted ids of the replicas whose response says that they are ready.
fn ready_ids(replicas: &[Process], responses: &[Value]) -> Vec<&'static str> {
    let mut ids = Vec::new();
    for (replica, response) in replicas.iter().zip(responses) {
        if response["ready"] == true {
            ids.push(replica.id);
        }
    }
    ids.sort_unstable();
    ids
}
