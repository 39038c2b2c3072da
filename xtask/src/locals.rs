//! Renumbers the local variables of the page's program, so that similar code has the same bytes.
//!
//! The compiler numbers the locals of each function by their weight in the whole function. The same
//! statement then looks different everywhere, and these numbers are a fifth of the compressed page.
//! Here the frame pointer has one number in all functions, and short-lived values get the first
//! numbers of their type. Only operands change, and an engine compiles both forms to the same values.

mod lifetimes;

use std::collections::VecDeque;
use std::convert::Infallible;

use anyhow::Result;
use lifetimes::{Lifetime, lifetimes};
use wasm_encoder::reencode::{Error, Reencode, utils};
use wasm_encoder::{CodeSection, Function, MemArg, Module};
use wasmparser::{FunctionBody, Operator, Parser, Payload, ValType, Validator, WasmFeatures};

/// The first number for values of type `i32`: few functions have more parameters.
const NARROW: usize = 6;
/// The number of the frame pointer, and the first one for all other types. They equal the opcodes
/// `end` and `local.get`, which have short codes anyway.
const FRAME: usize = 0x0b;
const WIDE: usize = 0x20;
/// Numbers that fit in one byte.
const NUMBERS: usize = 128;

/// The same program with numbers of locals that compress better.
pub fn renumber(program: &[u8]) -> Result<Vec<u8>> {
    // Later versions of WebAssembly have jumps that `lifetimes` does not know.
    Validator::new_with_features(WasmFeatures::WASM2).validate_all(program)?;
    let (mut types, mut parameters) = (Vec::new(), VecDeque::new());
    for payload in Parser::new(0).parse_all(program) {
        match payload? {
            Payload::TypeSection(section) => {
                types = section
                    .into_iter_err_on_gc_types()
                    .collect::<Result<_, _>>()?;
            }
            Payload::FunctionSection(section) => {
                for index in section {
                    parameters.push_back(types[index? as usize].params().to_vec());
                }
            }
            _ => {}
        }
    }
    let mut module = Module::new();
    Renumbering { parameters }.parse_core_module(&mut module, Parser::new(0), program)?;
    Ok(module.finish())
}

/// Gives each lifetime a number, and returns the types of the locals after the parameters. `None` if
/// the function has to stay as it was.
fn assign(code: &mut [Operator], types: &[ValType], parameters: usize) -> Option<Vec<ValType>> {
    let has_frame = matches!(code[0], Operator::GlobalGet { .. });
    // A frame begins with `global.get`, `i32.const`, `i32.sub`, `local.tee`.
    let is_frame = |value: &Lifetime| has_frame && value.mentions.contains(&3);
    let mut values = lifetimes(code, types.len())?;
    // Arguments stay where the caller has put them, and nothing else goes there.
    values.retain(|value| value.local >= parameters || !value.places.contains(&0));
    values.sort_by_cached_key(|value| {
        let gap = value.places.len() * 16 / value.mentions.len();
        (!is_frame(value), gap)
    });
    let mut declared = [None; NUMBERS];
    // For each instruction, the numbers that hold a value there, as bits.
    let mut taken = vec![0u128; code.len()];
    for value in &values {
        let kind = types[value.local];
        let first = match kind {
            ValType::I32 if is_frame(value) => FRAME,
            ValType::I32 => NARROW,
            _ => WIDE,
        };
        let busy = value.places.iter().fold(0, |busy, at| busy | taken[*at]);
        let number = (first.max(parameters)..NUMBERS).find(|number| {
            busy >> number & 1 == 0 && declared[*number].is_none_or(|other| other == kind)
        })?;
        declared[number] = Some(kind);
        value.places.iter().for_each(|at| taken[*at] |= 1 << number);
        for at in &value.mentions {
            if let Operator::LocalGet { local_index }
            | Operator::LocalSet { local_index }
            | Operator::LocalTee { local_index } = &mut code[*at]
            {
                *local_index = number as u32;
            }
        }
    }
    let last = declared.iter().rposition(Option::is_some);
    let locals = declared[..last.map_or(0, |last| last + 1)].iter();
    Some(
        locals
            .skip(parameters)
            .map(|kind| kind.unwrap_or(ValType::I32))
            .collect(),
    )
}

/// Writes a program again with other numbers.
struct Renumbering {
    /// Of each function that is still to come.
    parameters: VecDeque<Vec<ValType>>,
}

impl Reencode for Renumbering {
    type Error = Infallible;

    /// The alignment of an access is only a hint, and one more difference between equal statements.
    fn mem_arg(&mut self, access: wasmparser::MemArg) -> Result<MemArg, Error> {
        Ok(MemArg {
            align: 0,
            ..utils::mem_arg(self, access)?
        })
    }

    fn parse_function_body(
        &mut self,
        section: &mut CodeSection,
        body: FunctionBody<'_>,
    ) -> Result<(), Error> {
        let mut types = self.parameters.pop_front().expect("the program is valid");
        let parameters = types.len();
        for locals in body.get_locals_reader()? {
            let (count, kind) = locals?;
            types.extend((0..count).map(|_| kind));
        }
        let mut code = body
            .get_operators_reader()?
            .into_iter()
            .collect::<Result<Vec<_>, _>>()?;
        let Some(locals) = assign(&mut code, &types, parameters) else {
            return utils::parse_function_body(self, section, body);
        };
        let mut function = Function::new_with_locals_types(self.val_types(locals)?);
        for operator in code {
            function.instruction(&self.instruction(operator)?);
        }
        section.function(&function);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Renumbers a function with one parameter, written as words.
    fn check(before: &str, after: &str) {
        let parse = |text: &str| -> Vec<Operator> {
            let blockty = wasmparser::BlockType::Empty;
            let operator = |word: &str| {
                let (name, number) = word.split_once(':').unwrap_or((word, "0"));
                let number = number.parse().unwrap();
                match name {
                    "get" => Operator::LocalGet {
                        local_index: number,
                    },
                    "set" => Operator::LocalSet {
                        local_index: number,
                    },
                    "br_if" => Operator::BrIf {
                        relative_depth: number,
                    },
                    "loop" => Operator::Loop { blockty },
                    "block" => Operator::Block { blockty },
                    _ => Operator::End,
                }
            };
            text.split(' ').chain(["end"]).map(operator).collect()
        };
        let mut code = parse(before);
        assign(&mut code, &[ValType::I32; 3], 1).unwrap();
        assert_eq!(code, parse(after));
    }

    #[test]
    fn values_that_follow_each_other_share_a_number_and_an_argument_keeps_its_own() {
        check(
            "get:0 set:2 get:2 set:0 get:0",
            "get:0 set:6 get:6 set:6 get:6",
        );
    }

    #[test]
    fn a_value_is_kept_for_the_next_round_of_a_loop() {
        check(
            "set:1 loop get:1 set:2 get:2 br_if end",
            "set:7 loop get:7 set:6 get:6 br_if end",
        );
    }

    #[test]
    fn the_first_zero_survives_a_skipped_write_and_an_unread_one() {
        check(
            "set:2 block br_if set:1 end get:1",
            "set:6 block br_if set:7 end get:7",
        );
    }
}
