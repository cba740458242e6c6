//! Selects the node of each client, and reconnects at the next one after a failure.

use std::io::{self, ErrorKind};
use std::sync::Once;
use std::time::Duration;

use banyan_mqtt::packet::Connect;

use super::connection::Connection;
use super::{random_between, setup};
use crate::playground::plan::PlaygroundPlan;
use crate::playground::say;

/// Pause after the rules have refused a client. Only a change by the user ends that.
const REFUSED_PAUSE: Duration = Duration::from_secs(15);

/// The MQTT listeners of the cluster, and the login that all clients use.
pub(super) struct Endpoints {
    ports: Vec<u16>,
    /// The password of [`setup::USER`], if the rules apply.
    password: Option<String>,
    refusal_report: Once,
}

impl Endpoints {
    pub(super) fn new(plan: &PlaygroundPlan, password: Option<String>) -> Self {
        Self {
            ports: plan.nodes.iter().map(|node| node.mqtt_port).collect(),
            password,
            refusal_report: Once::new(),
        }
    }
}

/// One MQTT client, across its connections.
pub(super) struct Client<'a> {
    endpoints: &'a Endpoints,
    connect: Box<Connect>,
    /// Index of the node for the next connection, modulo the number of nodes.
    pub(super) node: usize,
}

impl<'a> Client<'a> {
    pub(super) fn new(endpoints: &'a Endpoints, node: usize, mut connect: Connect) -> Self {
        if let Some(password) = &endpoints.password {
            connect.user_name = Some(setup::USER.into());
            connect.password = Some(password.clone().into());
        }
        Self {
            endpoints,
            connect: Box::new(connect),
            node,
        }
    }

    pub(super) async fn connect(&self) -> io::Result<Connection> {
        let ports = &self.endpoints.ports;
        Connection::open(ports[self.node % ports.len()], self.connect.clone()).await
    }

    /// Selects the next node, and pauses before the next attempt.
    pub(super) async fn fail_over(&mut self, error: &io::Error) {
        self.node += 1;
        let pause = if error.kind() == ErrorKind::PermissionDenied {
            let report = format!("the rules refuse a client of the demo ({error}); it keeps retrying");
            self.endpoints.refusal_report.call_once(|| say(&report));
            REFUSED_PAUSE
        } else {
            Duration::from_secs_f64(random_between(0.3, 1.0))
        };
        tokio::time::sleep(pause).await;
    }
}
