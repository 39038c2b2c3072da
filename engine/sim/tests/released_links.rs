//! Production links of 0.9.0, which have adaptive timeouts, replay exactly.

use raftwerk_sim::{History, Recording};

/// The number of events, the state hash and the token of each link.
const LINKS: &[(u64, u64, &str)] = &[
    // A write, the leader's crash, and three pre-votes at once.
    (
        97,
        0x7eb9_95c9_1f98_b64d,
        "2BbmeATJ7ImFkYXB0aXZlX3RpbWVvdXRzIjp0cnVlLCJpbml0aWFsX3Nlc3Npb25zIjp0cnVlfQEAAyyx3RAWAQU\
         AAXgBMUjclxQABWCIsiMWAQEAAXgBMgBhAAFhl7ojzezi_AEAANk7w2M",
    ),
    // Three terms fail in a row, and the fourth elects a leader.
    (
        533,
        0xab41_d6c0_6c12_0794,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAA5z_60kAAV32Jk\
         lBAF42JklBAJ52JklBAOUAYnqJwQBlQGJ6icEApYBieonBAPAAb-jKgQBwQG_oyoEAsIBv6MqBAPiAeHWLAQB4wH\
         h1iwEAuQB4dYsBAOJAsS0LxYBAQABeAExAJUEAAGVBPHBigGUj8jgBgAA1eETuQ",
    ),
    // The same with another seed.
    (
        539,
        0xd6c1_35d1_cdb8_b3d9,
        "2BQIyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAA5tvaIkAAR297k\
         mBAV397kmBAF497kmBAKUAfiYKQQFlQH4mCkEAZYB-JgpBALAAf_sKwQFwQH_7CsEAcIB_-wrBALmAY_LLgQF5wG\
         Pyy4EAegBj8suBAKFAqaeMRYBBQABeAExAJsEAAGbBIHcjAHZ5-LtDAAArNv90A",
    ),
    // Two leadership transfers.
    (
        368,
        0x8854_d689_19f6_67c3,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAANz_60kFgEFAAF\
         4ATGYAaiWKhQFAQHpAbKPPBQBAQIA8AIAAfAClMlfw8_ZzwEAACJnP_c",
    ),
    // A transfer, shared while its target is a candidate.
    (
        166,
        0xb9ef_b5bd_40c1_8f2a,
        "2BQIyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAAJtvaIkFgEEAAF\
         4ATGTAd2vKhQEAQUApgEAAaYB1eQsqp6GhgQAAFZ8qWM",
    ),
    // The leader's disk stalls, and it hands over.
    (
        455,
        0x4aaa_9a3e_812b_7b5a,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAANz_60kBwV0_60\
         kFgEFAAF4ATHnAp-uYQgFAMcDAAHHA_nXf9r2rYkIAABUu3gC",
    ),
    // With two nodes down, the leader's disk stalls for five election timeouts.
    (
        417,
        0x2c8e_f974_9dd8_fdfc,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAAVz_60kAAF0_60\
         kAAJ1_60kBwV2_60kFgEFAAF4ATHXAtvefwgFAKEDAAGhA9WGngH8--PuCQAAjBK1lA",
    ),
    // The leader is frozen, replaced after a split vote, and resumes.
    (
        485,
        0x90cc_7c7d_1998_bb8f,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAANz_60kFgEFAAF\
         4ATGYAaiWKgIF0QLTkGcDBQDlAwAB5QOzwoUBj_fizAEAALCnc7Y",
    ),
    // The leader is partitioned with a minority, and the partition heals.
    (
        614,
        0xe5d7_442d_78f2_a369,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAANz_60kDQECBQF\
         0_60kFgEFAAF4ATHBA6atfw4A5gQAAeYEppewAenGyscHAAD0-zOn",
    ),
];

#[test]
fn production_links_keep_their_hashes() {
    for &(events, hash, token) in LINKS {
        let history = History::of(&Recording::from_token(token).unwrap());
        assert!(history.setup().adaptive_timeouts);
        assert_eq!(
            (history.position(), history.hash()),
            (events, hash),
            "{token}"
        );
    }
}
