//! Seeded, deterministic mutations of well-formed inputs.

use raftwerk_core::rng::Rng;

/// A seeded random number generator.
#[derive(Clone, Debug)]
pub struct Random(Rng);

impl Random {
    /// Creates a generator from a seed.
    #[must_use]
    pub fn new(seed: u64) -> Random {
        Random(Rng::new(seed))
    }

    /// Returns 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.0.bits()
    }

    /// Returns a number in `0..end`. `end` must be at least 1.
    pub fn below(&mut self, end: usize) -> usize {
        (self.bits() % end as u64) as usize
    }
}

/// Boundary values that often expose decoder bugs.
const BOUNDARY_VALUES: [u64; 9] = [
    0,
    1,
    0x7f,
    0x80,
    0xffff,
    0x7fff_ffff,
    0xffff_ffff,
    u64::MAX >> 1,
    u64::MAX,
];

/// Returns a random sample with one to four mutations.
#[must_use]
pub fn mutate(samples: &[Vec<u8>], random: &mut Random) -> Vec<u8> {
    let mut bytes = samples[random.below(samples.len())].clone();
    for _ in 0..=random.below(4) {
        mutate_once(&mut bytes, samples, random);
    }
    bytes
}

/// Applies one mutation: truncate, insert a byte, splice from another sample, delete, duplicate,
/// overwrite with a boundary value, or flip a bit.
fn mutate_once(bytes: &mut Vec<u8>, samples: &[Vec<u8>], random: &mut Random) {
    let offset = random.below(bytes.len() + 1);
    match random.below(10) {
        0 => bytes.truncate(offset),
        1 => bytes.insert(offset, random.bits() as u8),
        2 => {
            let other = &samples[random.below(samples.len())];
            let from = random.below(other.len() + 1);
            let to = (from + random.below(64)).min(other.len());
            bytes.splice(offset..offset, other[from..to].iter().copied());
        }
        3 => {
            let to = (offset + random.below(16)).min(bytes.len());
            bytes.drain(offset..to);
        }
        4 => {
            let to = (offset + random.below(32)).min(bytes.len());
            let duplicate: Vec<u8> = bytes[offset..to].to_vec();
            bytes.splice(offset..offset, duplicate);
        }
        5 | 6 => {
            let edge = BOUNDARY_VALUES[random.below(BOUNDARY_VALUES.len())].to_le_bytes();
            let width = [1, 2, 4, 8][random.below(4)];
            for (byte, edge) in bytes.iter_mut().skip(offset).zip(&edge[..width]) {
                *byte = *edge;
            }
        }
        _ => {
            if let Some(byte) = bytes.get_mut(offset) {
                *byte ^= 1 << random.below(8);
            }
        }
    }
}
