//! Runs of the simulator. They take processor time, so the run on real processes is a program of its own.

mod network;
mod seeds;
