//! The all-in-one `zeroscale` program with real child processes.

mod capacity;
mod command_line;
mod dashboard;
mod forwarding;
mod hosts;
mod input;
mod kills;
mod kubeconfig;
mod package;
mod processes;
mod readme;
mod release;
mod settings;
mod signals;
mod start_failures;
mod support;
mod up;
mod zero_and_back;
