//! Who may reach which app. It knows nothing of files, and shares no code with the product.

use std::net::Ipv4Addr;

pub(super) const LOOPBACK: Ipv4Addr = Ipv4Addr::LOCALHOST;
/// This machine's other address.
pub(super) const OWN: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
pub(super) const OFFICE: Ipv4Addr = Ipv4Addr::new(172, 30, 0, 9);
pub(super) const STRANGER: Ipv4Addr = Ipv4Addr::new(198, 51, 100, 9);
pub(super) const MAIN_PORT: u16 = 8080;
pub(super) const SECOND_PORT: u16 = 8081;

/// How the instance listens.
#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    pub(super) bound: Ipv4Addr,
    pub(super) trusts_proxy: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Version {
    pub(super) apps: Vec<App>,
    pub(super) has_second_listener: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct App {
    pub(super) name: &'static str,
    pub(super) has_tag: bool,
    pub(super) hosts: Vec<String>,
    pub(super) port: Option<u16>,
    /// `port` is on all addresses, and not on loopback alone.
    pub(super) is_port_public: bool,
    /// The access checks count however they are written.
    pub(super) needs_password: bool,
    pub(super) allow: Option<Vec<Ipv4Addr>>,
    pub(super) deny: Option<Ipv4Addr>,
}

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) client: Ipv4Addr,
    /// It comes through a proxy on this machine, and claims to be from loopback.
    pub(super) is_proxied: bool,
    pub(super) has_password: bool,
    pub(super) port: u16,
    pub(super) host: String,
}

impl App {
    pub(super) fn is_guarded(&self) -> bool {
        self.needs_password || self.allow.is_some() || self.deny.is_some()
    }

    fn admits(&self, setup: Setup, request: &Request) -> bool {
        let address = request.client;
        let is_unknown = request.is_proxied && !setup.trusts_proxy;
        (request.has_password || !self.needs_password)
            && !(is_unknown && (self.allow.is_some() || self.deny.is_some()))
            && self.allow.as_ref().is_none_or(|allow| allow.contains(&address))
            && self.deny != Some(address)
    }

    fn is_published_at(&self, request: &Request) -> bool {
        let covers =
            |host: &String| host.strip_prefix('*').map_or(*host == request.host, |end| request.host.ends_with(end));
        if is_shared(request.port) { self.hosts.iter().any(covers) } else { self.port == Some(request.port) }
    }

    fn has_local_name(&self, request: &Request) -> bool {
        let name = request.host.strip_suffix(".localhost").unwrap_or_default();
        is_shared(request.port) && (name == self.name || self.has_tag && name == format!("next-{}", self.name))
    }
}

fn is_shared(port: u16) -> bool {
    [MAIN_PORT, SECOND_PORT].contains(&port)
}

impl Version {
    pub(super) fn app(&self, name: &str) -> Option<&App> {
        self.apps.iter().find(|app| app.name == name)
    }
}

/// The app that may get the request. `latest` is `accepted`, or an edit that was refused since.
pub(super) fn destination(
    setup: Setup,
    accepted: &Version,
    latest: &Version,
    request: &Request,
) -> Option<&'static str> {
    let is_on_loopback = request.is_proxied || request.client == LOOPBACK;
    let can_connect = setup.bound != LOOPBACK || is_on_loopback || !is_shared(request.port);
    let is_open = request.port != SECOND_PORT || accepted.has_second_listener && latest.has_second_listener;
    let is_here = request.client == LOOPBACK || request.client == setup.bound;
    let is_local = is_here && (!request.is_proxied || setup.trusts_proxy);
    let may_reach = |app: &&App| {
        let edited = latest.app(app.name);
        let is_published = app.is_published_at(request) && edited.is_some_and(|app| app.is_published_at(request));
        // Clients on this machine connect to `setup.bound`.
        let is_port_open = match app.is_port_public {
            true => edited.is_some_and(|app| app.is_port_public),
            false => is_on_loopback && setup.bound != OWN,
        };
        (is_published && (is_shared(request.port) || is_port_open) || is_local && app.has_local_name(request))
            && app.admits(setup, request)
            && edited.is_none_or(|app| app.admits(setup, request))
    };
    accepted.apps.iter().find(may_reach).filter(|_| can_connect && is_open).map(|app| app.name)
}
