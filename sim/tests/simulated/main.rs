//! Runs of the simulator, and one on real processes.

mod network;
mod real;
mod repeats;
mod seeds;
