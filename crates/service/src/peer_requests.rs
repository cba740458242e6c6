//! Requests of other nodes to the service: status, alarms, lists, views, drains and membership.

use std::sync::OnceLock;

use banyan_alarms::Alarms;
use banyan_consensus::wire;
use banyan_peer::kinds::{
    ADDRESS_REQUEST, CHUNK_REQUEST, DIVERGED_REQUEST, DRAIN_REQUEST, FIRST_STATUS_REQUEST, INDEXES_REQUEST,
    MEMBERS_REQUEST, PAGE_REQUEST, REFUSALS_REQUEST, STATUS_REQUEST, VERDICTS_REQUEST, VITALS_REQUEST,
};
use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::Service;
use crate::first_status::FirstStatus;

type Answer = BoxFuture<'static, Result<Bytes, String>>;

/// Answers requests to the service. The peer port opens before the service exists; until then, only the alarms answer.
pub struct ServiceRequests {
    alarms: Alarms,
    service: OnceLock<Service>,
}

impl ServiceRequests {
    /// Answers requests for `alarms`.
    #[must_use]
    pub fn new(alarms: Alarms) -> Self {
        Self {
            alarms,
            service: OnceLock::new(),
        }
    }

    /// Also answers requests for `service` from now on.
    pub fn set_service(&self, service: Service) {
        let _ = self.service.set(service);
    }

    /// Answers a request. Returns `None` if it is not one to the service.
    pub fn on_request(&self, from: u64, kind: u8, body: &Bytes) -> Option<Answer> {
        let body = body.clone();
        Some(match kind {
            STATUS_REQUEST => self.ask(|service| async move {
                let status = serde_json::to_vec(&service.node_status());
                status.map(Bytes::from).map_err(|error| error.to_string())
            }),
            FIRST_STATUS_REQUEST => self.ask(|service| async move {
                wire::encode(&FirstStatus::from(service.node_status())).map_err(|error| error.to_string())
            }),
            VITALS_REQUEST => {
                let mut vitals = self.alarms.vitals();
                vitals.is_draining = self.service.get().is_some_and(|service| service.drain().is_draining());
                let encoded = vitals.encode().map_err(|error| error.to_string());
                Box::pin(std::future::ready(encoded))
            }
            DIVERGED_REQUEST => {
                self.alarms.on_diverged(from, &body);
                Box::pin(std::future::ready(Ok(Bytes::new())))
            }
            DRAIN_REQUEST => self.ask(|service| async move { service.answer_drain(body).await }),
            REFUSALS_REQUEST => self.ask(|service| async move { service.answer_refusals() }),
            VERDICTS_REQUEST => self.ask(|service| async move { service.answer_verdicts(body) }),
            PAGE_REQUEST => self.ask(|service| async move { Ok(service.answer_page(body).await) }),
            INDEXES_REQUEST => self.ask(|service| async move { Ok(service.views().answer_indexes()) }),
            CHUNK_REQUEST => self.ask(|service| async move { service.views().answer_chunk(&body).await }),
            MEMBERS_REQUEST => self.ask_to_complete(|service| async move { service.answer_members(body).await }),
            ADDRESS_REQUEST => {
                self.ask_to_complete(move |service| async move { service.answer_address(from, body).await })
            }
            _ => return None,
        })
    }

    /// Answers a node that asks to join the cluster.
    pub fn on_join(&self, from: u64, body: Bytes) -> Answer {
        self.ask_to_complete(move |service| async move { service.answer_join(from, body).await })
    }

    /// Calls the service, if it exists already.
    fn ask<F>(&self, ask: impl FnOnce(Service) -> F) -> Answer
    where
        F: Future<Output = Result<Bytes, String>> + Send + 'static,
    {
        match self.service.get() {
            Some(service) => Box::pin(ask(service.clone())),
            None => Box::pin(std::future::ready(Err("the node is starting".to_owned()))),
        }
    }

    /// Like [`ask`](Self::ask), in a task of its own: work that has begun is completed even if the requester has
    /// stopped waiting.
    fn ask_to_complete<F>(&self, ask: impl FnOnce(Service) -> F) -> Answer
    where
        F: Future<Output = Result<Bytes, String>> + Send + 'static,
    {
        self.ask(|service| {
            let answer = tokio::spawn(ask(service));
            async move { answer.await.unwrap_or_else(|error| Err(error.to_string())) }
        })
    }
}
