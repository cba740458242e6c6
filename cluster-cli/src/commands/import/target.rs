//! The cluster that receives an import: its id and its packet size.

use banyan_api::VERBATIM_HEADER;
use banyan_api::cluster::ClusterStatus;
use banyan_api::problem::ProblemKind;
use banyan_core::limits::PACKET_BYTES_LIMIT;
use ureq::http::Method;

use crate::client::{Call, Client, Retrying};
use crate::error::CliError;

/// The cluster that receives an import.
pub(super) struct Target<'a> {
    pub(super) nodes: Retrying<'a>,
    /// `None` without the right `monitor`.
    pub(super) cluster_id: Option<String>,
    /// Invariant: `accepted_bytes <= packet size < refused_bytes`.
    accepted_bytes: usize,
    refused_bytes: usize,
}

impl<'a> Target<'a> {
    pub(super) fn connect(client: &'a Client) -> Result<Self, CliError> {
        let mut nodes = Retrying::new(client);
        let cluster_id = match nodes.send(&Call {
            path: "/v1/cluster",
            ..Call::default()
        })? {
            Ok(body) => Some(serde_json::from_slice::<ClusterStatus>(&body)?.cluster_id),
            Err(problem)
                if matches!(
                    problem.kind(),
                    Some(ProblemKind::Forbidden | ProblemKind::CredentialsRequired)
                ) =>
            {
                None
            }
            Err(problem) => return Err(problem.into()),
        };
        Ok(Self {
            nodes,
            cluster_id,
            accepted_bytes: 0,
            refused_bytes: PACKET_BYTES_LIMIT as usize + 1,
        })
    }

    /// Whether `bytes` are within the packet size, which also limits request bodies. HTTP does not advertise that
    /// setting, so this searches it, as far as needed, by publishing empty arrays that are padded with blanks.
    pub(super) fn accepts(&mut self, bytes: usize) -> Result<bool, CliError> {
        while self.accepted_bytes < bytes && bytes < self.refused_bytes {
            let size = bytes.next_power_of_two().min(bytes.midpoint(self.refused_bytes));
            let mut body = b"[]".to_vec();
            body.resize(size, b' ');
            match self.nodes.send(&publish_call(body))? {
                Ok(_) => self.accepted_bytes = size,
                Err(problem) if problem.kind() == Some(ProblemKind::PayloadTooLarge) => self.refused_bytes = size,
                Err(problem) => return Err(problem.into()),
            }
        }
        Ok(bytes <= self.accepted_bytes)
    }
}

/// The request that publishes the messages in `body`.
pub(super) fn publish_call(body: Vec<u8>) -> Call<'static> {
    Call {
        method: Method::POST,
        path: "/v1/publish",
        query: Vec::new(),
        headers: vec![
            ("Content-Type", Some("application/json".to_owned())),
            (VERBATIM_HEADER, Some("true".to_owned())),
        ],
        body,
    }
}
