//! Finds out when the peer of a TCP connection last sent a packet. `TCP_INFO` has that, but only `sock_diag(7)` offers it
//! without unsafe code.

use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};
use tokio::net::TcpStream;

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The most that Linux allows. The connection fails after this many unanswered probes.
const PROBES_MAX: u32 = 127;

const AF_NETLINK: i32 = 16;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
/// The attribute with `tcp_info`.
const INET_DIAG_INFO: u16 = 2;
/// `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 16 + 56;
/// `nlmsghdr` and `inet_diag_msg`. An error response has no more than that and a copy of the request.
const RESPONSE_HEADER_BYTES: usize = 16 + 72;
/// The positions of `tcpi_last_data_recv` and `tcpi_last_ack_recv` in `tcp_info`.
const LAST_RECEIVED_AT: [usize; 2] = [52, 56];

/// Makes the system probe an idle peer every second.
pub fn probe_peer(socket: &TcpStream) -> io::Result<()> {
    let keepalive =
        TcpKeepalive::new().with_time(PROBE_INTERVAL).with_interval(PROBE_INTERVAL).with_retries(PROBES_MAX);
    SockRef::from(socket).set_tcp_keepalive(&keepalive)
}

/// The time since the last packet from a connection's peer, if the system tells. Does not block.
pub fn peer_silence(local: SocketAddr, peer: SocketAddr) -> Option<Duration> {
    let mut netlink =
        Socket::new(Domain::from(AF_NETLINK), Type::DGRAM.nonblocking(), Some(Protocol::from(NETLINK_SOCK_DIAG)))
            .ok()?;
    netlink.send(&request(local, peer)).ok()?;
    let mut response = [0; 2048];
    let len = netlink.read(&mut response).ok()?;
    let response = response.get(..len).filter(|_| field(&response, 4) == Some(SOCK_DIAG_BY_FAMILY.to_ne_bytes()))?;

    let mut attributes = response.get(RESPONSE_HEADER_BYTES..)?;
    while field(attributes, 2)? != INET_DIAG_INFO.to_ne_bytes() {
        let len = usize::from(u16::from_ne_bytes(field(attributes, 0)?));
        attributes = attributes.get(len.max(4).next_multiple_of(4)..)?;
    }
    let [data_ms, ack_ms] = LAST_RECEIVED_AT.map(|position| field(attributes, 4 + position).map(u32::from_ne_bytes));
    Some(Duration::from_millis(data_ms?.min(ack_ms?).into()))
}

fn request(local: SocketAddr, peer: SocketAddr) -> Vec<u8> {
    let family = u8::try_from(i32::from(Domain::for_address(local))).expect("an IP family has a small number");
    let octets = |address: SocketAddr| match address.ip() {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    };
    let interface = if let SocketAddr::V6(peer) = peer { peer.scope_id() } else { 0 };
    let (sequence_and_sender, all_states, no_cookie) = ([0; 8], [0xff; 4], [0xff; 8]);
    [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence_and_sender,
        &[family, IPPROTO_TCP, 1 << (INET_DIAG_INFO - 1), 0],
        &all_states,
        &local.port().to_be_bytes(),
        &peer.port().to_be_bytes(),
        &octets(local),
        &octets(peer),
        &interface.to_ne_bytes(),
        &no_cookie,
    ]
    .concat()
}

fn field<const N: usize>(bytes: &[u8], position: usize) -> Option<[u8; N]> {
    bytes.get(position..)?.first_chunk().copied()
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "the kernel has its own clock")]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn silence_is_the_time_since_the_peers_last_packet() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut server, peer) = listener.accept().unwrap();
        let local = server.local_addr().unwrap();
        std::thread::sleep(Duration::from_millis(300));
        assert!(peer_silence(local, peer).unwrap() >= Duration::from_millis(280));

        let sent_at = std::time::Instant::now();
        client.write_all(b"x").unwrap();
        server.read_exact(&mut [0]).unwrap();
        let silence = peer_silence(local, peer).unwrap();
        assert!(silence <= sent_at.elapsed() + Duration::from_millis(20), "{silence:?}");
        assert_eq!(peer_silence(peer, "127.0.0.1:1".parse().unwrap()), None);
    }
}
