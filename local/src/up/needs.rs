//! Reads the services that a service needs, and checks the graph of all of them.

use super::defaults::Defaults;
use super::yaml::{self, Errors, Field};
use policy::scaling::needs::{Edge, Graph, NEEDS_MAX};
use std::collections::BTreeMap;

/// One service that another needs.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Entry {
    pub(super) service: String,
    /// The dependant starts only once it is ready.
    pub(super) is_awaited: bool,
    /// Where it is written, as the start of an error.
    pub(super) place: String,
}

/// Reads names with commas or spaces between them, or a list of names and of `{name: db, ready: true}`.
pub(super) fn read(annotation: &Field<'_>) -> Vec<Entry> {
    let entries = annotation.embedded(|field| {
        let items = if field.is_list() { field.items() } else { vec![field.clone()] };
        Some(items.into_iter().flat_map(read_item).collect::<Vec<_>>())
    });
    let entries = entries.unwrap_or_default();
    if entries.len() > NEEDS_MAX {
        annotation.error(format_args!("{} services are more than {NEEDS_MAX}", entries.len()));
        return Vec::new();
    }
    entries
}

fn read_item(item: Field<'_>) -> Vec<Entry> {
    let entry = |service: &str, is_awaited| Entry { service: service.to_owned(), is_awaited, place: item.place() };
    if !item.is_mapping() {
        let names = item.text().unwrap_or_default().split([',', ' ', '\t', '\n']);
        return names.filter(|name| !name.is_empty()).map(|name| entry(name, false)).collect();
    }
    let item = item.clone().only("name ready");
    let is_awaited = yaml::boolean(&item.get("ready")).unwrap_or(false);
    item.get("name").required().text().map(|name| entry(name.trim(), is_awaited)).into_iter().collect()
}

/// Reports the entries that cannot be carried out. `all` has the entries of every service.
pub(super) fn check(all: &BTreeMap<&str, &[Entry]>, defaults: &Defaults, errors: &Errors) {
    let numbers: BTreeMap<&str, usize> = all.keys().copied().zip(0..).collect();
    let edge = |entry: &Entry| Some(Edge { to: *numbers.get(&*entry.service)?, is_awaited: entry.is_awaited });
    let graph = Graph::new(all.values().map(|entries| entries.iter().filter_map(edge).collect()).collect());
    let deadlocks = graph.deadlocks();
    for (from, (name, entries)) in all.iter().enumerate() {
        errors.about(name, || {
            for (index, entry) in entries.iter().enumerate().take_while(|_| !errors.is_full()) {
                let other = &entry.service;
                let problem = match edge(entry) {
                    // It exists, and could not be read.
                    None if errors.blames(other) => continue,
                    // The hint compares the name with all services, so only the errors in the list get one.
                    None if errors.has_room() => unknown(other, all.keys().copied()),
                    None => unknown(other, std::iter::empty()),
                    Some(edge) if edge.to == from => "a service cannot need itself".to_owned(),
                    Some(_) if entries[..index].iter().any(|earlier| earlier.service == *other) => {
                        format!("{other} is listed twice")
                    }
                    Some(edge) if edge.is_awaited && deadlocks.contains(&(from, edge.to)) => {
                        format!("{name} and {other} would wait for each other; remove a `ready` from the cycle")
                    }
                    Some(_) => continue,
                };
                errors.add(format_args!("{}: {problem}", entry.place));
            }
            let most = defaults.max_pods;
            if let Some(Entry { place, .. }) = entries.first()
                && most > 0
                && graph.reaches_more_than(from, most as usize)
            {
                errors.add(format_args!("{place}: {name} and all that it needs are more than --max-pods {most}"));
            }
        });
    }
}

fn unknown<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> String {
    let hint = input::closest(name, known).map(|known| format!("; did you mean {known}?"));
    format!("there is no service {name:?}{}", hint.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::{Cli, Command};
    use clap::Parser;

    /// Each hint compares a name with all services, so their number decides whether the check is quadratic.
    #[test]
    fn the_hints_for_unknown_needs_do_not_grow_with_the_services() {
        let Command::Up(flags) = Cli::parse_from(["zeroscale", "up", "file"]).command else { unreachable!() };
        let hints_among = |count: usize| {
            let names = Vec::from_iter((0..count).map(|number| format!("service-{number}")));
            let misspelt =
                |name: &String| [Entry { service: "servise-1".into(), is_awaited: false, place: name.clone() }];
            let entries = Vec::from_iter(names.iter().map(misspelt));
            let all = names.iter().map(String::as_str).zip(entries.iter().map(|entries| &entries[..])).collect();
            let errors = Errors::default();
            check(&all, &flags.defaults(), &errors);
            let by_service = errors.blame().unwrap().by_subject;
            assert_eq!(by_service.len(), count);
            by_service.values().filter(|error| error.contains("did you mean")).count()
        };
        assert_eq!([hints_among(3), hints_among(1000)], [3, hints_among(100)]);
    }
}
