//! Cancellation checks, paced by an estimate of the work done rather than by a clock.

const INTERVAL_NANOS: usize = 100_000;

pub struct WorkCounter<'a> {
    proceed: &'a mut dyn FnMut() -> bool,
    dimensions: usize,
    nanos: usize,
}

impl<'a> WorkCounter<'a> {
    pub fn new(dimensions: usize, proceed: &'a mut dyn FnMut() -> bool) -> Self {
        Self { proceed, dimensions, nanos: 0 }
    }

    pub fn filtered(&mut self) -> Option<()> {
        self.spend(5)
    }

    pub fn compared(&mut self, vectors: usize) -> Option<()> {
        self.spend(vectors * (30 + self.dimensions / 8))
    }

    pub fn encoded(&mut self) -> Option<()> {
        self.spend(100 + self.dimensions * 8)
    }

    pub fn spend(&mut self, nanos: usize) -> Option<()> {
        self.nanos += nanos;
        if self.nanos < INTERVAL_NANOS {
            return Some(());
        }
        self.nanos = 0;
        (self.proceed)().then_some(())
    }
}
