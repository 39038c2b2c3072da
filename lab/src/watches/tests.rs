//! Right watches pass, and each kind of wrong watch is noticed.

use super::*;
use crate::{Course, Effort, storm};
use raftwerk_kv::Change;
use raftwerk_sim::Onlooker;

impl raftwerk_sim::Watch for WatchJudge {
    fn look(&mut self, world: &mut World) {
        WatchJudge::look(self, world);
    }
}

impl Onlooker for WatchJudge {
    fn copy(&self) -> Box<dyn Onlooker> {
        Box::new(self.clone())
    }
}

/// The first check that fails in some storms whose watches read like this.
fn failing_check(read: Read) -> Option<&'static str> {
    let course = Course::named("store").unwrap();
    (0..8).find_map(|seed| {
        let mut world = World::new(&(course.setup)(seed));
        let judge = WatchJudge::new(seed);
        world.watched_by(Some(Box::new(WatchJudge { read, ..judge })));
        (course.play)(&mut world, 6_000);
        world.violation().map(|violation| violation.check)
    })
}

/// Reads as it should, then changes the update.
macro_rules! altered {
    ($change:expr) => {
        |watch, store, bytes| {
            let mut update = watch.read(store, bytes)?;
            update.iter_mut().for_each($change);
            Ok(update)
        }
    };
}

#[test]
fn a_wrong_watch_is_noticed() {
    let wrong: [(&str, Read); 11] = [
        ("order", altered!(|update| update.events.reverse())),
        ("lost event", altered!(|update| update.events.truncate(1))),
        ("split revision", altered!(|update| update.fragment = false)),
        (
            "previous",
            altered!(|update| update.events[0].previous = None),
        ),
        (
            "created",
            altered!(|update| {
                if let Change::Put(item) = &mut update.events[0].change {
                    item.create_revision = item.mod_revision;
                }
            }),
        ),
        ("twice", |watch, store, bytes| {
            watch
                .clone()
                .read(store, bytes)?
                .map_or_else(|| watch.read(store, bytes), |update| Ok(Some(update)))
        }),
        ("filter", |watch, store, bytes| {
            watch.deletes = true;
            watch.read(store, bytes)
        }),
        ("silent gap", |watch, store, bytes| {
            watch.skip_to(store.compacted_revision());
            watch.read(store, bytes)
        }),
        ("early progress", |watch, store, _| {
            watch.skip_to(store.revision());
            Ok(None)
        }),
        ("stuck", |_, _, _| Ok(None)),
        ("needless end", |_, store, _| {
            let revision = store.compacted_revision();
            Err(Compacted { revision })
        }),
    ];
    assert_eq!(failing_check(Watch::read), None);
    for (name, read) in wrong {
        assert_eq!(failing_check(read), Some("Complete watches"), "{name}");
    }
}

#[test]
fn watches_go_through_leases_compaction_crashes_and_snapshots() {
    let course = Course::named("store").unwrap();
    let mut totals = [0; 6];
    for seed in 0..20 {
        let mut world = World::new(&(course.setup)(seed));
        let report = course.judged_in(&mut world, 8_000, &Effort::default());
        assert_eq!(report.violation, None, "seed {seed}");
        let changes = (0..).map_while(|number| world.model_change(number));
        let deleted = changes.filter_map(|one| one.before.filter(|_| one.after.is_none()));
        let leased = deleted.filter(|item| item.lease != 0).count() as u64;
        let WatchCounts {
            events,
            fragments,
            resumed,
            compacted,
        } = report.judged.watches;
        let counts = [
            events,
            fragments,
            resumed,
            compacted,
            leased,
            report.counts.installs,
        ];
        (0..6).for_each(|at| totals[at] += counts[at]);
    }
    assert!(totals.iter().all(|total| *total >= 20), "{totals:?}");
}

#[test]
fn watches_do_not_change_a_storm() {
    let [with, without] = [true, false].map(|watches| {
        storm(
            1,
            6_000,
            &Effort {
                watches,
                ..Effort::default()
            },
        )
    });
    assert!(with.judged.watches.events > 0);
    assert_eq!((with.hash, with.violation), (without.hash, None));
}
