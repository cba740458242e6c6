//! SUBSCRIBE and UNSUBSCRIBE: first updates the subscriptions stored in the cluster, then the index of this node.

use std::collections::BTreeSet;

use banyan_budget::ConditionError;
use banyan_core::command::{Operation, SessionSubscription, StoredOptions, Subscribe, Unsubscribe};
use banyan_core::store::StoreError;
use banyan_core::topic::{SubscriptionFilter, ViewFilter};
use banyan_document::Condition;
use banyan_mqtt::connection::NewSubscription;
use banyan_mqtt::connection::effect::{SubscribeRequest, SubscribeResult, Token, UnsubscribeResult};
use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::trace::OperationReport;
use banyan_service::clients::{Driver, replay_from};
use banyan_service::cluster::freshness::is_of_cluster;
use banyan_service::health::memory::subscription_bytes;
use banyan_service::{Consistency, ReadError};
use banyan_views::ViewError;
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::queries;
use super::session_requests::SessionRequest;
use super::task::Task;

/// A SUBSCRIBE that waits for its condition to be compiled, and until this node has caught up with the cluster.
pub(super) type Subscribing = BoxFuture<'static, Box<Prepared>>;

/// The result of [`Subscribing`].
pub(super) struct Prepared {
    request: SubscribeRequest,
    condition: Parsed,
    /// When it was received, if this node has caught up.
    fresh: Result<Instant, ReadError>,
}

/// The `where` of a SUBSCRIBE, if it has one.
type Parsed = Result<Option<Condition>, ConditionError>;

impl Task {
    /// Stores subscriptions of persistent sessions, and shared subscriptions, in the cluster. This node is then up to
    /// date as well, because it has applied that command. For other subscriptions it requests the current position of
    /// the cluster and waits until it has applied everything up to there.
    pub(super) fn request_subscribe(&mut self, request: SubscribeRequest) {
        let Some(mut request) = self.check_filters(request) else {
            return;
        };
        // The changes since 0 would name the topics of a removed tenant. Any other revision before its removal causes a reset.
        if request.since == Some(0) && self.access.tenant_removed_at().is_some() {
            request.since = Some(1);
        }
        let filters = request.subscriptions.iter().map(|new| new.filter.filter());
        let since = request
            .since
            .filter(|since| !self.access.has_other_rights_than_at(*since, filters));
        let stored: Vec<_> = request
            .subscriptions
            .iter()
            .filter(|new| self.is_stored(&new.filter))
            .map(|new| stored_form(new, since))
            .collect();
        if !stored.is_empty() {
            let subscribe = Subscribe { subscriptions: stored };
            return self.request(
                Operation::Subscribe(subscribe),
                SessionRequest::Subscribe(request, Instant::now()),
            );
        }
        if !request.consistency_local
            && request
                .subscriptions
                .iter()
                .any(|new| is_of_cluster(new.filter.filter()))
            && let Some(outbox) = self.driver.outbox()
        {
            outbox.expect_current_state();
        }
        let (service, access) = (self.service.clone(), std::sync::Arc::clone(&self.access));
        let consistency = match request.consistency_local {
            true => Consistency::Local,
            false => Consistency::Linearizable,
        };
        self.subscribing.get_or_insert_default().push(Box::pin(async move {
            let received = Instant::now();
            let condition = match &request.condition {
                Some(text) => service.budgets().conditions.parse(text, &access).await.map(Some),
                None => Ok(None),
            };
            let fresh = service.reader().read(consistency).await.map(|_| received);
            Box::new(Prepared {
                request,
                condition,
                fresh,
            })
        }));
    }

    /// Refuses the filters that the connection cannot authorize by itself. Returns the rest of `request`, if any.
    fn check_filters(&mut self, mut request: SubscribeRequest) -> Option<SubscribeRequest> {
        let is_ordered = |new: &NewSubscription| match &new.filter {
            SubscriptionFilter::Shared(shared) => {
                let snapshot = self.service.reader().local();
                snapshot
                    .policy_of_group(shared)
                    .is_some_and(|(_, policy)| policy.key_levels.is_some())
            }
            SubscriptionFilter::Plain(_) => false,
        };
        self.connection.limit_qos(&mut request, is_ordered);
        let (views, has_condition) = (self.service.views(), request.condition.is_some());
        let unsupported = |advice| {
            Err((
                ReasonCode::ImplementationSpecificError,
                format!("where-unsupported: {advice}"),
            ))
        };
        let has_query = request.query.is_some();
        let of_query = |advice| {
            Err((
                ReasonCode::ImplementationSpecificError,
                format!("query-unsupported: {advice}"),
            ))
        };
        let memory = &self.service.budgets().memory;
        let authorize = |new: &NewSubscription| {
            match ViewFilter::of(new.filter.filter()) {
            _ if new.is_new && !memory.admits(subscription_bytes(new.filter.filter())) => {
                Err((ReasonCode::QuotaExceeded, "this node is short of memory; use another node".to_owned()))
            }
            _ if has_query && queries::topic_of(&new.filter).is_none() => of_query("subscribe to a topic $query/NAME, without wildcards"),
            _ if has_query && has_condition => of_query("write the condition into banyan-query"),
            _ if has_query && self.driver.get().is_some_and(|driver| driver.is_stored(&new.filter)) => {
                of_query("a query ends with its connection; use a clean session without expiry")
            }
            Some(_) if has_condition => unsupported("write the condition into the definition of the view"),
            Some(_) if new.is_new && !views.accepts_follower(&self.access) => {
                Err((ReasonCode::QuotaExceeded, ViewError::TooManyFollowers.to_string()))
            }
            Some(ViewFilter { name, rows: None }) => views
                .require_groups(&self.access, &name)
                .map_err(|refused| (ReasonCode::NotAuthorized, refused.to_string())),
            None if has_condition && self.driver.get().is_some_and(|driver| driver.is_stored(&new.filter)) => {
                unsupported("use a clean session without expiry and a filter without $share, or subscribe to a view")
            }
            None if new.subscription.options.qos == QoS::AtMostOnce && is_ordered(new) => Err((
                ReasonCode::ImplementationSpecificError,
                "qos-unsupported: this group keeps the order of keys, which needs acknowledgements; subscribe with QoS 1".to_owned(),
            )),
            _ => Ok(()),
        }
        };
        self.connection.refuse_filters(request, authorize, &mut self.effects)
    }

    /// Passes the `where` of `request` to the driver. Returns the request without the filters that are refused, if any are left.
    fn set_conditions(&mut self, request: SubscribeRequest, parsed: &Parsed) -> Option<SubscribeRequest> {
        let driver = self.driver.get_mut()?;
        let authorize = |new: &NewSubscription| match parsed {
            Ok(condition) => driver.set_condition(new, condition.as_ref()),
            Err(error @ ConditionError::Invalid(_)) => Err((
                ReasonCode::ImplementationSpecificError,
                format!("where-invalid: {error}"),
            )),
            Err(error @ ConditionError::Busy) => Err((ReasonCode::QuotaExceeded, format!("{error}; subscribe again"))),
        };
        self.connection.refuse_filters(request, authorize, &mut self.effects)
    }

    /// Subscribes as if the client had sent a SUBSCRIBE: by now it may read more, and gets the retained messages.
    pub(super) fn subscribe_anew(&mut self, mut subscriptions: Vec<NewSubscription>) {
        // A SUBSCRIBE that is on its way replays by the new rights, with its own options.
        let pending = self
            .session_requests
            .subscribes()
            .flat_map(|request| &request.subscriptions);
        let pending: BTreeSet<_> = pending.map(|new| &new.filter).collect();
        subscriptions.retain(|new| !pending.contains(&new.filter));
        if subscriptions.is_empty() {
            return;
        }
        let stored = subscriptions.iter().filter(|new| self.is_stored(&new.filter));
        let stored: Vec<_> = stored.map(|new| stored_form(new, None)).collect();
        let request = SubscribeRequest {
            token: 0,
            subscriptions,
            consistency_local: true,
            since: None,
            marker: false,
            condition: None,
            query: None,
        };
        match stored.is_empty() {
            true => self.subscribed_anew(request),
            false => self.request(
                Operation::Subscribe(Subscribe { subscriptions: stored }),
                SessionRequest::SubscribeAnew(request),
            ),
        }
    }

    pub(super) fn subscribed_anew(&mut self, request: SubscribeRequest) {
        let annotates = self.connection.annotates();
        if let Some(driver) = self.driver.get_mut() {
            driver.subscribe_anew(request, annotates);
        }
    }

    /// Whether the cluster stores this session's subscription to `filter`.
    fn is_stored(&self, filter: &SubscriptionFilter) -> bool {
        self.driver.get().is_some_and(|driver| driver.is_stored(filter))
    }

    /// Continues a SUBSCRIBE after this node has caught up with the cluster, or has failed to.
    pub(super) fn subscribe_prepared(
        &mut self,
        Prepared {
            request,
            condition,
            fresh,
        }: Prepared,
    ) {
        match fresh {
            Ok(received) => self.complete_subscribe(request, &condition, received),
            Err(error) => {
                let result = SubscribeResult::Unavailable(error.to_string());
                self.connection.on_subscribed(request.token, result, &mut self.effects);
            }
        }
    }

    /// Continues a SUBSCRIBE that the cluster has stored. Such a one has no condition.
    pub(super) fn subscribed(&mut self, request: SubscribeRequest, received: Instant) {
        self.complete_subscribe(request, &Ok(None), received);
    }

    /// Completes a SUBSCRIBE. The current revision is R: this node has applied everything that was acknowledged before
    /// the SUBSCRIBE arrived.
    fn complete_subscribe(&mut self, request: SubscribeRequest, condition: &Parsed, received: Instant) {
        let Some(request) = self.set_conditions(request, condition) else {
            return;
        };
        self.start_queries(&request);
        let Some(driver) = self.driver.get_mut() else { return };
        let token = request.token;
        let subject = request.subscriptions.first().map(|first| first.filter.clone());
        let revision = driver.subscribe(request, self.connection.annotates());
        let result = SubscribeResult::Subscribed { revision };
        self.connection.on_subscribed(token, result, &mut self.effects);
        self.subscribe_took(received, subject);
        self.carry_out();
    }

    /// Counts and traces an answered SUBSCRIBE; `first` is the first of its filters.
    fn subscribe_took(&self, received: Instant, first: Option<SubscriptionFilter>) {
        let ended = Instant::now();
        let took = ended.saturating_duration_since(received);
        self.service.clients().traffic().subscribe_times().record(took);
        if let Some(reasons) = self.service.telemetry().reasons_to_report(took, None) {
            let report = OperationReport {
                kind: "mqtt subscribe",
                subject: &first.map(|filter| filter.filter().to_string()).unwrap_or_default(),
                outcome: "subscribed",
                begun: received,
                ended,
                parts: &[],
            };
            self.service.telemetry().report(&report, reasons, None);
        }
    }

    pub(super) fn request_unsubscribe(&mut self, token: Token, filters: Vec<SubscriptionFilter>) {
        filters.iter().for_each(|filter| self.stop_query(filter));
        if let Some(driver) = self.driver.get_mut() {
            driver.unsubscribe(&filters);
        }
        let stored: Vec<_> = filters.into_iter().filter(|filter| self.is_stored(filter)).collect();
        if stored.is_empty() {
            let result = UnsubscribeResult::Unsubscribed;
            return self.connection.on_unsubscribed(token, result, &mut self.effects);
        }
        self.unsubscribe_stored(stored, SessionRequest::Unsubscribe(token));
    }

    /// Removes subscriptions from the replicated session. The driver has stopped sending their messages.
    pub(super) fn unsubscribe_stored(&mut self, filters: Vec<SubscriptionFilter>, request: SessionRequest) {
        let has_shared = filters
            .iter()
            .any(|filter| matches!(filter, SubscriptionFilter::Shared(_)));
        let driver = self.driver.get().filter(|_| has_shared);
        let mut sending = driver.map(Driver::sending).unwrap_or_default();
        sending.truncate(u16::MAX.into());
        self.request(Unsubscribe { filters, sending }.into(), request);
    }

    /// Completes an UNSUBSCRIBE after the cluster has removed the subscriptions.
    ///
    /// # Errors
    /// The state could not be read.
    pub(super) fn unsubscribed(&mut self, token: Token) -> Result<(), StoreError> {
        if let Some(driver) = self.driver.get() {
            driver.read_assigned()?;
        }
        let result = UnsubscribeResult::Unsubscribed;
        self.connection.on_unsubscribed(token, result, &mut self.effects);
        Ok(())
    }
}

/// A subscription in the form that the cluster stores. Shared subscriptions have no replay (§4.8.2).
fn stored_form(new: &NewSubscription, since: Option<u64>) -> SessionSubscription {
    let options = &new.subscription.options;
    let is_plain = matches!(new.filter, SubscriptionFilter::Plain(_));
    let replay = (is_plain && new.sends_retained()).then(|| replay_from(since));
    SessionSubscription {
        filter: new.filter.clone(),
        options: StoredOptions {
            qos: options.qos as u8,
            no_local: options.no_local,
            retain_as_published: options.retain_as_published,
        },
        latest: new.subscription.latest,
        subscription_id: new.subscription.subscription_id,
        replay,
    }
}
