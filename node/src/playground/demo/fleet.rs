//! The sites and their devices.

/// A type of machine, which controls one quantity.
pub(super) struct Model {
    /// Name of the quantity in JSON.
    pub(super) quantity: &'static str,
    /// The quantity while the machine is stopped.
    pub(super) at_rest: f64,
    /// The quantity at full load.
    pub(super) at_full_load: f64,
    pub(super) full_load_kw: f64,
}

const PUMP: Model = Model {
    quantity: "flow",
    at_rest: 0.0,
    at_full_load: 500.0,
    full_load_kw: 30.0,
};
const BOILER: Model = Model {
    quantity: "temp",
    at_rest: 18.0,
    at_full_load: 120.0,
    full_load_kw: 45.0,
};
const FREEZER: Model = Model {
    quantity: "temp",
    at_rest: 18.0,
    at_full_load: -40.0,
    full_load_kw: 12.0,
};
const COMPRESSOR: Model = Model {
    quantity: "pressure",
    at_rest: 0.0,
    at_full_load: 16.0,
    full_load_kw: 22.0,
};

/// The fixed properties of a device.
pub(super) struct DeviceSpec {
    site: &'static str,
    name: &'static str,
    pub(super) model: &'static Model,
    pub(super) default_target: f64,
}

pub(super) static DEVICES: [DeviceSpec; 12] = [
    DeviceSpec::new("lisbon", "pump-1", &PUMP, 120.0),
    DeviceSpec::new("lisbon", "pump-2", &PUMP, 180.0),
    DeviceSpec::new("lisbon", "boiler-1", &BOILER, 65.0),
    DeviceSpec::new("lisbon", "freezer-1", &FREEZER, -18.0),
    DeviceSpec::new("nairobi", "pump-1", &PUMP, 240.0),
    DeviceSpec::new("nairobi", "compressor-1", &COMPRESSOR, 8.0),
    DeviceSpec::new("nairobi", "freezer-1", &FREEZER, -20.0),
    DeviceSpec::new("nairobi", "freezer-2", &FREEZER, -24.0),
    DeviceSpec::new("osaka", "pump-1", &PUMP, 150.0),
    DeviceSpec::new("osaka", "boiler-1", &BOILER, 80.0),
    DeviceSpec::new("osaka", "compressor-1", &COMPRESSOR, 7.0),
    DeviceSpec::new("osaka", "compressor-2", &COMPRESSOR, 11.0),
];

impl DeviceSpec {
    const fn new(site: &'static str, name: &'static str, model: &'static Model, default_target: f64) -> Self {
        Self {
            site,
            name,
            model,
            default_target,
        }
    }

    pub(super) fn client_id(&self) -> String {
        format!("{}-{}", self.site, self.name)
    }

    pub(super) fn topic(&self, last_level: &str) -> String {
        format!("sites/{}/{}/{last_level}", self.site, self.name)
    }
}
