//! Fixed ports for servers that are killed and restarted.

use std::net::TcpListener;

/// The number of consecutive ports in a claim.
const PORTS: u16 = 20;

/// Finds free consecutive ports, starting the search at `from`, which must be a multiple of 20. Returns the first port,
/// and a listener on the last one that marks the range as taken for other tests.
pub fn claim_ports(from: u16) -> (u16, TcpListener) {
    let bind = |port| TcpListener::bind(("127.0.0.1", port)).ok();
    // Stay below the ephemeral port range, so that a killed broker's ports are still free when it restarts.
    for first in (from..30_000).step_by(PORTS.into()) {
        let last = first + PORTS - 1;
        let Some(claim) = bind(last) else { continue };
        if (first..last).all(|port| bind(port).is_some()) {
            return (first, claim);
        }
    }
    panic!("there are no free ports");
}
