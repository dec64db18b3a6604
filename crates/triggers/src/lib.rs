//! Reads event sources that are configured like KEDA's triggers.
