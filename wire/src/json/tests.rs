//! The reader agrees with `serde_json`, on good texts and on damaged ones.

use super::from_str;
use proptest::prelude::*;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Debug, Deserialize, PartialEq)]
struct Sample {
    name: String,
    #[serde(default)]
    small: u8,
    signed: i64,
    pair: (bool, Option<u64>),
    by_number: BTreeMap<u64, Vec<Shape>>,
    anything: serde_json::Value,
}

#[derive(Debug, Deserialize, PartialEq)]
enum Shape {
    Bare,
    Inside(Box<Shape>),
    Two(u32, bool),
    Named { list: Vec<u64> },
}

const SAMPLE: &str = r#" { "name": "a\"\u00e9\ud83d\ude00\n", "unknown": [1.5e3, {"a": "]"}], "small": 255,
    "signed": -7, "pair": [true, null], "anything": {"x": [0.5, "y"]}, "by_number": {"1": [], "20": ["Bare",
    {"Bare": null}, {"Inside": {"Inside": "Bare"}}, {"Two": [0, false]}, {"Named": {"list": [18446744073709551615, 0]}}]}} "#;

#[test]
fn every_shape_is_read_as_serde_json_reads_it() {
    let theirs: Sample = serde_json::from_str(SAMPLE).unwrap();
    assert_eq!(from_str::<Sample>(SAMPLE).unwrap(), theirs);
}

#[test]
fn an_error_says_what_was_expected_and_where() {
    let why = from_str::<Sample>("{\n  \"name\": 5}").unwrap_err();
    assert_eq!(why.to_string(), "expected a string at line 2 column 11");
    let why = from_str::<Sample>("{}").unwrap_err();
    assert_eq!(why.to_string(), "missing field `name` at line 1 column 2");
}

#[test]
fn nesting_has_a_limit() {
    let why = from_str::<Shape>(&r#"{"Inside":"#.repeat(100_000)).unwrap_err();
    assert!(why.to_string().contains("less nesting"), "{why}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(5_000))]

    #[test]
    fn a_damaged_text_gets_the_same_verdict(
        at in 0..SAMPLE.len() - 2,
        removed in 0..3_usize,
        added in r#"[\]\[{}",:\\0-9.ené \n-]{0,2}"#,
    ) {
        let text = [&SAMPLE[..at], &added, &SAMPLE[at + removed..]].concat();
        let theirs = serde_json::from_str::<Sample>(&text).ok();
        prop_assert_eq!(from_str::<Sample>(&text).ok(), theirs, "{}", text);
    }
}
