//! The autoscaler in Knative's `autoscaler` Deployment.
