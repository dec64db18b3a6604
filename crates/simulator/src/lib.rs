//! Runs the autoscaler against a model of load, pods and nodes, in virtual time.
