//! Requests of other nodes to the service: status, alarms, lists, views, drains and membership.

use std::future::ready;
use std::sync::{Arc, OnceLock};

use banyan_alarms::common_settings::COMMON_SETTINGS;
use banyan_alarms::vitals::{DAMAGED, DIVERGED, VITALS};
use banyan_alarms::{AlarmKind, Alarms};
use banyan_peer::{Response, kinds};
use bytes::Bytes;

use crate::Service;
use crate::clients::connections::CONNECTIONS;
use crate::clients::disconnects::{CLOSING, DISCONNECTS};
use crate::clients::issuer_keys::ISSUER_KEYS;
use crate::clients::logins::{LOGIN_ANSWERS, PASSWORD_CHECKS, REFUSALS};
use crate::cluster::drainer::DRAIN;
use crate::cluster::members::{ADDRESS, MEMBERS};
use crate::cluster::status::STATUS;
use crate::read::lists::PAGE;
use crate::write::deletes::STORAGE_BEHIND;
use crate::write::keeps::LISTENERS;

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
    pub fn on_request(&self, from: u64, kind: u8, body: &Bytes) -> Option<Response> {
        Some(match kind {
            kinds::VITALS => VITALS.answer(body, |()| {
                self.alarms.on_status_request(from);
                let mut vitals = self.alarms.vitals();
                vitals.is_draining = self.service.get().is_some_and(|service| service.drain().is_draining());
                ready(Ok(vitals))
            }),
            kinds::DIVERGED => DIVERGED.answer(body, |reason| {
                self.alarms.on_stop(from, AlarmKind::Divergence, &reason);
                ready(Ok(()))
            }),
            kinds::DAMAGED => DAMAGED.answer(body, |reason| {
                self.alarms.on_damage(from, &reason);
                ready(Ok(()))
            }),
            kinds::COMMON_SETTINGS => COMMON_SETTINGS.answer(body, |()| ready(Ok(self.alarms.common_settings()))),
            kinds::STATUS => self.ask(|service| STATUS.answer(body, async move |()| Ok(service.status().of_node()))),
            kinds::DRAIN => {
                self.ask(|service| DRAIN.answer(body, async move |order| Ok(service.drainer().obey(order).await)))
            }
            kinds::REFUSALS => self.ask(|service| {
                REFUSALS.answer(body, async move |()| {
                    Ok(service.authenticator().rules().refusals().recent())
                })
            }),
            kinds::CLOSING => self.ask(|service| {
                CLOSING.answer(body, async move |client| {
                    service.disconnects().recorder().record_closing(client);
                    Ok(())
                })
            }),
            kinds::DISCONNECTS => self.ask(|service| {
                DISCONNECTS.answer(body, async move |search| {
                    Ok(service.disconnects().recorder().find(&search))
                })
            }),
            kinds::CONNECTIONS => self.ask(|service| {
                CONNECTIONS.answer(body, async move |search| {
                    Ok(service.connections().find_here(search).await)
                })
            }),
            kinds::LISTENERS => self.ask(|service| {
                LISTENERS.answer(body, async move |filters| {
                    Ok(service.keeps().listeners_here(filters).await)
                })
            }),
            kinds::PASSWORD_CHECKS => self.ask(|service| {
                PASSWORD_CHECKS.answer(body, async move |cursor| {
                    Ok(service
                        .authenticator()
                        .passwords()
                        .cache()
                        .page(cursor)
                        .unwrap_or_default())
                })
            }),
            kinds::LOGIN_ANSWERS => self.ask(|service| {
                LOGIN_ANSWERS.answer(body, async move |cursor| {
                    let authenticator = service.authenticator();
                    Ok(authenticator
                        .shares_login_answers()
                        .then(|| authenticator.services().page(cursor)))
                })
            }),
            kinds::ISSUER_KEYS => self.ask(|service| {
                ISSUER_KEYS.answer(body, async move |name| Ok(service.issuer_keys().answer(&name).await))
            }),
            kinds::PAGE => {
                self.ask(|service| PAGE.answer(body, async move |page| Ok(service.lists().answer_page(page).await)))
            }
            kinds::STORAGE_BEHIND => self.ask(|service| {
                STORAGE_BEHIND.answer(body, async move |()| Ok(service.writer().deletes().is_behind_here()))
            }),
            kinds::INDEXES => self.ask(|service| service.views().answer_indexes(body)),
            kinds::CHUNK => self.ask(|service| Arc::clone(service.views()).answer_chunk(body)),
            kinds::MEMBERS => self.ask_to_complete(|service| {
                MEMBERS.answer(body, async move |pending| Ok(service.members().decide(pending).await))
            }),
            kinds::ADDRESS => self.ask_to_complete(|service| {
                ADDRESS.answer(body, async move |address| {
                    service.members().on_address(from, &address).await
                })
            }),
            _ => return None,
        })
    }

    /// Answers a node that asks to join the cluster.
    pub fn on_join(&self, from: u64, body: Bytes) -> Response {
        self.ask_to_complete(|service| Box::pin(async move { service.members().answer_join(from, body).await }))
    }

    /// Calls the service, if it exists already.
    fn ask(&self, ask: impl FnOnce(Service) -> Response) -> Response {
        match self.service.get() {
            Some(service) => ask(service.clone()),
            None => Box::pin(ready(Err("the node is starting".to_owned()))),
        }
    }

    /// Like [`ask`](Self::ask), in a task of its own: work that has begun is completed even if the requester has
    /// stopped waiting.
    fn ask_to_complete(&self, ask: impl FnOnce(Service) -> Response) -> Response {
        let response = tokio::spawn(self.ask(ask));
        Box::pin(async move { response.await.unwrap_or_else(|error| Err(error.to_string())) })
    }
}
