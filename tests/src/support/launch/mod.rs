//! Starts the components, in this process or as the programs that ship.

/// Lets a launcher be used as the `Process` or `Activator` that it wraps.
macro_rules! deref {
    ($launcher:ty, $field:ident: $target:ty) => {
        impl std::ops::Deref for $launcher {
            type Target = $target;

            fn deref(&self) -> &$target {
                &self.$field
            }
        }
    };
}

mod activator;
mod autoscaler;
mod chain;
mod isolated;
mod sidecar;

pub use self::activator::*;
pub use self::autoscaler::*;
pub use self::chain::*;
pub use self::isolated::*;
pub use self::sidecar::*;
