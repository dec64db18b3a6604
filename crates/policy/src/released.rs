//! The public paths of release 0.1, kept so that its users compile. Our code does not use them.

/// Now [`crate::evaluate`].
pub mod judge {
    pub use crate::evaluate::{Evaluation as Judged, ScaleInputs as Sight, ScalerState as Mind, evaluate as judge};
}
