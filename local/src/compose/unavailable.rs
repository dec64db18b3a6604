//! Refuses `--compose` in a build without that feature.

use super::container::Bystander;
use super::{ComposeFlags, Described};
use crate::instance::actions::Actions;
use std::net::IpAddr;
use tokio::sync::watch;

pub(crate) enum Projects {}

const REFUSAL: &str = "--compose: this zeroscale was built without the feature `compose`";

impl Projects {
    pub(crate) async fn describe(_: &ComposeFlags) -> Result<Described, String> {
        Err(REFUSAL.to_owned())
    }

    pub(crate) async fn open(_: &ComposeFlags) -> Result<Projects, String> {
        Err(REFUSAL.to_owned())
    }

    pub(crate) fn described(&self) -> watch::Receiver<Described> {
        match *self {}
    }

    pub(crate) fn has_engine(&self) -> bool {
        match *self {}
    }

    pub(crate) async fn host_addresses(&self) -> Vec<IpAddr> {
        match *self {}
    }

    pub(crate) fn serve(self, _: &Actions, _: watch::Receiver<Vec<Bystander>>) {
        match self {}
    }
}
