//! Puts similar functions of the page's program side by side.
//!
//! gzip finds repetitions only within 32 kB, and generic code repeats itself across megabytes. So
//! the next function is always the one that has most in common with those just before it. The order
//! of functions has no effect on what the program does.

use std::convert::Infallible;

use anyhow::Result;
use wasm_encoder::reencode::{Error, Reencode};
use wasm_encoder::{CodeSection, FunctionSection, Module};
use wasmparser::{CodeSectionReader, FunctionSectionReader, Parser, Payload, TypeRef};

/// Functions are compared by their phrases: all runs of this many bytes.
const PHRASE: usize = 6;
/// A phrase in more functions than this is nearby in any order.
const COMMON: usize = 150;
/// Bytes that count as just before: most of gzip's window, since the next function needs room too.
const WINDOW: usize = 24_000;

/// The same program with its functions in an order that compresses better.
pub fn arrange(program: &[u8]) -> Result<Vec<u8>> {
    let (mut imported, mut bodies) = (0, Vec::new());
    for payload in Parser::new(0).parse_all(program) {
        match payload? {
            Payload::ImportSection(imports) => {
                for import in imports.into_imports() {
                    imported += usize::from(matches!(import?.ty, TypeRef::Func(_)));
                }
            }
            Payload::CodeSectionEntry(body) => bodies.push(body.as_bytes()),
            _ => {}
        }
    }
    let order = order(&bodies);
    // Imported functions have the first indices, and keep them.
    let mut indices: Vec<u32> = (0..u32::try_from(imported + order.len())?).collect();
    for (new, old) in order.iter().enumerate() {
        indices[imported + old] = u32::try_from(imported + new)?;
    }
    let mut module = Module::new();
    Arrangement { order, indices }.parse_core_module(&mut module, Parser::new(0), program)?;
    let arranged = module.finish();
    wasmparser::validate(&arranged)?;
    Ok(arranged)
}

/// The positions of the bodies, in the order in which to write them.
fn order(bodies: &[&[u8]]) -> Vec<usize> {
    let users = shared_phrases(bodies);
    let mut phrases = vec![Vec::new(); bodies.len()];
    for (phrase, users) in users.iter().enumerate() {
        users.iter().for_each(|user| phrases[*user].push(phrase));
    }
    // How often each phrase is in the window, and how many phrases of each body are.
    let (mut in_window, mut matches) = (vec![0; users.len()], vec![0; bodies.len()]);
    let mut left: Vec<usize> = (0..bodies.len()).collect();
    let (mut order, mut oldest, mut bytes) = (Vec::new(), 0, 0);
    loop {
        // The addend keeps a tiny body from winning with a single match.
        let share = |body: usize| (matches[body] << 12) / (phrases[body].len() + 8);
        let Some(best) = (0..left.len()).max_by_key(|at| share(left[*at])) else {
            return order;
        };
        let next = left.remove(best);
        order.push(next);
        bytes += bodies[next].len();
        for &phrase in &phrases[next] {
            if in_window[phrase] == 0 {
                users[phrase].iter().for_each(|user| matches[*user] += 1);
            }
            in_window[phrase] += 1;
        }
        while bytes - bodies[order[oldest]].len() > WINDOW {
            for &phrase in &phrases[order[oldest]] {
                in_window[phrase] -= 1;
                if in_window[phrase] == 0 {
                    users[phrase].iter().for_each(|user| matches[*user] -= 1);
                }
            }
            bytes -= bodies[order[oldest]].len();
            oldest += 1;
        }
    }
}

/// For each phrase that a few bodies share, the positions of those bodies.
fn shared_phrases(bodies: &[&[u8]]) -> Vec<Vec<usize>> {
    let mut uses = Vec::new();
    for (at, body) in bodies.iter().enumerate() {
        uses.extend(body.windows(PHRASE).map(|phrase| (phrase, at)));
    }
    uses.sort_by_key(|(phrase, _)| *phrase);
    uses.dedup();
    uses.chunk_by(|a, b| a.0 == b.0)
        .filter(|uses| (2..=COMMON).contains(&uses.len()))
        .map(|uses| uses.iter().map(|(_, at)| *at).collect())
        .collect()
}

/// Writes a program again with its functions moved.
struct Arrangement {
    /// The old position of each body.
    order: Vec<usize>,
    /// The new index of each function.
    indices: Vec<u32>,
}

impl Reencode for Arrangement {
    type Error = Infallible;

    fn function_index(&mut self, old: u32) -> Result<u32, Error> {
        Ok(self.indices[old as usize])
    }

    fn parse_function_section(
        &mut self,
        functions: &mut FunctionSection,
        section: FunctionSectionReader<'_>,
    ) -> Result<(), Error> {
        let types = section.into_iter().collect::<Result<Vec<_>, _>>()?;
        for old in &self.order {
            functions.function(types[*old]);
        }
        Ok(())
    }

    fn parse_code_section(
        &mut self,
        code: &mut CodeSection,
        section: CodeSectionReader<'_>,
    ) -> Result<(), Error> {
        let bodies = section.into_iter().collect::<Result<Vec<_>, _>>()?;
        for old in self.order.clone() {
            self.parse_function_body(code, bodies[old].clone())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_bodies_become_neighbours_and_none_is_lost() {
        let bodies = [
            "sort numbers",
            "draw a node",
            "",
            "sort names",
            "draw a link",
        ];
        assert_eq!(order(&bodies.map(str::as_bytes)), [4, 1, 3, 0, 2]);
    }
}
