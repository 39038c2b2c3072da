//! Finds where in a function each local holds a value that may still be read.

use wasmparser::Operator;

/// Writes and reads of a local that belong together: no other write reaches these reads.
pub struct Lifetime {
    /// The local.
    pub local: usize,
    /// The instructions that write or read it.
    pub mentions: Vec<usize>,
    /// The instructions before which it must be kept, and those right after a write.
    pub places: Vec<usize>,
}

/// All lifetimes of a function. `None` if it has an `if`, which the compiler does not emit.
pub fn lifetimes(code: &[Operator], locals: usize) -> Option<Vec<Lifetime>> {
    let after = successors(code)?;
    let mut before = vec![Vec::new(); code.len()];
    let (mut reads, mut writes) = (vec![None; code.len()], vec![None; code.len()]);
    let mut seeds = vec![Vec::new(); locals];
    for (at, operator) in code.iter().enumerate() {
        after[at].iter().for_each(|next| before[*next].push(at));
        match *operator {
            Operator::LocalGet { local_index } => {
                reads[at] = Some(local_index as usize);
                seeds[local_index as usize].push(at);
            }
            // A write that is never read still must not hit another value.
            Operator::LocalSet { local_index } | Operator::LocalTee { local_index } => {
                writes[at] = Some(local_index as usize);
                seeds[local_index as usize].push(at + 1);
            }
            _ => {}
        }
    }
    let (mut all, mut live) = (Vec::new(), vec![false; code.len()]);
    for (local, seeds) in seeds.into_iter().enumerate() {
        let keeps = |at: &&usize| writes[**at] != Some(local);
        let mut open = seeds.clone();
        while let Some(at) = open.pop() {
            if !std::mem::replace(&mut live[at], true) {
                open.extend(before[at].iter().filter(keeps));
            }
        }
        // Each connected part of these places is one lifetime.
        for seed in seeds {
            let (mut mentions, mut places) = (Vec::new(), Vec::new());
            open.push(seed);
            while let Some(at) = open.pop() {
                if !std::mem::take(&mut live[at]) {
                    continue;
                }
                places.push(at);
                if reads[at] == Some(local) {
                    mentions.push(at);
                }
                for earlier in &before[at] {
                    if keeps(&earlier) {
                        open.push(*earlier);
                    } else {
                        mentions.push(*earlier);
                    }
                }
                if keeps(&&at) {
                    open.extend(&after[at]);
                }
            }
            if !places.is_empty() {
                all.push(Lifetime {
                    local,
                    mentions,
                    places,
                });
            }
        }
    }
    Some(all)
}

/// For each instruction, those that can run next.
fn successors(code: &[Operator]) -> Option<Vec<Vec<usize>>> {
    let mut after = vec![Vec::new(); code.len()];
    // The open blocks, the function first: where a loop begins, and the jumps to the block's label.
    let mut open = vec![(None, Vec::<usize>::new())];
    for (at, operator) in code.iter().enumerate() {
        let mut depths = Vec::new();
        match operator {
            Operator::If { .. } => return None,
            Operator::Block { .. } => open.push((None, Vec::new())),
            Operator::Loop { .. } => open.push((Some(at), Vec::new())),
            Operator::End => {
                let (start, jumps) = open.pop()?;
                jumps
                    .iter()
                    .for_each(|jump| after[*jump].push(start.unwrap_or(at)));
            }
            Operator::Br { relative_depth } | Operator::BrIf { relative_depth } => {
                depths.push(*relative_depth)
            }
            Operator::BrTable { targets } => {
                depths = targets.targets().collect::<Result<_, _>>().ok()?;
                depths.push(targets.default());
            }
            _ => {}
        }
        for depth in depths {
            open.iter_mut().nth_back(depth as usize)?.1.push(at);
        }
        let leaves = matches!(
            operator,
            Operator::Br { .. }
                | Operator::BrTable { .. }
                | Operator::Return
                | Operator::Unreachable
        );
        if !leaves && !open.is_empty() {
            after[at].push(at + 1);
        }
    }
    Some(after)
}
