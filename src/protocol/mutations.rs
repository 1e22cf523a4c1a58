//! Random mutations of valid input, for testing parsers.

#![allow(clippy::indexing_slicing, reason = "only tests use this module")]

use rand_xoshiro::Xoshiro256PlusPlus;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// Boundary values for lengths and counts (big-endian, little-endian and varint), and tokens that are special in text
/// formats.
const TOKENS: [&[u8]; 14] = [
    &[0],
    &[1],
    &[0xff],
    &[0x7f, 0xff, 0xff, 0xf0],
    &[0x80, 0, 0, 0],
    &[0xff; 8],
    &[0xff, 0xff, 0xff, 0xff, 0x07],
    b"\"",
    b"\n",
    b",",
    b"\\",
    b"-",
    b"99999999999999999999",
    "\u{feff}".as_bytes(),
];

/// Yields endless copies of `valid`, each with up to four mutations. The sequence is determined by `seed`.
pub fn of(valid: &[u8], seed: u64) -> impl Iterator<Item = Vec<u8>> {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
    let mut up_to = move |max: usize| rng.next_u32() as usize % (max + 1);
    std::iter::repeat_with(move || {
        let mut bytes = valid.to_vec();
        for _ in 0..=up_to(3) {
            let at = up_to(bytes.len());
            let piece = match up_to(2) {
                0 => vec![up_to(255).to_le_bytes()[0]],
                1 => TOKENS[up_to(TOKENS.len() - 1)].to_vec(),
                _ => valid[up_to(valid.len())..].iter().take(up_to(24)).copied().collect(),
            };
            let end = bytes.len().min(at + piece.len());
            match up_to(7) {
                0 => bytes.truncate(at),
                1 => drop(bytes.drain(at..end)),
                2 => drop(bytes.splice(at..at, piece)),
                _ => drop(bytes.splice(at..end, piece)),
            }
        }
        bytes
    })
}
