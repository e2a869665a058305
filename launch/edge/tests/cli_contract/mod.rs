//! What scripts rely on in the commands of the bus: options, JSON and exit codes. Each test has a
//! DDS domain of its own.

mod diagnosis;
mod replay;
mod topics;
