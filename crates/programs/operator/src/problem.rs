//! What needs a person's attention. Each problem becomes the `Degraded` condition and a warning Event.

/// Its name is the `reason` of the condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    InvalidSpec,
    InvalidSecret,
    ImageTooOld,
    /// An object of the same name has another owner.
    Conflict,
    ApiError,
    PodFailing,
    DnsFailing,
    TrialFailed,
    StepFailed,
    DataWouldNotFit,
    DataWouldBeLost,
    ShardLost,
    NodeLost,
    MigrationFailing,
    /// Waiting cannot make the migration work.
    MigrationRefused,
    /// Only a person can choose the data to continue with.
    RecoveryNeeded,
    PersistenceFailing,
    MemoryFull,
    WritesRefused,
    CertificateExpiring,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub cause: Cause,
    /// It never contains a password.
    pub message: String,
}

impl Cause {
    pub fn with(self, message: impl Into<String>) -> Problem {
        Problem { cause: self, message: message.into() }
    }

    /// Fails with the message unless the condition holds.
    pub fn unless(self, holds: bool, message: impl Into<String>) -> Result<(), Problem> {
        if holds { Ok(()) } else { Err(self.with(message)) }
    }
}
