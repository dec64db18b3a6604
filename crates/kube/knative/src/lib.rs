//! Knative's autoscaling API as pure functions: objects go in, and the required writes come out.
//! The caller talks to Kubernetes.
//!
//! | job | modules |
//! | --- | --- |
//! | parsing settings | [`text`], [`config`], [`annotations`] |
//! | metadata and status | [`object`], [`conditions`] |
//! | reconciling PodAutoscalers | [`pa`], [`metric`], [`pods`] |
//! | ServerlessService objects | [`sks`] |
//! | electing and publishing a bucket's owner | [`lease`], [`bucket`] |

pub mod annotations;
pub mod bucket;
pub mod conditions;
pub mod config;
pub mod lease;
pub mod metric;
pub mod object;
pub mod pa;
pub mod pods;
pub mod sks;
pub mod text;
