//! Validation of listeners: which addresses need authentication, and which certificates are required.

use std::path::PathBuf;

use banyan_core::control::{Control, ControlNames};
use banyan_core::security::is_name;
use banyan_core::topic::OrdinaryRoots;
use banyan_runtime::net::entrance::ProxyCertificates;
use banyan_runtime::net::network::Network;
use banyan_runtime::net::tls::TlsFiles;
use banyan_runtime::net::tls::clients::ClientCertificates;

use super::Validation;
use crate::address::Address;
use crate::error::Problem;
use crate::keys::Key;
use crate::{ClientListener, PageOrigin, Remotes, TlsSettings, keys};

/// The addresses of each kind of client listener, by the setting that lists them.
type ClientListeners = [(&'static Key, Vec<Address>); 4];

impl Validation<'_> {
    /// In the order of [`ClientListener`].
    pub(super) fn client_listeners(&mut self) -> ClientListeners {
        [&keys::MQTT, &keys::MQTTS, &keys::HTTP, &keys::HTTPS].map(|key| {
            let addresses = self.listeners(key);
            self.anonymous_only_on_loopback(key, &addresses);
            (key, addresses)
        })
    }

    /// The advertised address for clients.
    pub(super) fn client_advertise(&mut self, key: &'static Key) -> Option<Address> {
        let advertised = self.address(key)?;
        if advertised.is_unspecified() || advertised.port() == 0 {
            let message = format!(
                "`{}` is `{advertised}`, to which clients cannot connect; write the host and port that they can reach",
                key.name
            );
            self.problem(key, message);
        }
        Some(advertised)
    }

    /// The origin at which browsers reach this node, if it is set.
    pub(super) fn http_advertise(&mut self) -> Option<PageOrigin> {
        let key = &keys::HTTP_ADVERTISE;
        let text = self.values.text(key)?;
        let origin = PageOrigin::parse(text).filter(PageOrigin::is_http_server);
        if origin.is_none() {
            let message = format!(
                "`http_advertise` is `{text}`, which browsers cannot open; write scheme, host and port, without a path: {}",
                key.example
            );
            self.problem(key, message);
        }
        origin
    }

    pub(super) fn distinct_listeners<'a>(&mut self, addresses: impl Iterator<Item = &'a Address>) {
        let mut seen = std::collections::BTreeSet::new();
        for address in addresses {
            if address.port() != 0 && !seen.insert(address) {
                let message = format!("two listeners have the address `{address}`; give each its own port");
                self.problems.push(Problem {
                    place: "settings".to_owned(),
                    message,
                });
            }
        }
    }

    fn anonymous_only_on_loopback(&mut self, key: &'static Key, addresses: &[Address]) {
        if self.values.is_given(&keys::ALLOW_ANONYMOUS) {
            return;
        }
        for address in addresses.iter().filter(|address| !address.is_loopback()) {
            self.problem(
                key,
                format!(
                    "`{address}` can be reached from other machines: write `allow_anonymous = false` to accept only users and \
                     tokens, or `allow_anonymous = true` to accept all clients; or listen on 127.0.0.1"
                ),
            );
        }
    }

    /// The certificate of the listeners, if any of them uses TLS.
    pub(super) fn tls(&mut self, listeners: &ClientListeners) -> Option<TlsSettings> {
        let speaking = listeners.iter().find_map(|(key, addresses)| {
            let speaks_tls = [&keys::MQTTS, &keys::HTTPS].contains(key);
            (speaks_tls && !addresses.is_empty()).then_some(*key)
        });
        let client_certificates = match self.values.text(&keys::TLS_CLIENT_CERTIFICATES) {
            Some("optional") => ClientCertificates::Optional,
            Some("required") => ClientCertificates::Required,
            _ => ClientCertificates::Off,
        };
        let ca = self.path(&keys::TLS_CLIENT_CA);
        match (client_certificates, &ca) {
            (ClientCertificates::Off, Some(_)) => {
                let message = "`tls_client_ca` has no effect while client certificates are off: write \
                               `tls_client_certificates = \"required\"` or `\"optional\"` too, or remove it";
                self.problem(&keys::TLS_CLIENT_CA, message.to_owned());
            }
            (ClientCertificates::Optional | ClientCertificates::Required, None) => {
                let message = format!(
                    "client certificates cannot be verified without a CA; add, for example: {}",
                    keys::TLS_CLIENT_CA.example
                );
                self.problem(&keys::TLS_CLIENT_CERTIFICATES, message);
            }
            _ => {}
        }
        let [certificate, key] = [&keys::TLS_CERTIFICATE, &keys::TLS_KEY].map(|key| {
            let path = self.path(key);
            match (speaking, &path) {
                (Some(listener), None) => {
                    let message = format!("`{}` needs `{}`; for example: {}", listener.name, key.name, key.example);
                    self.problem(listener, message);
                }
                (None, Some(_)) => {
                    let message = format!(
                        "`{}` has no effect without a TLS listener; add one, for example: {}",
                        key.name,
                        keys::MQTTS.example
                    );
                    self.problem(key, message);
                }
                _ => {}
            }
            path
        });
        if speaking.is_none() && client_certificates != ClientCertificates::Off {
            let message = format!(
                "only TLS listeners can request client certificates; add one, for example: {}",
                keys::MQTTS.example
            );
            self.problem(&keys::TLS_CLIENT_CERTIFICATES, message);
        }
        Some(TlsSettings {
            files: TlsFiles {
                certificate: certificate?,
                key: key?,
                ca,
            },
            client_certificates,
        })
    }

    pub(super) fn proxy_protocol(&mut self) -> Vec<ClientListener> {
        let mut kinds = Vec::new();
        for text in self.values.list(&keys::PROXY_PROTOCOL) {
            match ClientListener::ALL.into_iter().find(|kind| kind.name() == text) {
                Some(kind) => kinds.push(kind),
                None => {
                    let names = ClientListener::ALL.map(ClientListener::name).join(", ");
                    let message = format!(
                        "`proxy_protocol` lists `{text}`, which is not a kind of listener; write one of: {names}"
                    );
                    self.problem(&keys::PROXY_PROTOCOL, message);
                }
            }
        }
        kinds
    }

    pub(super) fn trusted_proxies(&mut self) -> Vec<Network> {
        let mut networks = Vec::new();
        for text in self.values.list(&keys::TRUSTED_PROXIES) {
            match text.parse() {
                Ok(network) => networks.push(network),
                Err(error) => self.problem(&keys::TRUSTED_PROXIES, format!("`trusted_proxies`: {error}")),
            }
        }
        networks
    }

    pub(super) fn proxy_certificates(
        &mut self,
        listeners: &[ClientListener],
        proxies: &[Network],
    ) -> Option<ProxyCertificates> {
        let text = self.values.text(&keys::PROXY_CERTIFICATES)?;
        let issuer = text.strip_prefix("issuer:").filter(|name| is_name(name));
        let message = if issuer.is_none() && text != "users" {
            format!("`proxy_certificates` is `{text}`; write `users`, or `issuer:` and the name of an issuer")
        } else if listeners.is_empty() || proxies.is_empty() {
            "`proxy_certificates` needs `proxy_protocol`, and the addresses of the proxies in `trusted_proxies`"
                .to_owned()
        } else {
            let (proxies, issuer) = (proxies.to_vec(), issuer.map(Into::into));
            return Some(ProxyCertificates { proxies, issuer });
        };
        self.problem(&keys::PROXY_CERTIFICATES, message);
        None
    }

    pub(super) fn control_names(&mut self) -> ControlNames {
        let mut names = ControlNames::default();
        for text in self.values.list(&keys::PLAIN_USER_PROPERTIES) {
            match Control::named(&text) {
                Some(control) => names = names.leaving(control),
                None => {
                    let known = Control::LISTABLE.map(Control::name).join(", ");
                    let message = format!(
                        "`plain_user_properties` lists `{text}`, which is not the name of a control property without `banyan-`; \
                         write one of: {known}"
                    );
                    self.problem(&keys::PLAIN_USER_PROPERTIES, message);
                }
            }
        }
        names
    }

    pub(super) fn ordinary_roots(&mut self) -> OrdinaryRoots {
        OrdinaryRoots::parse(&self.values.list(&keys::ORDINARY_ROOTS).to_vec()).unwrap_or_else(|wrong| {
            let message = format!(
                "`ordinary_roots` lists `{wrong}`; write one level that begins with $, such as $aws, and that the cluster does not use itself"
            );
            self.problem(&keys::ORDINARY_ROOTS, message);
            OrdinaryRoots::default()
        })
    }

    pub(super) fn cors_origins(&mut self) -> Vec<PageOrigin> {
        let mut origins = Vec::new();
        for text in self.values.list(&keys::CORS_ORIGINS) {
            let message = match PageOrigin::parse(&text) {
                Some(origin) => {
                    origins.push(origin);
                    continue;
                }
                None if text == "*" => {
                    origins.push(PageOrigin::any());
                    continue;
                }
                None => format!(
                    "`cors_origins` lists `{text}`, which is not an origin; write scheme, host and port as browsers send \
                     them, without a path: {}",
                    keys::CORS_ORIGINS.example
                ),
            };
            self.problem(&keys::CORS_ORIGINS, message);
        }
        origins
    }

    pub(super) fn sync_remotes(&mut self) -> Remotes {
        Remotes::parse(self.values.list(&keys::SYNC_REMOTES)).unwrap_or_else(|entry| {
            let example = keys::SYNC_REMOTES.example;
            let message = format!(
                "`sync_remotes` lists `{entry}`; write host names or networks, without scheme and port: {example}"
            );
            self.problem(&keys::SYNC_REMOTES, message);
            Remotes::default()
        })
    }

    /// The certificates for connections between nodes: all three files, or none.
    pub(super) fn peer_tls(&mut self) -> Option<TlsFiles> {
        let keys = [&keys::PEER_CERTIFICATE, &keys::PEER_KEY, &keys::PEER_CA];
        let given = keys.into_iter().find(|key| self.values.is_given(key))?;
        let [certificate, key, ca] = keys.map(|key| {
            let path = self.path(key);
            if path.is_none() {
                let message = format!("`{}` needs `{}`; for example: {}", given.name, key.name, key.example);
                self.problem(given, message);
            }
            path
        });
        if self.values.switch(&keys::INSECURE_PEERS) {
            let message = format!(
                "`insecure_peers = true` cannot be combined with `{}`; remove one of them",
                given.name
            );
            self.problem(&keys::INSECURE_PEERS, message);
        }
        Some(TlsFiles {
            certificate: certificate?,
            key: key?,
            ca: Some(ca?),
        })
    }

    pub(super) fn peers_prove_themselves(&mut self, peer: &Address) {
        let is_secured = self.values.is_given(&keys::PEER_CERTIFICATE);
        if peer.is_loopback() || is_secured || self.values.switch(&keys::INSECURE_PEERS) {
            return;
        }
        let message = format!(
            "`{peer}` can be reached from other machines: set `peer_certificate`, `peer_key` and `peer_ca`, listen on \
             127.0.0.1, or write `insecure_peers = true` to accept peers without TLS"
        );
        self.problem(&keys::PEER, message);
    }

    fn path(&self, key: &Key) -> Option<PathBuf> {
        self.values.text(key).map(PathBuf::from)
    }
}
