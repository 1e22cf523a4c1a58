//! Opens a listener only if no other program serves its address.
//!
//! Linux rejects a bind to an address that overlaps with a listener's, such as `127.0.0.1` with `0.0.0.0`. macOS and
//! Windows reject only the same address, and then send each client to the more specific listener. Stricter socket
//! options exist there, but they also reject a port with leftover connections, which prevents a restart after a crash.
//!
//! The check for macOS and Windows has two steps. First, it binds each overlapping address without listening, which is
//! instant. If an address is taken, the check then connects on loopback to see whether the owner really serves the same
//! clients. An IPv6-only listener on `::`, for example, serves no IPv4 clients. The first step only saves time: Windows
//! takes two seconds to refuse a connection.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use streamkeeper_platform::{Os, net};
use tokio::net::{TcpListener, TcpStream};

const ANY_V4: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
const ANY_V6: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);
const LOOPBACK_V4: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const LOOPBACK_V6: IpAddr = IpAddr::V6(Ipv6Addr::LOCALHOST);
/// Linux, macOS and Windows take this to mean their own maximum.
pub const BACKLOG_MAX: u32 = i32::MAX.unsigned_abs();
/// A connection that is neither accepted nor refused in this time has reached a listener with a full backlog.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Listens on the first of a host's addresses that can be bound. The host `::` also accepts IPv4 connections. A port
/// that was just closed can be used again at once.
///
/// Fails with [`ErrorKind::AddrInUse`] if another program serves any address of the host, since clients may use any.
pub async fn listen(host: &str, port: u16) -> io::Result<TcpListener> {
    listen_with_backlog(host, port, BACKLOG_MAX).await
}

/// Like [`listen`], but the system queues only about `backlog` connections until they are accepted.
pub async fn listen_with_backlog(host: &str, port: u16, backlog: u32) -> io::Result<TcpListener> {
    listen_on_first(&net::resolve((host, port)).await?, backlog).await
}

async fn listen_on_first(addresses: &[SocketAddr], backlog: u32) -> io::Result<TcpListener> {
    // Check every address before listening on any. With port 0, the system chooses a free port, so no check is needed.
    for &address in addresses.iter().filter(|address| address.port() != 0) {
        if Os::CURRENT != Os::Linux && is_overlapped(&SystemPort(address.port()), address.ip()).await {
            let message = format!("address in use: another program listens on an address that overlaps with {address}");
            return Err(io::Error::new(ErrorKind::AddrInUse, message));
        }
        if let Err(error) = net::bind(address)
            && error.kind() == ErrorKind::AddrInUse
        {
            return Err(error);
        }
    }

    let mut last_error = io::Error::new(ErrorKind::InvalidInput, "the host has no address");
    for &address in addresses {
        match net::bind(address).and_then(|socket| socket.listen(backlog)) {
            Ok(listener) => return Ok(listener),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

/// One TCP port of this machine.
trait Port: Sync {
    /// Whether the system rejects a bind to `ip` because of another socket.
    fn is_taken(&self, ip: IpAddr) -> bool;

    /// Whether a listener gets the connections to `loopback`.
    fn is_served(&self, loopback: IpAddr) -> impl Future<Output = bool> + Send;
}

struct SystemPort(u16);

impl Port for SystemPort {
    fn is_taken(&self, ip: IpAddr) -> bool {
        // Windows denies access if the owner is another user or has asked for exclusive use.
        let is_conflict = |error: io::Error| matches!(error.kind(), ErrorKind::AddrInUse | ErrorKind::PermissionDenied);
        net::bind(SocketAddr::new(ip, self.0)).is_err_and(is_conflict)
    }

    async fn is_served(&self, loopback: IpAddr) -> bool {
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect((loopback, self.0))).await;
        let has_failed = matches!(connected, Ok(Err(_)));
        // A timeout counts as served. See `CONNECT_TIMEOUT`.
        !has_failed
    }
}

/// Whether another listener serves some of the clients of `wanted`.
async fn is_overlapped(port: &impl Port, wanted: IpAddr) -> bool {
    let wanted = wanted.to_canonical();
    // For each address family that `wanted` serves: its loopback address, and the addresses that overlap with `wanted`.
    let families: &[(IpAddr, &[IpAddr])] = match wanted {
        ANY_V4 => &[(LOOPBACK_V4, &[LOOPBACK_V4, ANY_V6])],
        ANY_V6 => &[(LOOPBACK_V4, &[LOOPBACK_V4, ANY_V4]), (LOOPBACK_V6, &[LOOPBACK_V6])],
        IpAddr::V4(_) => &[(LOOPBACK_V4, &[ANY_V4, ANY_V6])],
        IpAddr::V6(_) => &[(LOOPBACK_V6, &[ANY_V6])],
    };

    for &(loopback, overlapping) in families {
        let target = if wanted.is_loopback() { wanted } else { loopback };
        if overlapping.iter().any(|&ip| port.is_taken(ip)) && port.is_served(target).await {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    /// A port with one listener, on a system that rejects only a bind to the very same address.
    struct LenientPort {
        listener: IpAddr,
        is_v6_only: bool,
    }

    impl Port for LenientPort {
        fn is_taken(&self, ip: IpAddr) -> bool {
            ip == self.listener
        }

        async fn is_served(&self, loopback: IpAddr) -> bool {
            assert!(loopback.is_loopback(), "a connection to {loopback}");
            match self.listener {
                ANY_V4 => loopback.is_ipv4(),
                ANY_V6 => loopback.is_ipv6() || !self.is_v6_only,
                specific => loopback == specific,
            }
        }
    }

    #[tokio::test]
    async fn overlaps_are_found_on_a_system_that_allows_them() {
        let candidates = ["127.0.0.1", "192.0.2.1", "0.0.0.0", "::1", "2001:db8::1", "::", "::ffff:127.0.0.1"];
        for (listener, is_v6_only, expected) in [
            ("0.0.0.0", false, "127.0.0.1 192.0.2.1 :: ::ffff:127.0.0.1"),
            ("127.0.0.1", false, "0.0.0.0 ::"),
            ("::1", false, "::"),
            ("::", false, "127.0.0.1 192.0.2.1 0.0.0.0 ::1 2001:db8::1 ::ffff:127.0.0.1"),
            ("::", true, "::1 2001:db8::1"),
            ("192.0.2.2", false, ""),
        ] {
            let port = LenientPort { listener: listener.parse().unwrap(), is_v6_only };
            let mut overlapped = Vec::new();
            for wanted in candidates {
                if is_overlapped(&port, wanted.parse().unwrap()).await {
                    overlapped.push(wanted);
                }
            }
            assert_eq!(overlapped.join(" "), expected, "beside {listener}, IPv6 only: {is_v6_only}");
        }
    }

    #[tokio::test]
    async fn an_address_that_overlaps_with_a_listener_is_in_use() {
        let has_ipv6 = listen("::1", 0).await.is_ok();
        let ipv4_pairs = [("0.0.0.0", "127.0.0.1")];
        let ipv6_pairs = [("::", "::1"), ("::", "127.0.0.1"), ("::", "0.0.0.0")];
        let pairs = ipv4_pairs.iter().chain(if has_ipv6 { &ipv6_pairs[..] } else { &[] });
        for (first, second) in pairs.flat_map(|&(wide, narrow)| [(wide, narrow), (narrow, wide)]) {
            let listener = listen(first, 0).await.unwrap();
            let port = listener.local_addr().unwrap().port();
            let error = listen(second, port).await.map(drop).map_err(|error| error.kind());
            assert_eq!(error, Err(ErrorKind::AddrInUse), "{second} after {first}");
            assert!(is_overlapped(&SystemPort(port), second.parse().unwrap()).await, "{second} after {first}");
        }
    }

    #[tokio::test]
    async fn a_host_is_in_use_if_any_of_its_addresses_is() {
        let listener = listen("127.0.0.1", 0).await.unwrap();
        let taken = listener.local_addr().unwrap();
        let free = SocketAddr::new(LOOPBACK_V4, 0);
        for addresses in [[taken, free], [free, taken]] {
            assert_eq!(listen_on_first(&addresses, 1).await.unwrap_err().kind(), ErrorKind::AddrInUse);
        }
    }

    #[tokio::test]
    async fn the_connections_of_a_closed_listener_do_not_block_its_port() {
        let listener = listen("127.0.0.1", 0).await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut client = TcpStream::connect(address).await.unwrap();
        // The side that closes first is left in TIME_WAIT.
        drop(listener.accept().await.unwrap());
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
        drop((client, listener));
        assert!(!is_overlapped(&SystemPort(address.port()), address.ip()).await);
        listen("127.0.0.1", address.port()).await.unwrap();
    }
}
