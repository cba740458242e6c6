//! The simulated machine of a device: a quantity that approaches its target and drifts around it.

use std::f64::consts::TAU;

use serde_json::Value;

use super::fleet::Model;
use super::random_between;

/// Fraction of the distance to the target that one step covers.
const APPROACH: f64 = 0.4;
/// Amplitude of the drift, as a fraction of the load.
const DRIFT: f64 = 0.03;

pub(super) struct Machine {
    model: &'static Model,
    target: f64,
    value: f64,
    /// Phase of the drift, radians.
    phase: f64,
    config_error: Option<String>,
    pub(super) is_running: bool,
}

impl Machine {
    pub(super) fn new(model: &'static Model, target: f64) -> Self {
        Self {
            model,
            target,
            value: target,
            phase: random_between(0.0, TAU),
            config_error: None,
            is_running: true,
        }
    }

    /// The configuration in effect, as JSON.
    pub(super) fn config(&self) -> String {
        format!(r#"{{"target_{}":{}}}"#, self.model.quantity, self.target)
    }

    /// Applies a configuration. An invalid one leaves the target unchanged, and is reported in the state.
    pub(super) fn configure(&mut self, payload: &[u8]) {
        let Model {
            quantity,
            at_rest,
            at_full_load,
            ..
        } = *self.model;
        let (low, high) = (at_rest.min(at_full_load), at_rest.max(at_full_load));
        let name = format!("target_{quantity}");
        let config: Value = serde_json::from_slice(payload).unwrap_or_default();
        match config[&name].as_f64() {
            Some(target) if (low..=high).contains(&target) => (self.target, self.config_error) = (target, None),
            _ => self.config_error = Some(format!("config needs {name}, a number from {low} to {high}")),
        }
    }

    /// Advances the simulation by one report.
    pub(super) fn step(&mut self) {
        self.phase += random_between(0.2, 0.7);
        let at_rest = self.model.at_rest;
        let target = if self.is_running { self.target } else { at_rest };
        let drift = (target - at_rest) * DRIFT * self.phase.sin();
        self.value += (target + drift - self.value) * APPROACH;
    }

    /// The measurements as JSON, with a fixed number of decimals so that the text keeps its width.
    pub(super) fn state(&self) -> String {
        let (quantity, value) = (self.model.quantity, self.value);
        let power_kw = self.load() * self.model.full_load_kw;
        let error = self.config_error.as_ref().map(|error| format!(r#","error":"{error}""#));
        format!(
            r#"{{"{quantity}":{value:.1},"power_kw":{power_kw:.2}{}}}"#,
            error.unwrap_or_default()
        )
    }

    /// The result of a self-test as JSON: the vibration in mm/s, which grows with the load.
    pub(super) fn self_test(&self) -> String {
        format!(r#"{{"vibration":{:.1}}}"#, self.load() * random_between(5.5, 7.0))
    }

    /// 0 at rest, 1 at full load.
    fn load(&self) -> f64 {
        ((self.value - self.model.at_rest) / (self.model.at_full_load - self.model.at_rest)).abs()
    }
}
