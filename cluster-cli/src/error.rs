//! Errors of commands, and their exit codes for scripts.

use banyan_api::problem::{Problem, ProblemKind};

/// An error, classified by what a script should do next.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    /// The command was refused, failed, or has an unknown outcome.
    #[error("{0}")]
    Failed(String),
    /// The arguments are invalid.
    #[error("{0}")]
    Usage(String),
    /// The topic holds no value, or the named object does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The request requires credentials.
    #[error("{0}")]
    CredentialsRequired(String),
    /// A feed cannot continue at its position.
    #[error("{0}")]
    SinceTooOld(String),
    /// No node could serve the request. Nothing has happened.
    #[error("{0}")]
    Unavailable(String),
    /// The output contains all details; only the exit code is left.
    #[error("exit code {0}")]
    Reported(u8),
    /// The reader of the output has closed it, which is not reported as an error.
    #[error("the output was closed")]
    OutputClosed,
    /// The node demands a confirmation, for this reason.
    #[error("{0}")]
    Unconfirmed(String),
}

impl CliError {
    /// The exit code of the process.
    pub(crate) const fn exit_code(&self) -> u8 {
        match self {
            Self::OutputClosed => 0,
            Self::Reported(code) => *code,
            Self::Failed(_) | Self::CredentialsRequired(_) | Self::SinceTooOld(_) => 1,
            Self::Usage(_) | Self::Unconfirmed(_) => 2,
            Self::NotFound(_) => 3,
            Self::Unavailable(_) => 4,
        }
    }
}

impl From<Problem> for CliError {
    fn from(problem: Problem) -> Self {
        let text = match problem.detail.starts_with(&problem.title) {
            true => problem.detail.clone(),
            false => format!("{}: {}", problem.title, problem.detail),
        };
        match problem.kind() {
            Some(ProblemKind::CredentialsRequired) => {
                Self::CredentialsRequired(format!("{text} With banyanctl: --login USER, --token or --token-file."))
            }
            Some(
                ProblemKind::Unavailable
                | ProblemKind::TooManyRequests
                | ProblemKind::InsufficientStorage
                | ProblemKind::ViewBuilding
                | ProblemKind::ViewBehind,
            ) => Self::Unavailable(text),
            Some(
                ProblemKind::TopicNotFound
                | ProblemKind::DefaultsNotFound
                | ProblemKind::QuotaNotFound
                | ProblemKind::KeepNotFound
                | ProblemKind::HistoryNotFound
                | ProblemKind::GroupNotFound
                | ProblemKind::SinkNotFound
                | ProblemKind::SourceNotFound
                | ProblemKind::MessageNotFound
                | ProblemKind::PresenceOff
                | ProblemKind::SessionNotFound
                | ProblemKind::MemberNotFound
                | ProblemKind::AccountNotFound
                | ProblemKind::DatabaseNotFound
                | ProblemKind::JobNotFound
                | ProblemKind::ViewNotFound,
            ) => Self::NotFound(text),
            Some(
                ProblemKind::InvalidTopic
                | ProblemKind::InvalidFilter
                | ProblemKind::InvalidParameter
                | ProblemKind::InvalidHeader
                | ProblemKind::InvalidView
                | ProblemKind::EmptyPayload,
            ) => Self::Usage(text),
            Some(ProblemKind::KeepUnconfirmed) => Self::Unconfirmed(text),
            Some(ProblemKind::SinceTooOld) => Self::SinceTooOld(text),
            _ => Self::Failed(text),
        }
    }
}

impl From<banyan_backup::offline::OfflineError> for CliError {
    fn from(error: banyan_backup::offline::OfflineError) -> Self {
        use banyan_backup::offline::OfflineError;
        match error {
            OfflineError::Refused(_) | OfflineError::Exists(_) => Self::Usage(error.to_string()),
            error => Self::Failed(error.to_string()),
        }
    }
}

impl From<banyan_security::certificates::CertificateError> for CliError {
    fn from(error: banyan_security::certificates::CertificateError) -> Self {
        Self::Usage(error.to_string())
    }
}

impl From<std::io::Error> for CliError {
    fn from(error: std::io::Error) -> Self {
        if error.kind() == std::io::ErrorKind::BrokenPipe {
            Self::OutputClosed
        } else {
            Self::Failed(error.to_string())
        }
    }
}

impl From<serde_json::Error> for CliError {
    fn from(error: serde_json::Error) -> Self {
        if error.io_error_kind() == Some(std::io::ErrorKind::BrokenPipe) {
            Self::OutputClosed
        } else {
            Self::Failed(format!(
                "the node's answer cannot be read: {error}; it may run another version"
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_follow_the_problem() {
        for (kind, code) in [
            (ProblemKind::TopicNotFound, 3),
            (ProblemKind::RouteNotFound, 1),
            (ProblemKind::Unavailable, 4),
            (ProblemKind::ViewBuilding, 4),
            (ProblemKind::OutcomeUnknown, 1),
            (ProblemKind::ConditionFailed, 1),
            (ProblemKind::InvalidTopic, 2),
        ] {
            assert_eq!(CliError::from(Problem::new(kind, "x")).exit_code(), code, "{kind:?}");
        }
    }
}
