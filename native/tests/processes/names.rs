//! Joining by name, and DNS: real processes on a network of their own, judged by `dig` and `getent`.

#![cfg(target_os = "linux")]

mod dns;
mod joining;
mod network;
