//! Refuses `--compose` in a build without that feature.

use super::{ComposeFlags, Described};
use crate::instance::actions::Actions;
use tokio::sync::watch;

pub(crate) enum Projects {}

impl Projects {
    pub(crate) async fn open(_: &ComposeFlags) -> Result<Projects, String> {
        Err("--compose: this zeroscale was built without the feature `compose`".to_owned())
    }

    pub(crate) fn described(&self) -> watch::Receiver<Described> {
        match *self {}
    }

    pub(crate) fn lock(&mut self) -> Result<(), String> {
        match *self {}
    }

    pub(crate) fn serve(self, _: &Actions) {
        match self {}
    }
}
