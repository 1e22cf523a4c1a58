//! Bounds on the time and stack that a walk over a schema can use. References let a small schema describe a graph with
//! exponentially many paths, or with very long ones.

/// Maximum number of subschemas that a walk can be inside of.
pub(super) const NESTING_MAX: usize = 700;

/// The remaining limits of one walk. An exceeded budget never recovers, and the results of the walk must be discarded.
pub(super) struct Budget {
    steps_left: usize,
    nesting: usize,
    exceeded: Option<Exceeded>,
}

#[derive(Clone, Copy)]
enum Exceeded {
    Steps,
    Nesting,
}

impl Budget {
    pub(super) fn new(steps: usize) -> Self {
        Self { steps_left: steps, nesting: 0, exceeded: None }
    }

    pub(super) fn steps_left(&self) -> usize {
        self.steps_left
    }

    /// Returns whether the walk may go on.
    pub(super) fn spend(&mut self, steps: usize) -> bool {
        match self.steps_left.checked_sub(steps) {
            Some(left) => self.steps_left = left,
            None => {
                self.exceeded.get_or_insert(Exceeded::Steps);
            }
        }
        !self.is_exceeded()
    }

    /// Pays for reading or writing `text` once.
    pub(super) fn spend_on(&mut self, text: &str) -> bool {
        self.spend(1 + text.len() / 32)
    }

    /// Returns whether the walk may enter a subschema. If so, it must call `leave` afterwards.
    pub(super) fn enter(&mut self) -> bool {
        if self.nesting == NESTING_MAX {
            self.exceeded.get_or_insert(Exceeded::Nesting);
        }
        self.nesting += 1;
        self.spend(1)
    }

    pub(super) fn leave(&mut self) {
        self.nesting -= 1;
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.exceeded.is_some()
    }

    /// The limit that stopped the walk, as the end of a sentence.
    pub(super) fn exceeded(&self) -> Option<String> {
        self.exceeded.map(|exceeded| match exceeded {
            Exceeded::Steps => "takes too many steps; use fewer alternatives and patterns".to_owned(),
            Exceeded::Nesting => format!("passes through more than {NESTING_MAX} nested subschemas and references"),
        })
    }
}
