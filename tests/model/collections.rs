//! Collections that need no allocation, so that the search can copy a whole cluster quickly.

use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::ops::{Deref, DerefMut, Index, IndexMut};

const MAX_LIST_LENGTH: usize = 8;
const MAX_NODES: usize = 5;

/// Like a `Vec`, but with at most [`MAX_LIST_LENGTH`] items.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct List<T> {
    length: u8,
    /// The unused items have their default value.
    items: [T; MAX_LIST_LENGTH],
}

impl<T: Copy + Default> List<T> {
    pub fn from(items: &[T]) -> List<T> {
        let mut list = List { length: items.len() as u8, items: [T::default(); MAX_LIST_LENGTH] };
        list.copy_from_slice(items);
        list
    }

    pub fn push(&mut self, item: T) {
        self.items[self.length as usize] = item;
        self.length += 1;
    }

    pub fn length(&self) -> u8 {
        self.length
    }
}

impl<T> Deref for List<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.items[..self.length as usize]
    }
}

impl<T> DerefMut for List<T> {
    fn deref_mut(&mut self) -> &mut [T] {
        &mut self.items[..self.length as usize]
    }
}

impl<T: Hash> Hash for List<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.deref().hash(hasher);
    }
}

impl<T: Debug> Debug for List<T> {
    fn fmt(&self, f: &mut Formatter) -> fmt::Result {
        self.deref().fmt(f)
    }
}

/// The nodes are numbered from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NodeId(pub u8);

/// One value for each node of a cluster.
#[derive(Clone, Copy, Debug, Eq)]
pub struct PerNode<T> {
    size: u8,
    /// Only the first `size` values have a meaning.
    values: [T; MAX_NODES],
}

impl<T: Copy> PerNode<T> {
    pub fn new(size: u8, value_of: impl Fn(NodeId) -> T) -> PerNode<T> {
        let mut result = PerNode { size, values: [value_of(NodeId(1)); MAX_NODES] };
        for node in result.ids() {
            result[node] = value_of(node);
        }
        result
    }

    /// Returns whether the values of more than half of the nodes meet the condition.
    pub fn has_majority(&self, condition: impl Fn(T) -> bool) -> bool {
        let count = self.iter().filter(|value| condition(**value)).count();
        2 * count > self.size as usize
    }
}

impl<T> PerNode<T> {
    pub fn size(&self) -> u8 {
        self.size
    }

    pub fn ids(&self) -> impl Iterator<Item = NodeId> + use<T> {
        (1..self.size + 1).map(NodeId)
    }

    pub fn iter(&self) -> std::slice::Iter<'_, T> {
        self.values[..self.size as usize].iter()
    }

    pub fn as_mut_slice(&mut self) -> &mut [T] {
        &mut self.values[..self.size as usize]
    }
}

impl<T> Index<NodeId> for PerNode<T> {
    type Output = T;

    fn index(&self, NodeId(number): NodeId) -> &T {
        &self.values[number as usize - 1]
    }
}

impl<T> IndexMut<NodeId> for PerNode<T> {
    fn index_mut(&mut self, NodeId(number): NodeId) -> &mut T {
        &mut self.values[number as usize - 1]
    }
}

impl<T: PartialEq> PartialEq for PerNode<T> {
    fn eq(&self, other: &PerNode<T>) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<T: Hash> Hash for PerNode<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        T::hash_slice(self.iter().as_slice(), hasher);
    }
}
