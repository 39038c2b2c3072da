//! A cluster view for use as a prop. It is compared by identity, because a deep comparison costs
//! more than re-rendering.

use raftwerk_wire::view::ClusterView;
use std::ops::Deref;
use std::rc::Rc;

/// A shared [`ClusterView`].
#[derive(Clone, Default)]
pub struct ViewProp(pub Rc<ClusterView>);

impl PartialEq for ViewProp {
    fn eq(&self, other: &ViewProp) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

impl Deref for ViewProp {
    type Target = ClusterView;

    fn deref(&self) -> &ClusterView {
        &self.0
    }
}
