//! Finds the address at which a running container's port is reached. It holds for one run of the container.

use super::api::Error;
use super::container::Published;
use super::engine::Engine;
use super::inspect::{Address, State};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::LazyLock;
use supervisor::container::existing::Endpoint;

/// The ID of the container that this program runs in.
static OUR_ID: LazyLock<Option<String>> =
    LazyLock::new(|| container_id(&std::fs::read_to_string("/proc/self/mountinfo").ok()?).map(str::to_owned));

/// The ways into a running container.
pub(super) struct Network {
    /// Its own address, if we can reach that.
    pub(super) ip: Option<IpAddr>,
    /// The container that has the address. It is another one with `network_mode: service:NAME`.
    pub(super) holder: String,
    /// It is on the host's network, and so are we.
    pub(super) is_host: bool,
    /// Empty if we are in a container, whose loopback is not the host's.
    published: Vec<Published>,
    is_seen_from_container: bool,
}

impl Network {
    /// `is_visible`: the container's process is one of this machine's, and not of a virtual one.
    pub(super) async fn of(engine: &Engine, id: &str, state: &State, is_visible: bool) -> Result<Network, Error> {
        let (holder, state) = with_holder(engine, id, state.clone()).await?;
        let ours = our_network(engine).await?;
        let is_host = state.network_mode == "host" && ours.is_none();
        let ip = match &ours {
            _ if is_host => Some(Ipv4Addr::LOCALHOST.into()),
            Some((our_holder, _)) if *our_holder == holder => Some(Ipv4Addr::LOCALHOST.into()),
            Some((_, ours)) => {
                let shared = state.addresses.iter().filter(|(network, _)| ours.addresses.contains_key(*network));
                shared.map(|(_, address)| address.ip).min()
            }
            None if engine.is_rootless() => None,
            None => {
                let reachable =
                    state.addresses.values().filter_map(|address| Some((distance(address, is_visible)?, address.ip)));
                reachable.min().map(|(_, ip)| ip)
            }
        };
        let published = if ours.is_some() { Vec::new() } else { state.published };
        Ok(Network { ip, holder, is_host, published, is_seen_from_container: ours.is_some() })
    }

    /// Prefers the container's own address, which saves the engine's proxy. `pid` is its process, if we can see that.
    pub(super) fn endpoint(&self, port: u16, pid: Option<u32>) -> Option<Endpoint> {
        if let Some(ip) = self.ip {
            let owner = if self.is_host { pid } else { None };
            return Some(Endpoint { address: SocketAddr::new(ip, port), is_published: false, owner });
        }
        let published = self.published.iter().find(|published| published.port == port)?;
        let ip = published.host_ip.unwrap_or(Ipv4Addr::LOCALHOST.into());
        Some(Endpoint { address: SocketAddr::new(ip, published.host_port?), is_published: true, owner: None })
    }

    /// What to do if there is no [`Network::endpoint`].
    pub(super) fn advice(&self, service: &str, port: u16) -> String {
        if self.is_seen_from_container {
            return format!("zeroscale's container shares no network with `{service}`; add one to its `networks`");
        }
        format!(
            "this machine cannot reach the address of `{service}`, as with a rootless engine or a macvlan network; \
             give it a bridge network, and publish its port with `ports: [\"127.0.0.1::{port}\"]`"
        )
    }
}

/// The ID and the state of the container whose network this one uses.
async fn with_holder(engine: &Engine, id: &str, state: State) -> Result<(String, State), Error> {
    match state.network_mode.strip_prefix("container:") {
        Some(holder) => Ok((holder.to_owned(), engine.state(holder).await?)),
        None => Ok((id.to_owned(), state)),
    }
}

/// [`with_holder`] for our own container. `None` if we are on the network of the engine's host.
async fn our_network(engine: &Engine) -> Result<Option<(String, State)>, Error> {
    let Some(id) = OUR_ID.as_deref() else { return Ok(None) };
    match engine.state(id).await {
        Ok(state) => Ok(Some(with_holder(engine, id, state).await?).filter(|(_, state)| state.network_mode != "host")),
        // Another engine runs us, and this one beside us.
        Err(Error::NotFound(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

pub(super) fn is_our_container(id: &str) -> bool {
    OUR_ID.as_deref() == Some(id)
}

/// Whether the host's ports are ours too.
pub(super) async fn shares_host_network(engine: &Engine) -> Result<bool, Error> {
    Ok(our_network(engine).await?.is_none())
}

/// The addresses from which the host's own clients reach our container. The engine relays some remote clients from
/// the same addresses, so there are none unless all our ports are published on loopback.
pub(super) async fn host_addresses(engine: &Engine) -> Vec<IpAddr> {
    let Ok(Some((_, ours))) = our_network(engine).await else { return Vec::new() };
    if ours.published.is_empty() || !ours.published.iter().all(Published::is_on_loopback) {
        return Vec::new();
    }
    // The gateway of another kind of network, such as macvlan, is a router.
    let mut gateways = Vec::new();
    for (network, address) in &ours.addresses {
        if engine.api.get(&format!("/networks/{network}")).await.is_ok_and(|network| network["Driver"] == "bridge") {
            gateways.extend(address.gateway);
        }
    }
    gateways
}

/// Both engines mount a container's `/etc/hostname` from a folder that is named after it.
fn container_id(mounts: &str) -> Option<&str> {
    let mut fields = mounts.lines().map(|line| Vec::from_iter(line.split(' ')));
    let source = fields.find(|fields| fields.get(4) == Some(&"/etc/hostname"))?[3];
    source.rsplit('/').find(|name| name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// 0 if this machine is the network's gateway, and 1 if it is otherwise attached to the network. Any other route
/// would lead to another machine that happens to have the address.
fn distance(address: &Address, is_visible: bool) -> Option<u8> {
    let any: IpAddr = if address.ip.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    // Connecting a UDP socket sends nothing. It only makes the kernel choose a route.
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((address.ip, 9)).ok()?;
    let source = socket.local_addr().ok()?.ip();
    let common_bits = match (source, address.ip) {
        (IpAddr::V4(source), IpAddr::V4(ip)) => (source.to_bits() ^ ip.to_bits()).leading_zeros(),
        (IpAddr::V6(source), IpAddr::V6(ip)) => (source.to_bits() ^ ip.to_bits()).leading_zeros(),
        _ => 0,
    };
    if address.gateway == Some(source) {
        return Some(0);
    }
    // The subnet of a bridge in a virtual machine may be that of our own LAN.
    (common_bits >= address.prefix_length && (is_visible || address.gateway.is_none())).then_some(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn our_container_is_known_by_the_mount_of_its_host_name() {
        let id = "c0ffee01".repeat(8);
        let of_host = format!("9 1 0:5 / /var/lib/docker/containers/{id}/mounts/shm rw - tmpfs shm rw\n");
        assert_eq!(container_id(&of_host), None);
        for source in ["/var/lib/docker/containers/ID/hostname", "/containers/overlay-containers/ID/userdata/hostname"]
        {
            let mounts =
                format!("8 7 0:4 / / rw\n9 8 8:1 {} /etc/hostname rw - ext4 /dev/sda1 rw\n", source.replace("ID", &id));
            assert_eq!(container_id(&mounts), Some(&*id));
        }
    }
}
