//! The single-group profiles pass without mutants.

use raftwerk_lab::{GROUP_PROFILES, GroupProfile};
use raftwerk_sim::World;

#[test]
fn every_course_is_silent_and_does_something() {
    for profile in &GROUP_PROFILES {
        let mut answered = 0;
        for seed in 0..8 {
            let setup = (profile.setup)(seed);
            assert_eq!(setup.validate(), Ok(()), "{}, seed {seed}", profile.name);
            let mut world = World::new(&setup);
            (profile.play)(&mut world, 4_000);
            assert_eq!(world.violation(), None, "{}, seed {seed}", profile.name);
            assert!(
                world.counts().elections > 0,
                "{}, seed {seed}",
                profile.name
            );
            answered += world.counts().answered;
        }
        let idle = profile.name == "deaf";
        assert_eq!(answered == 0, idle, "{}: {answered} answers", profile.name);
    }
}

#[test]
fn courses_are_found_by_their_names() {
    for profile in &GROUP_PROFILES {
        assert_eq!(
            GroupProfile::named(profile.name).unwrap().name,
            profile.name
        );
        assert!(profile.about.ends_with('.'));
    }
    assert!(GroupProfile::named("none").is_none());
}
