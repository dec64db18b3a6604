//! Clients and apps that give a test control over every byte or frame.

pub mod channel;
pub mod dual;
pub mod frames;
pub mod grpc;
pub mod h1;
pub mod h2c;
pub mod tls;
