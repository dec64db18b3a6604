//! Boxes large values without building them on the stack first.

use std::pin::Pin;

/// Allocates before `make` runs. `Box::new` allocates afterwards, and so must copy the whole value.
#[inline(always)]
pub fn boxed<T>(make: impl FnOnce() -> T) -> Box<T> {
    Box::write(Box::new_uninit(), make())
}

#[inline(always)]
pub fn pinned<F: Future>(make: impl FnOnce() -> F) -> Pin<Box<F>> {
    Box::into_pin(boxed(make))
}
