//! Measures a decoder's peak memory with an allocator that counts per thread.
//!
//! A test or fuzzer installs [`Meter`] as its global allocator. Without it, [`with_memory_limit`]
//! just runs the decoder.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// The system allocator, with counting.
pub struct Meter;

/// One thread's allocated bytes.
#[derive(Clone, Copy)]
struct Usage {
    current: usize,
    peak: usize,
}

thread_local! {
    static ALLOCATED: Cell<Usage> = const { Cell::new(Usage { current: 0, peak: 0 }) };
}

fn record_alloc(bytes: usize) {
    // Thread-locals are unavailable while a thread exits. Nothing is measured then.
    let _ = ALLOCATED.try_with(|allocated| {
        let Usage { current, peak } = allocated.get();
        let current = current.saturating_add(bytes);
        let peak = peak.max(current);
        allocated.set(Usage { current, peak });
    });
}

fn record_free(bytes: usize) {
    let _ = ALLOCATED.try_with(|allocated| {
        let Usage { current, peak } = allocated.get();
        let current = current.saturating_sub(bytes);
        allocated.set(Usage { current, peak });
    });
}

// SAFETY: every call goes to the system's allocator unchanged; the counting allocates nothing.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for Meter {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        record_alloc(layout.size());
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, ptr: *mut u8, layout: Layout) {
        record_free(layout.size());
        unsafe { System.dealloc(ptr, layout) }
    }

    unsafe fn realloc(&self, ptr: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // Both blocks may exist while the data is copied.
        record_alloc(size);
        record_free(layout.size());
        unsafe { System.realloc(ptr, layout, size) }
    }
}

/// Runs `work` and returns its result with its peak additional memory.
pub fn measure_peak<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let before = ALLOCATED.get().current;
    ALLOCATED.set(Usage {
        current: before,
        peak: before,
    });
    let result = work();
    (result, ALLOCATED.get().peak - before)
}

/// A fixed allowance for error messages and small buffers, whatever the input size.
const BASE_ALLOWANCE: usize = 4 << 10;

/// Decodes `input`, and checks that the peak memory is at most `max_expansion` times the input's
/// length, plus a fixed allowance.
pub fn with_memory_limit<T>(
    input: &[u8],
    max_expansion: usize,
    decode: impl FnOnce(&[u8]) -> T,
) -> T {
    with_memory_limit_for_len(input.len(), max_expansion, || decode(input))
}

/// Like [`with_memory_limit`], for a decoder that gets its `input_len` bytes from elsewhere.
pub fn with_memory_limit_for_len<T>(
    input_len: usize,
    max_expansion: usize,
    decode: impl FnOnce() -> T,
) -> T {
    let (decoded, peak) = measure_peak(decode);
    let limit = BASE_ALLOWANCE + max_expansion * input_len;
    assert!(
        peak <= limit,
        "{peak} bytes held while decoding {input_len} bytes; the limit is {limit}"
    );
    decoded
}
