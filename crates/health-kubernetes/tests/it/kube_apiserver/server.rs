//! Starts an API server with RBAC, and gives each test a namespace.

use std::process::Command;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use health_kubernetes::KubernetesStore;
use health_testkit::authority::Authority;
use health_testkit::harness::{START_LIMIT, WAIT_LIMIT};
use health_testkit::server::{PASSWORD, Server, free_port};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{ApiResource, DynamicObject, PostParams};
use kube::config::Kubeconfig;
use kube::{Api, Client, Config};
use serde_json::{Value, json};
use tokio::sync::Mutex;

pub(super) const LEASES: &str = include_str!("../../../../../docs/operations/role.leases.yaml");
pub(super) const CONFIG_MAPS: &str =
    include_str!("../../../../../docs/operations/role.configmaps.yaml");
pub(super) const SLICES: &str =
    include_str!("../../../../../docs/operations/role.endpointslices.yaml");

pub(super) struct ApiServer {
    pub(super) process: Mutex<Server>,
    _etcd: Mutex<Server>,
    /// Its entry in a kubeconfig.
    cluster: Value,
}

impl ApiServer {
    pub(super) async fn start() -> Arc<Self> {
        let etcd = start_etcd();
        let process = start_api_server(etcd.port);
        let cluster = json!({
            "server": format!("https://127.0.0.1:{}", process.port),
            "certificate-authority": process.directory().join("root"),
        });
        let server = Self {
            process: process.into(),
            _etcd: etcd.into(),
            cluster,
        };

        let admin = Client::try_from(server.kubeconfig("default", PASSWORD)).unwrap();
        let ready = || http::Request::get("/readyz").body(Vec::new()).unwrap();
        wait_within(START_LIMIT, "the API server", async || {
            admin.request_text(ready()).await.is_ok()
        })
        .await;
        Arc::new(server)
    }

    /// Tests that overlap share a server, because it starts slowly. The last of them stops it.
    async fn shared() -> Arc<Self> {
        static SHARED: Mutex<Weak<ApiServer>> = Mutex::const_new(Weak::new());
        let mut shared = SHARED.lock().await;
        let server = match shared.upgrade() {
            Some(server) => server,
            None => Self::start().await,
        };
        *shared = Arc::downgrade(&server);
        server
    }

    fn kubeconfig(&self, namespace: &str, token: &str) -> Kubeconfig {
        let kubeconfig = json!({
            "current-context": "it",
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it", "namespace": namespace}}],
            "clusters": [{"name": "it", "cluster": self.cluster}],
            "users": [{"name": "it", "user": {"token": token}}],
        });
        serde_json::from_value(kubeconfig).unwrap()
    }
}

fn start_etcd() -> Server {
    Server::start(|directory, port| {
        let url = |port| format!("http://127.0.0.1:{port}");
        let mut command = Command::new("etcd");
        command
            .current_dir(directory)
            .args(["--listen-client-urls", &url(port)])
            .args(["--advertise-client-urls", &url(port)])
            .args(["--listen-peer-urls", &url(free_port())]);
        command
    })
}

fn start_api_server(etcd_port: u16) -> Server {
    let authority = Authority::new();
    let identity = authority.issue("127.0.0.1", 1);
    let files = [
        ("root", authority.root),
        ("certificate", identity.certificate),
        ("key", identity.key),
        ("tokens", format!("{PASSWORD},admin,admin,system:masters")),
    ];

    Server::start(move |directory, port| {
        for (name, content) in &files {
            std::fs::write(directory.join(name), content).unwrap();
        }

        let mut command = Command::new("kube-apiserver");
        command.current_dir(directory).args([
            &format!("--etcd-servers=http://127.0.0.1:{etcd_port}"),
            &format!("--secure-port={port}"),
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            "--tls-cert-file=certificate",
            "--tls-private-key-file=key",
            "--token-auth-file=tokens",
            "--authorization-mode=RBAC",
            "--service-account-key-file=certificate",
            "--service-account-signing-key-file=key",
            "--service-account-issuer=https://kubernetes.default.svc",
            "--service-cluster-ip-range=10.96.0.0/24",
        ]);
        command
    })
}

pub(super) struct Namespace {
    pub(super) server: Arc<ApiServer>,
    pub(super) admin: Client,
    /// That of the `node` service account.
    pub(super) kubeconfig: Kubeconfig,
}

impl Namespace {
    pub(super) async fn new(name: &str, roles: &[&str]) -> Self {
        Self::on(ApiServer::shared().await, name, roles).await
    }

    pub(super) async fn on(server: Arc<ApiServer>, name: &str, roles: &[&str]) -> Self {
        let admin = Client::try_from(server.kubeconfig(name, PASSWORD)).unwrap();
        post(
            &admin,
            "/api/v1/namespaces",
            json!({"metadata": {"name": name}}),
        )
        .await;
        for role in roles {
            create(&admin, role).await;
        }

        let path = format!("/api/v1/namespaces/{name}/serviceaccounts/node/token");
        let issued = post(&admin, &path, json!({})).await;
        let kubeconfig = server.kubeconfig(name, issued["status"]["token"].as_str().unwrap());
        let this = Self {
            server,
            admin,
            kubeconfig,
        };

        // The authorizer learns of Roles asynchronously.
        wait_for("the Roles", async || {
            let path = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews";
            let review = post(&this.client(), path, json!({"spec": {"namespace": name}})).await;
            let granted = review["status"]["resourceRules"].as_array().unwrap().iter();
            granted
                .filter(|event| !event.to_string().contains("selfsubject"))
                .count()
                == roles.len()
        })
        .await;
        this
    }

    pub(super) fn config(&self) -> Config {
        self.kubeconfig.clone().try_into().unwrap()
    }

    pub(super) fn client(&self) -> Client {
        self.config().try_into().unwrap()
    }

    pub(super) fn store(&self, cluster: &str) -> KubernetesStore {
        KubernetesStore::new(self.client(), cluster)
    }

    pub(super) fn leases(&self) -> Api<Lease> {
        Api::default_namespaced(self.admin.clone())
    }
}

async fn post(client: &Client, path: &str, body: Value) -> Value {
    let request = http::Request::post(path).body(body.to_string().into_bytes());
    client.request(request.unwrap()).await.unwrap()
}

/// Like `kubectl create -f`.
pub(super) async fn create(client: &Client, yaml: &str) {
    for object in serde_saphyr::from_multiple::<DynamicObject>(yaml).unwrap() {
        let resource = ApiResource::from_gvk(&object.types.clone().unwrap().try_into().unwrap());
        let api = Api::default_namespaced_with(client.clone(), &resource);
        api.create(&PostParams::default(), &object).await.unwrap();
    }
}

pub(super) async fn wait_for(what: &str, holds: impl AsyncFn() -> bool) {
    wait_within(WAIT_LIMIT, what, holds).await;
}

async fn wait_within(limit: Duration, what: &str, holds: impl AsyncFn() -> bool) {
    let begin = Instant::now();
    while !holds().await {
        assert!(begin.elapsed() < limit, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
