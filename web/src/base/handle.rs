//! State that the app owns and lends to components, so that it outlives them.

use std::cell::RefCell;
use std::ops::Deref;
use std::rc::Rc;

/// A shared, mutable value. As a prop it is compared by identity, so a change causes no render.
#[derive(Default)]
pub struct Handle<T>(Rc<RefCell<T>>);

impl<T> Clone for Handle<T> {
    fn clone(&self) -> Self {
        Handle(self.0.clone())
    }
}

impl<T> PartialEq for Handle<T> {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

impl<T> Deref for Handle<T> {
    type Target = RefCell<T>;

    fn deref(&self) -> &RefCell<T> {
        &self.0
    }
}
