//! How the worlds of a cluster share the process of a machine.
//!
//! The world of `main` owns it, since a process lives as long as its replica of `main`. The world of a range
//! borrows it in order to change it. Between the calls of a cluster's user, each world holds a further
//! pointer, through which it can be read. A process is copied if it is changed while there are several, so
//! every such call begins with `gather` and ends with `share`.
//!
//! A world has a *place*: the number of its group or, after those, its position among the lost groups.

use super::Cluster;
use super::group::{Group, Stage};
use crate::Intervention;
use crate::node::{Caller, Process};
use raftwerk_core::Time;
use raftwerk_node::node::Input;
use raftwerk_wire::view::NodeCondition::Crashed;

impl Cluster {
    /// How many worlds there are.
    pub(super) fn places(&self) -> usize {
        self.groups.len() + self.lost.len()
    }

    pub(super) fn group_at(&mut self, place: usize) -> &mut Group {
        match place {
            0 => &mut self.groups[0],
            _ => self.main_and(place).1,
        }
    }

    /// The process of a machine, unless that has crashed.
    pub(super) fn process(&mut self, at: usize) -> Option<&mut Process> {
        self.groups[0].world.nodes[at].process_mut()
    }

    /// Passes an input to a running machine.
    pub(super) fn tell(&mut self, at: usize, input: Input<Caller>) {
        let now = Time(self.now);
        self.process(at).expect("it runs").handle(now, input);
    }

    /// Leaves only the pointers of `main`.
    pub(super) fn gather(&mut self) {
        for place in 1..self.places() {
            for host in &mut self.group_at(place).world.nodes {
                host.process = None;
            }
        }
    }

    /// Lets every world read its replicas.
    pub(super) fn share(&mut self) {
        for place in 1..self.places() {
            let (main, group) = self.main_and(place);
            for (seat, host) in group.seats.iter().zip(&mut group.world.nodes) {
                if host.condition != Crashed {
                    host.process = main.world.nodes[seat.node as usize - 1].process.clone();
                }
            }
        }
    }

    /// Gives a world the processes of its replicas that run, or are about to.
    pub(super) fn lend(&mut self, place: usize) -> &mut Group {
        if place == 0 {
            return &mut self.groups[0];
        }
        let (main, group) = self.main_and(place);
        for (seat, host) in group.seats.iter().zip(&mut group.world.nodes) {
            if host.condition != Crashed || seat.stage == Stage::Started {
                host.process = main.world.nodes[seat.node as usize - 1].process.take();
            }
        }
        group
    }

    pub(super) fn take_back(&mut self, place: usize) {
        if place == 0 {
            return;
        }
        let (main, group) = self.main_and(place);
        for (seat, host) in group.seats.iter().zip(&mut group.world.nodes) {
            if let Some(process) = host.process.take() {
                main.world.nodes[seat.node as usize - 1].process = Some(process);
            }
        }
    }

    /// False if the world or its core refuses.
    pub(super) fn act_in(&mut self, place: usize, what: &Intervention) -> bool {
        let has_acted = self.lend(place).act(what);
        self.take_back(place);
        has_acted
    }

    fn main_and(&mut self, place: usize) -> (&mut Group, &mut Group) {
        let (main, ranges) = self.groups.split_at_mut(1);
        let group = match ranges.len() {
            count if place <= count => &mut ranges[place - 1],
            count => &mut self.lost[place - 1 - count],
        };
        (&mut main[0], group)
    }
}
