//! Reads the names of the expected members from SRV records.

use std::collections::BTreeSet;

use async_trait::async_trait;
use health_core::BoxError;
use health_core::integration::login;
use health_core::integration::text::trim;
use hickory_resolver::{TokioResolver, net::NetError, proto::rr::RData};

use crate::membership::discovery::Discovery;

/// A [`Discovery`] that finds members in the SRV records of a domain, using the system's resolver
/// configuration.
///
/// A member's name is the first label of its host. For a Kubernetes `StatefulSet` that is the pod's
/// name, such as `shop-0`. Set `publishNotReadyAddresses` on its service, because otherwise a pod
/// that fails to start has no record.
///
/// # Examples
///
/// ```
/// # use health_cluster::{Cluster, DnsSrv};
/// # fn example(cluster: &Cluster) {
/// cluster.expect_members(DnsSrv::new("_http._tcp.shop.default.svc.cluster.local"));
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct DnsSrv(String);

impl DnsSrv {
    /// Creates a source that looks up the SRV records of `domain`. Pass it to
    /// [`Cluster::expect_members`](crate::Cluster::expect_members).
    pub fn new(domain: impl Into<String>) -> Self {
        Self(login::mask(trim(&domain.into())))
    }
}

#[async_trait]
impl Discovery for DnsSrv {
    async fn members(&self) -> Result<BTreeSet<String>, BoxError> {
        let resolver = TokioResolver::builder_tokio()?.build()?;
        Ok(members(&resolver, &self.0).await?)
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
