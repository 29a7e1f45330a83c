//! A directed graph stored in two flat lists, sized for millions of edges. No algorithm here is recursive.

use std::collections::VecDeque;

/// The reason why one operation is ordered after another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dependency {
    /// Write-write: its record follows the other operation's record in a log.
    Ww,
    /// Write-read: it read the other operation's record.
    Wr,
    /// Real time: it began after the other operation completed.
    Realtime,
}

/// An edge's target node and dependency type.
#[derive(Debug, Clone, Copy)]
#[repr(Rust, packed)]
struct Edge(u32, Dependency);

/// A dependency graph whose nodes are numbered from 0. It is built one node at a time: add the node's edges,
/// then close it.
#[derive(Debug, Default)]
pub struct Graph {
    ends: Vec<usize>,
    edges: Vec<Edge>,
}

impl Graph {
    /// Creates an empty graph with capacity for `edges` edges.
    pub fn with_capacity(edges: usize) -> Graph {
        Graph { ends: Vec::new(), edges: Vec::with_capacity(edges) }
    }

    pub fn add_edge(&mut self, to: usize, dependency: Dependency) {
        self.edges.push(Edge(to as u32, dependency));
    }

    pub fn close_node(&mut self) {
        self.ends.push(self.edges.len());
    }

    pub fn edges(&self, node: usize) -> impl Iterator<Item = (usize, Dependency)> + '_ {
        let start = node.checked_sub(1).map_or(0, |before| self.ends[before]);
        self.edges[start..self.ends[node]].iter().map(|edge| (edge.0 as usize, edge.1))
    }

    /// Returns the subgraph of the sorted `nodes`, renumbered from 0, with only the edges of these kinds.
    pub fn subgraph(&self, nodes: &[usize], kinds: &[Dependency]) -> Graph {
        let mut subgraph = Graph::default();
        for node in nodes {
            for (to, dependency) in self.edges(*node).filter(|(_, dependency)| kinds.contains(dependency)) {
                if let Ok(to) = nodes.binary_search(&to) {
                    subgraph.add_edge(to, dependency);
                }
            }
            subgraph.close_node();
        }
        subgraph
    }

    /// Returns the strongly connected components of more than one node, each sorted (Tarjan 1972).
    pub fn components(&self) -> Vec<Vec<usize>> {
        const DONE: usize = usize::MAX;
        // 0 until a node is visited, then the lowest 1-based stack position that it reaches.
        let mut low = vec![0; self.ends.len()];
        let mut stack = Vec::new();
        let mut path = Vec::new();
        let mut components = Vec::new();
        for root in 0..self.ends.len() {
            let mut next = Some(root).filter(|root| low[*root] == 0);
            loop {
                if let Some(node) = next {
                    stack.push(node);
                    low[node] = stack.len();
                    path.push((node, stack.len(), self.edges(node).peekable()));
                }
                let Some((node, position, edges)) = path.last_mut() else { break };
                while let Some((to, _)) = edges.next_if(|(to, _)| low[*to] != 0) {
                    low[*node] = low[*node].min(low[to]);
                }
                next = edges.peek().map(|(to, _)| *to);
                if next.is_some() {
                    continue;
                }
                if low[*node] == *position {
                    let component = &mut stack[*position - 1..];
                    for member in component.iter() {
                        low[*member] = DONE;
                    }
                    component.sort_unstable();
                    if component.len() > 1 {
                        components.push(component.to_vec());
                    }
                    stack.truncate(*position - 1);
                }
                path.pop();
            }
        }
        components
    }

    /// Returns the cycle through `start` with the fewest nodes for which `counts` is true. Each node comes
    /// with the edge that leads to it, in reverse edge order.
    pub fn shortest_cycle(
        &self,
        start: usize,
        counts: impl Fn(usize) -> bool,
    ) -> Option<Vec<(usize, Dependency)>> {
        let mut parents = vec![None; self.ends.len()];
        let mut queue = VecDeque::from([start]);
        while parents[start].is_none() {
            let node = queue.pop_front()?;
            for (to, dependency) in self.edges(node) {
                if parents[to].is_none() {
                    parents[to] = Some((node, dependency));
                    if counts(to) { queue.push_back(to) } else { queue.push_front(to) }
                }
            }
        }
        let mut cycle = Vec::new();
        let mut node = start;
        while cycle.is_empty() || node != start {
            let (from, dependency) = parents[node]?;
            cycle.push((node, dependency));
            node = from;
        }
        Some(cycle)
    }
}
