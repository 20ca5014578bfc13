//! Deploys a manifest of `docs/operations`, and controls its pods.

use std::fs::File;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use xshell::{Cmd, Shell, cmd};

use super::{load, postgres};
use crate::clock::retry;
use crate::http::Client;

/// Repeats `attempt` until it succeeds, for long enough even on a busy machine.
pub(super) fn eventually<T>(attempt: impl FnMut() -> Result<T>) -> Result<T> {
    retry(Duration::from_mins(3), attempt)
}

/// The `node` Deployment and Service, in a new namespace. Dropping it saves the logs and deletes
/// the pods.
pub(super) struct App<'a> {
    sh: &'a Shell,
    namespace: String,
}

impl<'a> App<'a> {
    /// Applies `manifest` with the test image and these replacements, and waits until it serves
    /// requests.
    pub(super) fn deploy(sh: &'a Shell, manifest: &str, edits: &[(&str, &str)]) -> Result<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(1);
        let mut text = sh.read_file(format!("docs/operations/{manifest}"))?;
        let image = [("registry.example", "test.invalid"), (":0.1.0", ":1")];
        for (from, to) in image.iter().chain(edits) {
            ensure!(text.contains(from), "{manifest} has no `{from}`");
            text = text.replace(from, to);
        }
        let namespace = format!("app-{}", NEXT.fetch_add(1, Ordering::Relaxed));
        let changes: Vec<_> = edits.iter().map(|(_, to)| to).collect();
        println!("{namespace}: {manifest} {changes:?}");
        cmd!(sh, "kubectl create namespace {namespace}").read()?;
        let (app, url) = (Self { sh, namespace }, postgres::URL);
        app.kubectl(&format!(
            "create secret generic database --from-literal=url={url}"
        ))?;
        app.kubectl("apply -f docs/operations/role.leases.yaml")?;
        app.command("apply -f -").stdin(text).read()?;
        app.settle()?;
        let service = app.service()?;
        eventually(|| Client::new(service).get(load::PATH))?;
        Ok(app)
    }

    /// Runs `kubectl` in the namespace. Spaces separate the arguments.
    pub(super) fn kubectl(&self, line: &str) -> Result<String> {
        Ok(self.command(line).read()?)
    }

    fn command(&self, line: &str) -> Cmd<'a> {
        let Self { sh, namespace } = self;
        cmd!(sh, "timeout 300 kubectl -n {namespace}").args(line.split(' '))
    }

    /// The value at a JSON path of an object.
    pub(super) fn get(&self, object: &str, path: &str) -> Result<String> {
        self.kubectl(&format!("get {object} -o jsonpath={{{path}}}"))
    }

    /// The sorted values at a JSON path of all objects of a kind.
    pub(super) fn list(&self, kind: &str, path: &str) -> Result<Vec<String>> {
        let text = self.get(kind, &format!(".items[*]{path}"))?;
        let mut values: Vec<_> = text.split_whitespace().map(str::to_owned).collect();
        values.sort();
        Ok(values)
    }

    pub(super) fn pods(&self) -> Result<Vec<String>> {
        self.list("pods", ".metadata.name")
    }

    /// The pods to which the Service sends traffic.
    pub(super) fn endpoints(&self) -> Result<Vec<String>> {
        let ready = ".endpoints[?(@.conditions.ready==true)].targetRef.name";
        self.list("endpointslices", ready)
    }

    pub(super) fn service(&self) -> Result<SocketAddr> {
        Ok(SocketAddr::new(
            self.get("service/node", ".spec.clusterIP")?.parse()?,
            80,
        ))
    }

    /// Waits until the rollout is complete, the old pods are gone, and all pods are ready.
    pub(super) fn settle(&self) -> Result<()> {
        self.kubectl("rollout status deployment/node --timeout 3m")?;
        eventually(|| {
            let (pods, ready) = (self.pods()?, self.endpoints()?);
            ensure!(pods == ready, "of {pods:?}, only {ready:?} are ready");
            Ok(())
        })
    }

    /// Sends a signal to the pod's process, without notice to Kubernetes.
    pub(super) fn signal(&self, pod: &str, signal: &str) -> Result<()> {
        let id = self.get(
            &format!("pod/{pod}"),
            ".status.containerStatuses[0].containerID",
        )?;
        let id = id.trim_start_matches("containerd://");
        cmd!(self.sh, "ctr -n k8s.io tasks kill -s {signal} {id}").read()?;
        Ok(())
    }

    /// Waits for the first restart of the pod's container, and returns the previous exit code.
    pub(super) fn await_restart(&self, pod: &str) -> Result<String> {
        let status = ".status.containerStatuses[0]";
        self.kubectl(&format!(
            "wait pod/{pod} --for jsonpath={{{status}.restartCount}}=1 --timeout 3m"
        ))?;
        self.get(
            &format!("pod/{pod}"),
            &format!("{status}.lastState.terminated.exitCode"),
        )
    }

    /// Opens the log of each container, so that it stays readable after its pod is deleted.
    pub(super) fn open_logs(&self) -> Result<Vec<(String, File)>> {
        let pattern = format!("*/{}_*.log", self.namespace);
        let paths = cmd!(self.sh, "find /var/log/pods -path {pattern}").read()?;
        // The kubelet may be removing the log of a deleted pod.
        let open = |path: &str| Some((path.to_owned(), File::open(path).ok()?));
        Ok(paths.lines().filter_map(open).collect())
    }

    fn remove(&self) -> Result<()> {
        let log = File::create(format!(
            "{}/{}.log",
            self.sh.var("KUBE_LOGS")?,
            self.namespace
        ))?;
        for line in [
            "describe pods",
            "logs -l app=node --prefix --tail -1",
            "delete deployment/node service/node",
            "delete pods --all --now",
        ] {
            Command::from(self.command(line))
                .stdout(log.try_clone()?)
                .status()?;
        }
        Ok(())
    }
}

impl Drop for App<'_> {
    fn drop(&mut self) {
        if let Err(error) = self.remove() {
            eprintln!("cannot remove {}: {error:#}", self.namespace);
        }
    }
}
