//! Links that releases have written replay exactly.

use raftwerk_sim::{History, Recording};

/// The number of events, the fingerprint and the token of each link.
const LINKS: &[(u64, u32, &str)] = &[
    // x = 1 written, S1 crashed.
    (
        161,
        0xf763_f544,
        "2BQcAAQACZJSTIhYBAQABeAExhwHZpCcAAQChAQABoQHlyiu-6KH6CQAAcv_Qzw",
    ),
    // Paper rules, x = 1 written.
    (
        134,
        0xeb58_bca7,
        "2BaqeAUd7InN3aXRjaGVzIjp7ImNoZWNrX3F1b3J1bSI6ZmFsc2UsInByZV92b3RlIjpmYWxzZSwic3RpY2tpbmV\
         zcyI6ZmFsc2V9fQEAAUaCzBoWAQUAAXgBMQCGAQABhgHQqiPLkrqhDwAAtv1eXw",
    ),
    // Two leaders, x=5 doomed and x=6 committed.
    (
        262,
        0x4b5f_389e,
        "2BaqeAVh7InBhcGVyX2xvZyI6dHJ1ZSwic3dpdGNoZXMiOnsiY2hlY2tfcXVvcnVtIjpmYWxzZSwicHJlX3ZvdGU\
         iOmZhbHNlLCJzdGlja2luZXNzIjpmYWxzZX19AgADMv-0FBYBBQABeAE0TuT8Fw0CAgQFAwECA0_k_BcWAQUAAXg\
         BNQCTFgEA7AEB7QGkzDwWAQEAAXgBNgCuFgEBhgK0tkCF4_yKBgAAgOS35g",
    ),
    // The same run as 0.11.0 shares it, in format 3, whose links have the fingerprint.
    (
        262,
        0x4b5f_389e,
        "3BaqeAVh7InBhcGVyX2xvZyI6dHJ1ZSwic3dpdGNoZXMiOnsiY2hlY2tfcXVvcnVtIjpmYWxzZSwicHJlX3ZvdGU\
         iOmZhbHNlLCJzdGlja2luZXNzIjpmYWxzZX19AgADMv-0FBYBBQABeAE0TuT8Fw0CAgQFAwECA0_k_BcWAQUAAXg\
         BNQCTFgEA7AEB7QGkzDwWAQEAAXgBNgCuFgEBhgK0tkCe8fzaBAAAn1y0VA",
    ),
    // A write, the leader's crash and another write.
    (
        187,
        0xb112_5e60,
        "2BbmeAVh7InBhcGVyX2xvZyI6dHJ1ZSwic3dpdGNoZXMiOnsiY2hlY2tfcXVvcnVtIjpmYWxzZSwicHJlX3ZvdGU\
         iOmZhbHNlLCJzdGlja2luZXNzIjpmYWxzZX19AQADPv61FxYBBQABeAExYf3YHAAFnQG2wzUWAQMAAXgBMgC7AQA\
         BuwHJuju45K_yAQAAfk_Z7Q",
    ),
    // Atomic Paper steps: an isolated follower returns, and S2 leads term 5.
    (
        179,
        0xd65a_98de,
        "2BbmeAWx7ImF0b21pY19zdGVwcyI6dHJ1ZSwicGFwZXJfbG9nIjp0cnVlLCJzd2l0Y2hlcyI6eyJjaGVja19xdW9\
         ydW0iOmZhbHNlLCJwcmVfdm90ZSI6ZmFsc2UsInN0aWNraW5lc3MiOmZhbHNlfX0BAAIXhrUPCQKHAcaENA4AswE\
         AAbMBsPhH64y64gMAAL3cXzc",
    ),
    // Production: three terms fail in a row, and S4 leads term 5.
    (
        289,
        0xecca_be20,
        "2BbmeARl7ImluaXRpYWxfc2Vzc2lvbnMiOnRydWV9AQAHNs-8EwAFRcKIHgABUeKkHwEBX4CFKwACcaChLAECggH\
         _hTcAAYsBn6I4AQEAoQIAAaECv5lv4fXnuQsAAJnrZEA",
    ),
    // A write and the crash of S5. S1 leads term 2.
    (
        60,
        0x9e10_6905,
        "2BbmeAZQBeyJhdG9taWNfc3RlcHMiOnRydWUsImNsaWVudHMiOjUsImxpbWl0cyI6eyJhcHBlbmRfYnl0ZXMiOjF\
         9LCJwYXBlcl9sb2ciOnRydWUsInN3aXRjaGVzIjp7ImNoZWNrX3F1b3J1bSI6ZmFsc2UsInByZV92b3RlIjpmYWx\
         zZSwic3RpY2tpbmVzcyI6ZmFsc2V9fQEAAhvoiBAWAQUAAXgBMSjhrRIABQA8AAE83fod_-LP8QsAAHwwJNM",
    ),
    // The rest are Production runs with adaptive timeouts.
    // A write, the leader's crash, and three pre-votes at once.
    (
        97,
        0x328c_7d32,
        "2BbmeATJ7ImFkYXB0aXZlX3RpbWVvdXRzIjp0cnVlLCJpbml0aWFsX3Nlc3Npb25zIjp0cnVlfQEAAyyx3RAWAQU\
         AAXgBMUjclxQABWCIsiMWAQEAAXgBMgBhAAFhl7ojzezi_AEAANk7w2M",
    ),
    // Three terms fail in a row, and the fourth elects a leader.
    (
        533,
        0x0610_9d73,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAA5z_60kAAV32Jk\
         lBAF42JklBAJ52JklBAOUAYnqJwQBlQGJ6icEApYBieonBAPAAb-jKgQBwQG_oyoEAsIBv6MqBAPiAeHWLAQB4wH\
         h1iwEAuQB4dYsBAOJAsS0LxYBAQABeAExAJUEAAGVBPHBigGUj8jgBgAA1eETuQ",
    ),
    // The same with another seed.
    (
        539,
        0x797f_c9e4,
        "2BQIyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAA5tvaIkAAR297k\
         mBAV397kmBAF497kmBAKUAfiYKQQFlQH4mCkEAZYB-JgpBALAAf_sKwQFwQH_7CsEAcIB_-wrBALmAY_LLgQF5wG\
         Pyy4EAegBj8suBAKFAqaeMRYBBQABeAExAJsEAAGbBIHcjAHZ5-LtDAAArNv90A",
    ),
    // Two leadership transfers.
    (
        368,
        0xe40a_c8a4,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAANz_60kFgEFAAF\
         4ATGYAaiWKhQFAQHpAbKPPBQBAQIA8AIAAfAClMlfw8_ZzwEAACJnP_c",
    ),
    // A transfer, shared while its target is a candidate.
    (
        166,
        0x50a0_3b66,
        "2BQIyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAAJtvaIkFgEEAAF\
         4ATGTAd2vKhQEAQUApgEAAaYB1eQsqp6GhgQAAFZ8qWM",
    ),
    // The leader's disk stalls, and it hands over.
    (
        455,
        0xafbc_8bb6,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAANz_60kBwV0_60\
         kFgEFAAF4ATHnAp-uYQgFAMcDAAHHA_nXf9r2rYkIAABUu3gC",
    ),
    // With two nodes down, the leader's disk stalls for five election timeouts.
    (
        417,
        0x6408_637c,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAAVz_60kAAF0_60\
         kAAJ1_60kBwV2_60kFgEFAAF4ATHXAtvefwgFAKEDAAGhA9WGngH8--PuCQAAjBK1lA",
    ),
    // The leader is frozen, replaced after a split vote, and resumes.
    (
        485,
        0xa63b_90ac,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAANz_60kFgEFAAF\
         4ATGYAaiWKgIF0QLTkGcDBQDlAwAB5QOzwoUBj_fizAEAALCnc7Y",
    ),
    // The leader is partitioned with a minority, and the partition heals.
    (
        614,
        0x532e_109c,
        "2BQEyeyJhZGFwdGl2ZV90aW1lb3V0cyI6dHJ1ZSwiaW5pdGlhbF9zZXNzaW9ucyI6dHJ1ZX0BAANz_60kDQECBQF\
         0_60kFgEFAAF4ATHBA6atfw4A5gQAAeYEppewAenGyscHAAD0-zOn",
    ),
];

#[test]
fn released_links_keep_their_fingerprints() {
    for &(events, fingerprint, token) in LINKS {
        let recording = Recording::from_token(token).unwrap();
        let history = History::of(&recording);
        let reached = (history.position(), history.fingerprint());
        assert_eq!(reached, (events, fingerprint), "{token}");
        // Their state hashes cause no warning, and no action is skipped.
        assert!(recording.position.allows(history.fingerprint()));
        assert_eq!(history.recording().branches, recording.branches, "{token}");
    }
}

/// The `r14-half` mutant elects two leaders at event 5.
#[cfg(feature = "mutants")]
#[test]
fn released_claim_is_confirmed_by_its_check_and_event() {
    let token = "2A72Sq7cDlwF7ImNsaWVudHMiOjEsIm5ldHdvcmsiOnsiZGVsYXlfbWluIjoyMDAwMH0sIm9ubHlfaGFybSI6dH\
        J1ZSwic2Fib3RhZ2UiOnsibm9kZXMiOjMwLCJydWxlIjoicjE0LWhhbGYifSwic3dpdGNoZXMiOnsicHJlX3ZvdGUiOm\
        ZhbHNlLCJzdGlja2luZXNzIjpmYWxzZX19AQAAAAUAAQS6wgqK2smnDwEPRWxlY3Rpb24gc2FmZXR5HVMyIGFuZCBTMy\
        Bib3RoIGxlYWQgaW4gdGVybSAxBZ7YuOyMzq6QFAAlLRvr";
    let recording = Recording::from_token(token).unwrap();
    let mut history = History::of(&recording);
    let mut confirms = |change: fn(&mut raftwerk_sim::Claim)| {
        let mut claim = recording.claim.clone().unwrap();
        change(&mut claim);
        history.confirms(&claim)
    };
    assert!(confirms(|_| {}));
    assert!(!confirms(|claim| claim.event -= 1));
    assert!(!confirms(|claim| claim.event += 1));
    assert!(!confirms(|claim| claim.check = "Log matching".into()));
    assert!(!confirms(|claim| claim.fingerprint = 1));
    // Only the lab searches for a linearization, so the replay cannot contradict this claim.
    assert!(confirms(|claim| claim.check = "Linearizable history".into()));
}
