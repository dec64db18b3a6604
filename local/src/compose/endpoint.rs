//! Finds the address at which a running container's port is reached. It may change at every start.

use super::engine::{Engine, Error};
use super::inspect;
use bollard::models::{ContainerInspectResponse, EndpointSettings, NetworkSettings};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use supervisor::container::existing::Endpoint;

/// The ways into a running container.
pub(super) struct Network {
    /// Its own address, if this machine can reach that.
    pub(super) ip: Option<IpAddr>,
    settings: NetworkSettings,
}

impl Network {
    pub(super) async fn of(engine: &Engine, inspected: &ContainerInspectResponse) -> Result<Network, Error> {
        let mode = |inspected: &ContainerInspectResponse| inspected.host_config.as_ref()?.network_mode.clone();
        let shared = mode(inspected).and_then(|mode| mode.strip_prefix("container:").map(str::to_owned));
        let owner = match shared {
            Some(id) => &engine.inspect(&id).await?,
            None => inspected,
        };
        let settings = owner.network_settings.clone().unwrap_or_default();
        let ip = if mode(owner).as_deref() == Some("host") {
            Some(Ipv4Addr::LOCALHOST.into())
        } else if engine.is_rootless {
            None
        } else {
            settings.networks.iter().flatten().filter_map(|(_, network)| on_local_bridge(network)).min()
        };
        Ok(Network { ip, settings })
    }

    /// Prefers the container's own address, which saves the engine's proxy.
    pub(super) fn endpoint(&self, port: u16) -> Option<Endpoint> {
        if let Some(ip) = self.ip {
            return Some(Endpoint { address: SocketAddr::new(ip, port), is_published: false });
        }
        let published = inspect::published(self.settings.ports.as_ref()).into_iter().find(|it| it.port == port)?;
        let ip = published.host_ip.unwrap_or(Ipv4Addr::LOCALHOST.into());
        Some(Endpoint { address: SocketAddr::new(ip, published.host_port?), is_published: true })
    }
}

/// The container's address in a network whose gateway is this machine. Any other route would lead to another
/// machine that happens to have the address.
fn on_local_bridge(network: &EndpointSettings) -> Option<IpAddr> {
    let ip: Ipv4Addr = network.ip_address.as_ref()?.parse().ok()?;
    // Connecting a UDP socket sends nothing. It only makes the kernel choose a route.
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    socket.connect((ip, 9)).ok()?;
    let IpAddr::V4(source) = socket.local_addr().ok()?.ip() else { return None };
    let is_bridge = match network.gateway.as_ref().and_then(|gateway| gateway.parse::<Ipv4Addr>().ok()) {
        Some(gateway) => source == gateway,
        // An internal network reports no gateway.
        None => i64::from((source.to_bits() ^ ip.to_bits()).leading_zeros()) >= network.ip_prefix_len?,
    };
    is_bridge.then_some(ip.into())
}
