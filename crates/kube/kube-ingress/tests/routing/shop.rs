//! The translation as an activator drives it.

use crate::objects::{GATEWAY_PORT, shop_objects, store};
use kube_ingress::Options;
use kube_ingress::id::Kind;
use kube_ingress::sources::{Local, Lookup, Sources};
use kube_ingress::table::Table;
use routes::config::{Port, Upstream};
use routes::rule::Route;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Shop {
    pub(crate) sources: Arc<Sources>,
    pub(crate) table: Table,
    pub(crate) ports: BTreeMap<u16, Port>,
}

impl Shop {
    pub(crate) fn empty(options: Options) -> Shop {
        Shop { sources: Arc::new(Sources { options, ..Sources::default() }), ..Shop::default() }
    }

    /// Applies the pending changes. The ports follow only if the table reports new routes, so a missed report shows.
    pub(crate) fn update(&mut self) {
        let update = self.table.update(&self.sources, Some(&Local::default()));
        if update.rerouted {
            self.ports = self.table.ports(self.sources.options);
        }
    }

    /// The upstream with this ID, if a served route uses it.
    pub(crate) fn upstream(&self, id: &str) -> Option<Upstream> {
        let mut used = self.table.routes().flat_map(|(_, route)| &route.served.upstreams);
        let backend = used.find(|backend| &*backend.id == id)?;
        Some(backend.upstream(&mut Lookup::new(&self.sources, Some(&Local::default()))))
    }
}

pub(crate) fn put(shop: &mut Shop, kind: Kind, path: &str, object: Value) {
    store(&shop.sources, kind, path, object);
    shop.update();
}

/// A shop with [`shop_objects`].
pub(crate) fn shop() -> Shop {
    let mut shop = Shop::default();
    for (kind, path, object) in shop_objects() {
        put(&mut shop, kind, &path, object);
    }
    shop
}

/// The routes of the shop's Gateway.
pub(crate) fn served(shop: &Shop) -> Vec<Arc<Route>> {
    shop.ports[&GATEWAY_PORT].listeners[0].routes.iter().map(|(_, route)| route.clone()).collect()
}
