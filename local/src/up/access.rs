//! Who may reach each service. After a refused edit, that is only who may in both versions.

use super::guards;
use super::named_files::NamedFiles;
use super::service::Source;
use routes::Host;
use routes::guards::Guards;
use routes::host::covers as covers_host;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What one version of the files publishes.
#[derive(Clone, Default)]
pub(super) struct Access {
    pub(super) services: BTreeMap<String, Published>,
    /// By port.
    pub(super) listeners: BTreeMap<u16, Source>,
}

#[derive(Clone, PartialEq)]
pub(super) struct Published {
    pub(super) source: Source,
    pub(super) hosts: Vec<Host>,
    pub(super) port: Option<u16>,
    /// Whether other machines reach `port`.
    pub(super) is_port_public: bool,
    pub(super) guards: Option<Arc<Guards>>,
}

/// What can be made out of a version that may be invalid.
#[derive(Default)]
pub(super) struct Reading {
    /// Of the services and listeners that could be read.
    pub(super) access: Access,
    /// A source that is missing here is empty, or could not be read.
    pub(super) texts: BTreeMap<Source, Arc<str>>,
    /// The services that could be read, but perhaps not with all of their addresses.
    pub(super) doubted: BTreeSet<String>,
}

/// The words of each source that still looks like a version of what it was.
type Words<'a> = BTreeMap<&'a Source, BTreeSet<String>>;

impl Access {
    /// What an edit publishes of these services.
    ///
    /// A mistake may hide an address or a service from the reader, even all services of a file. Such a service keeps
    /// the addresses that its file still mentions. It keeps all of them if the file is gone, or has nothing to do with
    /// it any more.
    pub(super) fn after(&self, edit: &Reading) -> Access {
        let words = self.words(edit);
        let taken = BTreeSet::from_iter(edit.access.services.values().flat_map(|service| &service.hosts));
        let mut next = Access { services: BTreeMap::new(), listeners: edit.access.listeners.clone() };
        for (name, before) in &self.services {
            let published = match (edit.access.services.get(name), words.get(&before.source)) {
                (Some(read), Some(words)) if edit.doubted.contains(name) => {
                    read.with_addresses_of(before.as_mentioned(name, words, &taken))
                }
                (Some(read), _) => read.clone(),
                (None, Some(words)) => before.as_mentioned(name, words, &taken),
                (None, None) => before.clone(),
            };
            next.services.insert(name.clone(), published);
        }
        for (port, source) in &self.listeners {
            if words.get(source).is_none_or(|words| words.contains(&port.to_string())) {
                next.listeners.entry(*port).or_insert_with(|| source.clone());
            }
        }
        next
    }

    /// With these services as `other` publishes them.
    pub(super) fn with_services_of(mut self, other: &Access, names: &BTreeSet<String>) -> Access {
        let chosen = other.services.iter().filter(|(name, _)| names.contains(*name));
        self.services.extend(chosen.map(|(name, published)| (name.clone(), published.clone())));
        self
    }

    fn words<'a>(&self, edit: &'a Reading) -> Words<'a> {
        let of_services = edit.access.services.values().map(|service| &service.source);
        let read = BTreeSet::from_iter(of_services.chain(edit.access.listeners.values()));
        let mut all: Words<'a> = edit.texts.iter().map(|(source, text)| (source, words(text))).collect();
        all.retain(|source, words| {
            let names_service = self.services.keys().any(|name| words.contains(name));
            **source == Source::Containers || read.contains(source) || names_service
        });
        all
    }

    /// What both publish. Of `refused`, only the access checks count among its guards.
    pub(super) fn and(&self, refused: &Access) -> Access {
        let mut both = self.clone();
        both.listeners.retain(|port, _| refused.listeners.contains_key(port));
        for (name, own) in &mut both.services {
            let Some(other) = refused.services.get(name) else { continue };
            own.hosts = self.common_hosts(name, &own.hosts, &other.hosts);
            own.port =
                own.port.filter(|port| other.port == Some(*port) && (other.is_port_public || !own.is_port_public));
            let checks = other.guards.as_ref().filter(|guards| guards.controls_access());
            own.guards = guards::both(own.guards.take(), checks.map(|guards| Arc::new(guards.access_checks())));
        }
        both
    }

    fn common_hosts(&self, service: &str, own: &[Host], other: &[Host]) -> Vec<Host> {
        if own == other {
            return own.to_vec();
        }
        let is_among = |host: &Host, patterns: &[Host]| patterns.iter().any(|pattern| covers_host(pattern, host));
        // A wildcard that is narrowed to some names must not take one of them from another service.
        let is_taken =
            |host: &Host| self.services.iter().any(|(name, other)| name != service && is_among(host, &other.hosts));
        let kept = own.iter().filter(|host| is_among(host, other));
        let narrowed = other.iter().filter(|host| !own.contains(host) && is_among(host, own) && !is_taken(host));
        kept.chain(narrowed).cloned().collect()
    }

    /// Reads the password files again.
    pub(super) fn update_users(&mut self, files: &mut NamedFiles<'_>) {
        for guards in self.services.values_mut().flat_map(|service| &mut service.guards) {
            *guards = guards::with_current_users(guards, files);
        }
    }
}

impl Published {
    /// Without the addresses that are not among `words`, or are `taken` by another service.
    fn as_mentioned(&self, name: &str, words: &BTreeSet<String>, taken: &BTreeSet<&Host>) -> Published {
        let is_mentioned = |address: String| words.contains(name) && words.contains(&address);
        let mut kept = self.clone();
        kept.hosts.retain(|host| is_mentioned(host.to_string()) && !taken.contains(host));
        kept.port = kept.port.filter(|port| is_mentioned(port.to_string()));
        kept
    }

    fn with_addresses_of(&self, other: Published) -> Published {
        Published { hosts: [&self.hosts[..], &other.hosts].concat(), port: self.port.or(other.port), ..self.clone() }
    }

    /// Its hosts and its port, in words.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.addresses_without(&Published { hosts: Vec::new(), port: None, ..self.clone() })
    }

    /// Its hosts and its port that `other` lacks, in words.
    pub(super) fn addresses_without(&self, other: &Published) -> Vec<String> {
        let kept = BTreeSet::from_iter(&other.hosts);
        let hosts = self.hosts.iter().filter(|host| !kept.contains(host)).map(Host::to_string);
        let port = self.port.filter(|port| other.port != Some(*port)).map(|port| format!("port {port}"));
        hosts.chain(port).collect()
    }
}

/// The names, hosts and numbers outside the comments, in lower case.
pub(super) fn words(text: &str) -> BTreeSet<String> {
    let lines = text.lines().map(without_comment);
    let words = lines.flat_map(|line| line.split(|letter: char| !letter.is_alphanumeric() && !".-_*".contains(letter)));
    words.map(|word| word.trim_end_matches('.').to_lowercase()).collect()
}

/// As in YAML, a comment starts at a `#` after a space, outside quotes. A quote counts only at the start of a value.
fn without_comment(line: &str) -> &str {
    let mut open_quote = None;
    let mut previous = ' ';
    for (index, letter) in line.char_indices() {
        match (open_quote, letter) {
            (None, '#') if previous.is_whitespace() => return &line[..index],
            (None, '"' | '\'') if previous.is_whitespace() || "[{,:".contains(previous) => open_quote = Some(letter),
            (Some(quote), _) if letter == quote && previous != '\\' => open_quote = None,
            _ => {}
        }
        previous = letter;
    }
    line
}
