//! Reads the names of the expected members from SRV records.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use hickory_resolver::{ResolverBuilder, TokioResolver, net::NetError, proto::rr::RData};
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::shared::Shared;

/// How often the records are looked up.
const INTERVAL: Duration = Duration::from_secs(30);

impl Cluster {
    /// Expects the members that the SRV records of `domain` name, and looks them up every 30 s. The name of a
    /// member is the first label of its host: for a `StatefulSet` of Kubernetes that of the pod, such as `shop-0`. Set
    /// `publishNotReadyAddresses` on its service, or a pod that does not start has no record.
    ///
    /// ```
    /// # fn example(cluster: &health_cluster::Cluster) {
    /// cluster.expect_srv("_http._tcp.shop.default.svc.cluster.local");
    /// # }
    /// ```
    pub fn expect_srv(&self, domain: impl Into<String>) {
        let lookups = run(Arc::downgrade(&self.shared), domain.into());
        self.health.spawn(lookups);
    }
}

async fn run(cluster: Weak<Shared>, domain: String) {
    let resolver = TokioResolver::builder_tokio().and_then(ResolverBuilder::build);
    let resolver = match resolver {
        Ok(resolver) => resolver,
        Err(error) => {
            tracing::warn!(%error, "cannot look up the expected members; check /etc/resolv.conf");
            return;
        }
    };
    let mut is_logged = false;
    while cluster.strong_count() > 0 {
        match (members(&resolver, &domain).await, cluster.upgrade()) {
            (Ok(names), Some(shared)) => {
                shared.lock().roster.expected = names;
                is_logged = false;
            }
            // The former list stays.
            (Err(error), _) if !is_logged => {
                tracing::warn!(%error, domain, "cannot look up the expected members");
                is_logged = true;
            }
            _ => {}
        }
        sleep(INTERVAL).await;
    }
}

async fn members(resolver: &TokioResolver, domain: &str) -> Result<BTreeSet<String>, NetError> {
    let lookup = resolver.srv_lookup(domain).await?;
    let records = lookup.answers().iter();
    let names = records.filter_map(|record| {
        let RData::SRV(srv) = &record.data else {
            return None;
        };
        let label = srv.target.iter().next()?;
        Some(String::from_utf8_lossy(label).into_owned())
    });
    Ok(names.collect())
}

#[cfg(test)]
mod tests {
    use hickory_resolver::config::{NameServerConfig, ResolverConfig};
    use hickory_resolver::net::runtime::TokioRuntimeProvider;
    use hickory_resolver::proto::op::{Message, OpCode};
    use hickory_resolver::proto::rr::{Name, Record, rdata::SRV};
    use tokio::net::UdpSocket;

    use super::*;

    #[tokio::test]
    async fn the_members_are_the_hosts_of_the_records() {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let mut server = NameServerConfig::udp([127, 0, 0, 1].into());
        server.connections[0].port = socket.local_addr().unwrap().port();
        let config = ResolverConfig::from_parts(None, Vec::new(), vec![server]);
        let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
        let resolver = builder.build().unwrap();

        let answer = async {
            let mut buffer = [0; 512];
            let (length, client) = socket.recv_from(&mut buffer).await.unwrap();
            let question = Message::from_vec(&buffer[..length]).unwrap();
            let mut answer = Message::response(question.id, OpCode::Query);
            let query = question.queries[0].clone();
            for host in ["shop-0.shop.test.", "shop-1.shop.test."] {
                let target = SRV::new(0, 0, 8080, Name::from_ascii(host).unwrap());
                let record = Record::from_rdata(query.name().clone(), 60, RData::SRV(target));
                answer.add_answer(record);
            }
            answer.add_query(query);
            let answer = answer.to_vec().unwrap();
            socket.send_to(&answer, client).await.unwrap();
        };
        let (names, ()) = tokio::join!(members(&resolver, "_http._tcp.shop.test."), answer);
        assert_eq!(
            names.unwrap(),
            ["shop-0", "shop-1"].map(str::to_owned).into()
        );
    }
}
