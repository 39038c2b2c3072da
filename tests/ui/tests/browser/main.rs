//! End-to-end tests of the web UI in a real browser. They form one test binary, so that they are
//! linked once and run concurrently.

mod check;
mod console;
mod data;
mod failover;
mod faults;
mod first_visit;
mod frames;
mod harness;
mod history;
mod live;
mod load;
mod nodes;
mod own_nodes;
mod page;
mod playground;
mod poll;
mod proxy;
mod replay;
mod sign_in;
mod site;
mod start;
mod story;
