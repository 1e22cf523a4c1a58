//! The broker addresses in responses, which a proxy replaces with its own.

use streamkeeper_protocol::{Response, StrBytes};

/// A broker's address in a response.
pub struct BrokerAddress<'a> {
    /// The node id.
    pub id: i32,
    /// The advertised host.
    pub host: &'a mut StrBytes,
    /// The advertised port.
    pub port: &'a mut i32,
}

/// Lists the addresses, without the placeholders for unknown brokers.
pub fn broker_addresses(response: &mut Response) -> Vec<BrokerAddress<'_>> {
    macro_rules! of {
        ($nodes:expr, $id:ident) => {
            $nodes
                .iter_mut()
                .map(|node| BrokerAddress { id: node.$id, host: &mut node.host, port: &mut node.port })
                .collect()
        };
    }
    let mut addresses = match response {
        Response::Metadata(response) => of!(response.brokers, node_id),
        Response::DescribeCluster(response) => of!(response.brokers, broker_id),
        Response::Produce(response) => of!(response.node_endpoints, node_id),
        Response::Fetch(response) => of!(response.node_endpoints, node_id),
        Response::ShareFetch(response) => of!(response.node_endpoints, node_id),
        Response::ShareAcknowledge(response) => of!(response.node_endpoints, node_id),
        Response::FindCoordinator(response) => {
            let mut all: Vec<_> = of!(response.coordinators, node_id);
            all.push(BrokerAddress { id: response.node_id, host: &mut response.host, port: &mut response.port });
            all
        }
        _ => Vec::new(),
    };
    addresses.retain(|address| address.id >= 0 && !address.host.is_empty());
    addresses
}
