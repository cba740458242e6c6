//! SUBSCRIBE and UNSUBSCRIBE (§3.8–3.11).

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use banyan_core::control::Control;
use banyan_core::limits::SHARED_SUBSCRIPTIONS_PER_SESSION_MAX;
use banyan_core::topic::{SubscriptionFilter, TopicFilterError, VIEW_PREFIX, ViewFilter, is_of_replies, is_query};
use bytes::Bytes;

use super::Connection;
use super::effect::{Effect, SubscribeRequest, SubscribeResult, Token, UnsubscribeResult};
use super::pending::PendingPacket;
use super::properties::{self, SubscribeProperties};
use super::publish::annotation;
use super::refused::{FilterLimit, RefusedFilters};
use crate::packet::{
    Packet, ProtocolVersion, QoS, RetainHandling, SubAck, Subscribe, SubscribeFilter, UnsubAck, Unsubscribe,
    UserProperties,
};
use crate::reason::ReasonCode;

/// Largest number of narrowed filters that a SUBACK names.
const NARROWED_MAX: usize = 16;
/// Most subscriptions to views and queries of one session, so that it cannot take all followers of a node.
const VIEWS_MAX: usize = 100;

/// The options of a subscription that apply until it is removed (§3.8.3.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SubscriptionOptions {
    /// The granted QoS: the requested one, but at most 1 for a view or an ordered group, and 0 for a query.
    pub qos: QoS,
    /// No Local: do not deliver messages published by this client identifier [MQTT-3.8.3-3].
    pub no_local: bool,
    /// Retain As Published.
    pub retain_as_published: bool,
}

impl SubscriptionOptions {
    /// The RETAIN flag of a newly published message, which was published with or without RETAIN [MQTT-3.3.1-12],
    /// [MQTT-3.3.1-13]. Messages retained before the subscription always have it set.
    #[must_use]
    pub fn retain(&self, published_retain: bool) -> bool {
        self.retain_as_published && published_retain
    }
}

/// A subscription of the session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Subscription {
    /// Its options.
    pub options: SubscriptionOptions,
    /// Its Subscription Identifier, 1 to 268,435,455.
    pub subscription_id: Option<u32>,
    /// `banyan-deliver=latest`: after a reconnect, deliver only the latest message of each topic. Has no effect in a session
    /// that ends with its connection.
    pub latest: bool,
}

/// A subscription to register.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewSubscription {
    /// Index of the filter in the SUBSCRIBE, from 0.
    pub index: usize,
    /// The filter, plain or shared, in its own buffer.
    pub filter: SubscriptionFilter,
    /// Options and identifier. They replace those of an existing subscription with the same filter [MQTT-3.8.4-3].
    pub subscription: Subscription,
    /// Retain Handling.
    pub retain_handling: RetainHandling,
    /// Whether the session has no subscription with this filter yet.
    pub is_new: bool,
}

impl NewSubscription {
    /// Whether to send retained messages for it [MQTT-3.3.1-9], [MQTT-3.3.1-10], [MQTT-3.3.1-11]. Never for a shared
    /// subscription (§4.8.2).
    #[must_use]
    pub fn sends_retained(&self) -> bool {
        match (&self.filter, self.retain_handling) {
            (SubscriptionFilter::Shared(_), _) | (_, RetainHandling::DoNotSend) => false,
            (_, RetainHandling::Send) => true,
            (_, RetainHandling::SendIfNew) => self.is_new,
        }
    }

    /// Applies a later entry of the same SUBSCRIBE with the same filter, as if it came in a separate packet
    /// [MQTT-3.8.4-5]. Retained messages are sent once if either entry requests them.
    fn replace(&mut self, later: &Self) {
        let sends_retained = self.sends_retained() || later.sends_retained();
        self.subscription = later.subscription;
        self.retain_handling = match sends_retained {
            true => RetainHandling::Send,
            false => RetainHandling::DoNotSend,
        };
    }
}

impl Connection {
    /// The subscriptions of the session, by filter.
    pub fn subscriptions(&self) -> impl Iterator<Item = (&SubscriptionFilter, &Subscription)> {
        self.subscriptions.held()
    }

    /// Parses the filter into its own buffer, with the group of the client's tenant.
    fn own_filter(&self, bytes: &Bytes) -> Result<SubscriptionFilter, TopicFilterError> {
        let text = std::str::from_utf8(bytes).map_err(|_| TopicFilterError::Utf8)?;
        Ok(SubscriptionFilter::parse(text)?.of_tenant(self.client.tenant.as_deref()))
    }

    pub(super) fn on_subscribe(&mut self, subscribe: Subscribe, out: &mut Vec<Effect>) {
        let filters: Vec<_> = subscribe
            .filters
            .iter()
            .map(|asked| self.own_filter(&asked.filter))
            .collect();
        let is_local_shared = |(asked, filter): (&SubscribeFilter, &Result<SubscriptionFilter, _>)| {
            asked.no_local && matches!(filter, Ok(SubscriptionFilter::Shared(_)))
        };
        if subscribe.filters.iter().zip(&filters).any(is_local_shared) {
            // [MQTT-3.8.3-4]
            return self.disconnect(ReasonCode::ProtocolError, "no local on a shared subscription", out);
        }
        // An earlier UNSUBSCRIBE may free the place that this packet needs.
        if self.subscriptions.is_unsubscribing() || self.subscriptions.must_wait(filters.iter().flatten()) {
            self.held = Some(Packet::Subscribe(Box::new(subscribe)));
            return;
        }
        match properties::of_subscribe(&subscribe.user_properties) {
            Ok(properties) => {
                self.client.keeps_copy |= properties.marker || properties.since.is_some();
                self.subscribe(&subscribe, filters, properties, out);
            }
            Err(error) => {
                let reasons = vec![ReasonCode::ImplementationSpecificError; subscribe.filters.len()];
                self.send_suback(subscribe.packet_id, reasons, Some(error.to_string()), Vec::new(), out);
            }
        }
    }

    /// Handles the filters in order, as if each came in a separate packet [MQTT-3.8.4-5].
    fn subscribe(
        &mut self,
        subscribe: &Subscribe,
        filters: Vec<Result<SubscriptionFilter, TopicFilterError>>,
        properties: SubscribeProperties,
        out: &mut Vec<Effect>,
    ) {
        let mut reasons = Vec::with_capacity(filters.len());
        let mut detail = None;
        let mut subscriptions: Vec<NewSubscription> = Vec::new();
        // Index of each filter in `subscriptions`.
        let mut places = BTreeMap::new();
        let mut repeats = Vec::new();
        let mut view_count = None;
        for (index, (asked, filter)) in subscribe.filters.iter().zip(filters).enumerate() {
            let is_plain = matches!(filter, Ok(SubscriptionFilter::Plain(_)));
            let subscription = Subscription {
                options: SubscriptionOptions {
                    qos: asked.qos,
                    // Never set for a shared subscription [MQTT-3.8.3-4].
                    no_local: asked.no_local || (self.client.is_bridge && is_plain),
                    retain_as_published: asked.retain_as_published || self.client.is_bridge,
                },
                subscription_id: subscribe.subscription_id,
                latest: properties.latest,
            };
            match self.take_filter(index, filter, subscription, asked.retain_handling, &mut view_count) {
                Ok(new) => {
                    reasons.push(granted(new.subscription.options.qos)); // [MQTT-3.8.4-7]
                    match places.entry(new.filter.clone()) {
                        Entry::Vacant(place) => {
                            place.insert(subscriptions.len());
                            subscriptions.push(new);
                        }
                        Entry::Occupied(place) => {
                            if let Some(earlier) = subscriptions.get_mut(*place.get()) {
                                earlier.replace(&new);
                                repeats.push((earlier.index, index));
                            }
                        }
                    }
                }
                Err(refused) => {
                    reasons.push(refused.reason);
                    RefusedFilters::add(&mut self.refused_filters, &asked.filter, refused.limit, &refused.detail);
                    detail.get_or_insert_with(|| format!("filter {}: {}", index + 1, refused.detail));
                }
            }
        }
        if subscriptions.is_empty() {
            return self.send_suback(subscribe.packet_id, reasons, detail, Vec::new(), out);
        }
        let token = self.subscriptions.subscribing(PendingPacket {
            packet_id: subscribe.packet_id,
            reasons,
            detail,
            changes: subscriptions.clone(),
            repeats,
        });
        let SubscribeProperties {
            consistency_local,
            since,
            marker,
            latest: _,
        } = properties;
        let text_of = |control| properties::text_of(control, &subscribe.user_properties);
        out.push(Effect::Subscribe(SubscribeRequest {
            token,
            subscriptions,
            consistency_local,
            since,
            marker,
            condition: text_of(Control::Where),
            query: text_of(Control::Query),
        }));
    }

    /// The limit of the client's roles that a further subscription would exceed.
    fn reached_limit(&self, is_shared: bool) -> Option<String> {
        let [all_max, shared_max] = self.counts_max;
        let (kind, limit) = if self.subscriptions.count() >= all_max as usize {
            ("subscriptions", all_max)
        } else if is_shared && shared_max < u32::MAX && self.subscriptions.shared_count() >= shared_max as usize {
            ("groups", shared_max)
        } else {
            return None;
        };
        Some(format!(
            "the session has reached its limit of {kind}, {limit}; unsubscribe from one"
        ))
    }

    /// `view_count` caches the number of subscriptions to views for one packet.
    fn take_filter(
        &mut self,
        index: usize,
        filter: Result<SubscriptionFilter, TopicFilterError>,
        mut subscription: Subscription,
        retain_handling: RetainHandling,
        view_count: &mut Option<usize>,
    ) -> Result<NewSubscription, Refused> {
        let filter = filter.map_err(|error| Refused::new(ReasonCode::TopicFilterInvalid, error.to_string()))?;
        let limited = |reason, limit, detail| {
            let limit = Some(limit);
            Err(Refused { reason, detail, limit })
        };
        let quota = |limit, detail| limited(ReasonCode::QuotaExceeded, limit, detail);
        let per_packet_max = self.settings.filters_per_packet_max;
        if index >= per_packet_max {
            let detail = format!("more than {per_packet_max} filters in one SUBSCRIBE");
            return quota(FilterLimit::PerPacket, detail);
        }
        if matches!(&filter, SubscriptionFilter::Shared(shared) if shared.filter().as_str().starts_with(VIEW_PREFIX)) {
            let detail = "a subscription to a view cannot be shared; remove $share/GROUP/".to_owned();
            return Err(Refused::new(ReasonCode::SharedSubscriptionsNotSupported, detail));
        }
        if matches!(&filter, SubscriptionFilter::Shared(shared) if is_of_replies(shared.filter())) {
            let detail = "a subscription to replies cannot be shared; remove $share/GROUP/".to_owned();
            return Err(Refused::new(ReasonCode::SharedSubscriptionsNotSupported, detail));
        }
        if subscription.latest && matches!(filter, SubscriptionFilter::Shared(_)) {
            let detail = "banyan-deliver=latest is not supported for shared subscriptions: their members receive each message once";
            return Err(Refused::new(ReasonCode::ImplementationSpecificError, detail.to_owned()));
        }
        if self.settings.refuse_shared && matches!(filter, SubscriptionFilter::Shared(_)) {
            let detail = "shared subscriptions are disabled".to_owned();
            return limited(
                ReasonCode::SharedSubscriptionsNotSupported,
                FilterLimit::NoShared,
                detail,
            );
        }
        if self.settings.refuse_wildcards && !filter.filter().is_exact() {
            let detail = "filters with wildcards are disabled".to_owned();
            return limited(
                ReasonCode::WildcardSubscriptionsNotSupported,
                FilterLimit::NoWildcards,
                detail,
            );
        }
        if self.settings.refuse_root_wildcard && filter.filter().as_str() == "#" {
            let detail = "the filter # is disabled".to_owned();
            return limited(ReasonCode::NotAuthorized, FilterLimit::NoRootWildcard, detail);
        }
        if let Some(rights) = &self.rights
            && let Err(denied) = rights.authorize_subscription(&filter)
        {
            return limited(ReasonCode::NotAuthorized, FilterLimit::Rules, denied.to_string());
        }
        let is_new = self.subscriptions.is_new(&filter);
        let wildcards_max = self.settings.wildcards_max;
        let is_limited = wildcards_max > 0 && is_new && !filter.filter().is_exact();
        if is_limited && self.subscriptions.wildcard_count() >= wildcards_max {
            let detail = format!("more than {wildcards_max} subscriptions with wildcards");
            return quota(FilterLimit::Wildcards, detail);
        }
        let subscriptions_max = self.settings.subscriptions_max;
        if is_new && self.subscriptions.count() >= subscriptions_max {
            let detail = format!("more than {subscriptions_max} subscriptions");
            return quota(FilterLimit::Subscriptions, detail);
        }
        let is_shared = matches!(filter, SubscriptionFilter::Shared(_));
        if is_new && is_shared && self.subscriptions.count() >= SHARED_SUBSCRIPTIONS_PER_SESSION_MAX {
            let detail = format!("a shared subscription beside {SHARED_SUBSCRIPTIONS_PER_SESSION_MAX} others");
            return quota(FilterLimit::Subscriptions, detail);
        }
        if is_new && let Some(detail) = self.reached_limit(is_shared) {
            return quota(FilterLimit::Rules, detail);
        }
        let is_query = !is_shared && is_query(filter.filter());
        if is_query || ViewFilter::of(filter.filter()).is_some() {
            let count = view_count.get_or_insert_with(|| self.subscriptions.view_count());
            if is_new && *count >= VIEWS_MAX {
                let detail = format!(
                    "more than {VIEWS_MAX} subscriptions to views and queries; combine them, or use a second connection"
                );
                return Err(Refused::new(ReasonCode::QuotaExceeded, detail));
            }
            *count += usize::from(is_new);
            let qos_max = if is_query { QoS::AtMostOnce } else { QoS::AtLeastOnce };
            subscription.options.qos = subscription.options.qos.min(qos_max);
        }
        self.subscriptions.expect(&filter);
        Ok(NewSubscription {
            index,
            filter,
            subscription,
            retain_handling,
            is_new,
        })
    }

    /// Removes the filters from a pending `request` for which `authorize` returns a reason code and its explanation. Returns the rest of
    /// the request; if no filter is left, sends SUBACK instead.
    pub fn refuse_filters(
        &mut self,
        mut request: SubscribeRequest,
        mut authorize: impl FnMut(&NewSubscription) -> Result<(), (ReasonCode, String)>,
        out: &mut Vec<Effect>,
    ) -> Option<SubscribeRequest> {
        request.subscriptions.retain(|new| {
            authorize(new)
                .map_err(|(reason, detail)| self.subscriptions.refuse(request.token, new, reason, &detail))
                .is_ok()
        });
        if !request.subscriptions.is_empty() {
            return Some(request);
        }
        if self.is_connected()
            && let Some(packet) = self.subscriptions.subscribed(request.token, false)
        {
            self.send_suback(packet.packet_id, packet.reasons, packet.detail, Vec::new(), out);
            self.take_held(out);
        }
        None
    }

    /// Grants at most QoS 1 to the filters of a pending `request` that `is_limited` selects.
    pub fn limit_qos(&mut self, request: &mut SubscribeRequest, is_limited: impl Fn(&NewSubscription) -> bool) {
        for new in &mut request.subscriptions {
            if new.subscription.options.qos == QoS::ExactlyOnce && is_limited(new) {
                new.subscription.options.qos = QoS::AtLeastOnce;
                self.subscriptions.regrant(request.token, new, ReasonCode::GrantedQoS1);
            }
        }
    }

    /// The response to [`Effect::Subscribe`]: sends SUBACK and handles the packet that waited for it. No effect if the
    /// token is not pending.
    pub fn on_subscribed(&mut self, token: Token, result: SubscribeResult, out: &mut Vec<Effect>) {
        if !self.is_connected() {
            return;
        }
        let hold = matches!(result, SubscribeResult::Subscribed { .. });
        let Some(mut packet) = self.subscriptions.subscribed(token, hold) else {
            return;
        };
        match result {
            SubscribeResult::Subscribed { revision } => {
                let mut notes = vec![annotation(properties::REVISION, &revision)];
                let narrowed = packet.changes.iter().map(|new| &new.filter);
                let narrowed = narrowed.filter(|filter| self.is_narrowed(filter)).take(NARROWED_MAX);
                notes.extend(narrowed.map(|filter| annotation(properties::NARROWED, filter.filter())));
                self.send_suback(packet.packet_id, packet.reasons, packet.detail, notes, out);
            }
            SubscribeResult::Unavailable(detail) => {
                refuse_all(&mut packet.reasons);
                let detail = format!(
                    "{detail}; to read the state of this node, subscribe with the user property banyan-consistency=local"
                );
                self.send_suback(packet.packet_id, packet.reasons, Some(detail), Vec::new(), out);
            }
        }
        self.take_held(out);
    }

    /// Whether the client may read only a part of `filter`.
    fn is_narrowed(&self, filter: &SubscriptionFilter) -> bool {
        self.rights
            .as_ref()
            .filter(|_| !is_query(filter.filter()) && !is_of_replies(filter.filter()))
            .is_some_and(|rights| {
                let records =
                    ViewFilter::of(filter.filter()).map_or_else(|| Some(filter.filter().clone()), |view| view.rows);
                records.is_some_and(|records| rights.readable(&records) != [records])
            })
    }

    /// Handles the packet that waited for another one; it is held again if it must still wait.
    fn take_held(&mut self, out: &mut Vec<Effect>) {
        if let Some(packet) = self.held.take() {
            self.dispatch(packet, out);
        }
    }

    /// SUBACK with a code for each filter [MQTT-3.8.4-1], [MQTT-3.8.4-6], [MQTT-3.9.3-1].
    fn send_suback(
        &mut self,
        packet_id: u16,
        reasons: Vec<ReasonCode>,
        detail: Option<String>,
        notes: UserProperties,
        out: &mut Vec<Effect>,
    ) {
        self.counters.filters_refused += reasons.iter().filter(|reason| reason.is_failure()).count() as u64;
        let may_explain = self.may_explain();
        let user_properties = match self.client.annotate && may_explain {
            true => notes,
            false => Vec::new(),
        };
        let reason_string = detail.filter(|_| may_explain);
        self.send(
            Packet::SubAck(SubAck {
                packet_id,
                reason_string,
                user_properties,
                reasons,
            }),
            out,
        );
    }

    pub(super) fn on_unsubscribe(&mut self, unsubscribe: Unsubscribe, out: &mut Vec<Effect>) {
        let filters: Vec<_> = unsubscribe
            .filters
            .iter()
            .map(|filter| self.own_filter(filter))
            .collect();
        if self.subscriptions.must_wait(filters.iter().flatten()) {
            // UNSUBACK must not be sent while another packet with the same filter is pending.
            self.held = Some(Packet::Unsubscribe(unsubscribe));
            return;
        }
        let per_packet_max = self.settings.filters_per_packet_max;
        let mut changes: Vec<SubscriptionFilter> = Vec::new();
        let mut named = BTreeSet::new();
        let mut detail = None;
        let mut reasons = Vec::with_capacity(filters.len());
        for (index, filter) in filters.into_iter().enumerate() {
            // [MQTT-3.10.4-1], [MQTT-3.10.4-6]
            reasons.push(match filter {
                _ if index >= per_packet_max => {
                    detail.get_or_insert_with(|| format!("more than {per_packet_max} filters in one UNSUBSCRIBE"));
                    ReasonCode::ImplementationSpecificError
                }
                Ok(filter) if self.subscriptions.is_held(&filter) && named.insert(filter.clone()) => {
                    changes.push(filter);
                    ReasonCode::Success
                }
                Ok(_) => ReasonCode::NoSubscriptionExisted,
                Err(_) => ReasonCode::TopicFilterInvalid,
            });
        }
        let packet_id = unsubscribe.packet_id;
        if changes.is_empty() {
            return self.send_unsuback(packet_id, reasons, detail, out);
        }
        let filters = changes.clone();
        let token = self.subscriptions.unsubscribing(PendingPacket {
            packet_id,
            reasons,
            detail,
            changes,
            repeats: Vec::new(),
        });
        out.push(Effect::Unsubscribe { token, filters });
    }

    /// The response to [`Effect::Unsubscribe`]: sends UNSUBACK and handles the packet that waited for it. No effect if
    /// the token is not pending.
    pub fn on_unsubscribed(&mut self, token: Token, result: UnsubscribeResult, out: &mut Vec<Effect>) {
        if !self.is_connected() {
            return;
        }
        let remove = result == UnsubscribeResult::Unsubscribed;
        let Some(mut packet) = self.subscriptions.unsubscribed(token, remove) else {
            return;
        };
        match result {
            UnsubscribeResult::Unsubscribed => {
                self.send_unsuback(packet.packet_id, packet.reasons, packet.detail, out);
            }
            // UNSUBACK of 3.1.1 has no code for a failure.
            UnsubscribeResult::Unavailable(detail) if self.client.version == ProtocolVersion::V3 => {
                self.disconnect(ReasonCode::ServerBusy, &detail, out);
            }
            UnsubscribeResult::Unavailable(detail) => {
                refuse_all(&mut packet.reasons);
                self.send_unsuback(packet.packet_id, packet.reasons, Some(detail), out);
            }
        }
        self.take_held(out);
    }

    /// UNSUBACK with a code for each filter [MQTT-3.10.4-4], [MQTT-3.10.4-5], [MQTT-3.11.3-1].
    fn send_unsuback(
        &mut self,
        packet_id: u16,
        reasons: Vec<ReasonCode>,
        detail: Option<String>,
        out: &mut Vec<Effect>,
    ) {
        let unsuback = UnsubAck {
            packet_id,
            reason_string: detail.filter(|_| self.may_explain()),
            user_properties: UserProperties::new(),
            reasons,
        };
        self.send(Packet::UnsubAck(unsuback), out);
    }
}

/// The reason why a filter is refused.
#[derive(Debug)]
struct Refused {
    reason: ReasonCode,
    detail: String,
    /// The setting that refuses the filter, if any.
    limit: Option<FilterLimit>,
}

impl Refused {
    fn new(reason: ReasonCode, detail: String) -> Self {
        let limit = None;
        Self { reason, detail, limit }
    }
}

/// Replaces the codes of all filters that would have succeeded with a failure.
fn refuse_all(reasons: &mut [ReasonCode]) {
    let succeeded = |reason: &&mut ReasonCode| {
        matches!(
            **reason,
            ReasonCode::Success | ReasonCode::GrantedQoS1 | ReasonCode::GrantedQoS2
        )
    };
    for reason in reasons.iter_mut().filter(succeeded) {
        *reason = ReasonCode::ImplementationSpecificError;
    }
}

fn granted(qos: QoS) -> ReasonCode {
    match qos {
        QoS::AtMostOnce => ReasonCode::Success,
        QoS::AtLeastOnce => ReasonCode::GrantedQoS1,
        QoS::ExactlyOnce => ReasonCode::GrantedQoS2,
    }
}
