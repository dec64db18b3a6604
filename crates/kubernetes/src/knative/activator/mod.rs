//! The activator in Knative's `activator` Deployment.
