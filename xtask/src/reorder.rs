//! Puts the functions of the page's program that resemble each other side by side.
//!
//! Much of the program is generic code that was compiled for many types. Brotli needs fewer bits to refer to
//! a near copy than to a distant one, so the page becomes smaller, although the program stays as long.

use std::convert::Infallible;

use anyhow::Result;
use wasm_encoder::reencode::{Error, Reencode};
use wasm_encoder::{CodeSection, FunctionSection, Module};
use wasmparser::{CodeSectionReader, FunctionSectionReader, Parser, Payload, TypeRef};

struct Order {
    /// Imported functions have the first indexes.
    imported: u32,
    /// The old position of each function, in the new order; and the reverse.
    old: Vec<usize>,
    new: Vec<u32>,
}

/// The same program with its functions in the order of their bytes.
pub fn functions(wasm: &[u8]) -> Result<Vec<u8>> {
    let (mut imported, mut bodies) = (0, Vec::new());
    for payload in Parser::new(0).parse_all(wasm) {
        match payload? {
            Payload::ImportSection(imports) => {
                for import in imports.into_imports() {
                    imported += u32::from(matches!(import?.ty, TypeRef::Func(_)));
                }
            }
            Payload::CodeSectionEntry(body) => bodies.push(body.as_bytes()),
            _ => {}
        }
    }
    let mut old = Vec::from_iter(0..bodies.len());
    old.sort_by_key(|at| bodies[*at]);
    let mut new = vec![0; old.len()];
    (0..)
        .zip(&old)
        .for_each(|(position, at)| new[*at] = position);
    let mut module = Module::new();
    Order { imported, old, new }.parse_core_module(&mut module, Parser::new(0), wasm)?;
    Ok(module.finish())
}

impl Order {
    fn sorted<T: Clone>(
        &self,
        all: impl IntoIterator<Item = wasmparser::Result<T>>,
    ) -> Result<Vec<T>, Error> {
        let all = all.into_iter().collect::<Result<Vec<T>, _>>()?;
        Ok(self.old.iter().map(|at| all[*at].clone()).collect())
    }
}

impl Reencode for Order {
    type Error = Infallible;

    fn function_index(&mut self, index: u32) -> Result<u32, Error> {
        let own = index.checked_sub(self.imported);
        Ok(own.map_or(index, |own| self.imported + self.new[own as usize]))
    }

    fn parse_function_section(
        &mut self,
        to: &mut FunctionSection,
        types: FunctionSectionReader,
    ) -> Result<(), Error> {
        for index in self.sorted(types)? {
            to.function(index);
        }
        Ok(())
    }

    fn parse_code_section(
        &mut self,
        to: &mut CodeSection,
        bodies: CodeSectionReader,
    ) -> Result<(), Error> {
        let bodies = self.sorted(bodies)?;
        bodies
            .into_iter()
            .try_for_each(|body| self.parse_function_body(to, body))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wasm_encoder::{
        EntityType, ExportKind, ExportSection, Function, ImportSection, TypeSection, ValType,
    };

    /// Function 0 is imported. The one that is exported returns 9 and calls the other, which returns nothing.
    fn program(exported: u32) -> Vec<u8> {
        let (mut types, mut imports) = (TypeSection::new(), ImportSection::new());
        types.ty().function([], []);
        types.ty().function([], [ValType::I32]);
        imports.import("page", "draw", EntityType::Function(0));
        let (mut caller, mut callee) = (Function::new([]), Function::new([]));
        caller.instructions().i32_const(9).call(3 - exported).end();
        callee.instructions().call(0).end();
        let (mut functions, mut code) = (FunctionSection::new(), CodeSection::new());
        for index in 1..=2 {
            functions.function(u32::from(index == exported));
            code.function(if index == exported { &caller } else { &callee });
        }
        let (mut exports, mut module) = (ExportSection::new(), Module::new());
        exports.export("main", ExportKind::Func, exported);
        module
            .section(&types)
            .section(&imports)
            .section(&functions)
            .section(&exports)
            .section(&code);
        module.finish()
    }

    #[test]
    fn calls_types_and_exports_follow_their_functions() {
        assert_ne!(program(1), program(2));
        for exported in [1, 2] {
            assert_eq!(functions(&program(exported)).unwrap(), program(2));
        }
    }
}
