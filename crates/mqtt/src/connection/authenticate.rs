//! The authentication method `token` (§4.12): one step, with a token as Authentication Data, in CONNECT and in AUTH 0x19, with
//! which a client presents a newer token without a new connection.

use banyan_core::timestamp::format_timestamp_us;
use bytes::Bytes;

use super::connect::Refusal;
use super::publish::annotation;
use super::{Connection, Effect, properties};
use crate::packet::{Auth, Connect, Packet, UserProperties};
use crate::reason::ReasonCode;

/// Its name.
pub const TOKEN_METHOD: &str = "token";

/// Which authentication method the connection uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Authentication {
    /// None: user name and password, or nothing.
    #[default]
    Plain,
    /// [`TOKEN_METHOD`]
    Token,
    /// The same, and the driver checks a newer token.
    Renewing,
}

impl Authentication {
    /// # Errors
    /// The method of `connect` is unknown, or its data is missing.
    pub(super) fn of(connect: &Connect) -> Result<Self, Refusal> {
        match &connect.authentication_method {
            None => Ok(Self::Plain),
            // [MQTT-4.12.0-1]
            Some(method) if *method != TOKEN_METHOD.as_bytes() => Err(Refusal::new(
                ReasonCode::BadAuthenticationMethod,
                "the only authentication method is `token`; or send a user name and a password without a method",
            )),
            Some(_) if connect.authentication_data.as_ref().is_none_or(Bytes::is_empty) => Err(Refusal::new(
                ReasonCode::BadUserNameOrPassword,
                "the authentication method `token` needs a token as authentication data",
            )),
            Some(_) => Ok(Self::Token),
        }
    }

    /// The Authentication Method of the server's packets [MQTT-4.12.0-5].
    pub(super) fn method(self) -> Option<Bytes> {
        (self != Self::Plain).then(|| Bytes::from_static(TOKEN_METHOD.as_bytes()))
    }
}

impl Connection {
    pub(super) fn on_auth(&mut self, auth: &Auth, out: &mut Vec<Effect>) {
        let error = match self.client.authentication {
            Authentication::Plain => "AUTH without an authentication method in CONNECT", // §3.15
            Authentication::Renewing => "AUTH before the last one was answered",
            Authentication::Token if auth.reason != ReasonCode::ReAuthenticate => "AUTH continues nothing",
            Authentication::Token if auth.authentication_method != self.client.authentication.method() => {
                "AUTH with another authentication method than CONNECT" // [MQTT-4.12.1-1]
            }
            Authentication::Token => {
                self.client.authentication = Authentication::Renewing;
                let data = auth.authentication_data.as_deref().unwrap_or_default();
                return out.push(Effect::Renew(Bytes::copy_from_slice(data)));
            }
        };
        self.disconnect(ReasonCode::ProtocolError, error, out);
    }

    /// Lets the client renew its token in time, also one whose end it cannot read.
    pub(super) fn expiry_annotation(&self, expires_at_us: Option<u64>) -> UserProperties {
        let shown =
            expires_at_us.filter(|_| self.client.annotate && self.client.authentication != Authentication::Plain);
        shown
            .map(|end_us| annotation(properties::EXPIRES, &format_timestamp_us(end_us)))
            .into_iter()
            .collect()
    }

    /// The response to [`Effect::Renew`], with the end of the new token. An error ends the connection [MQTT-4.12.1-2].
    pub fn on_renewed(&mut self, result: Result<Option<u64>, &str>, out: &mut Vec<Effect>) {
        if self.client.authentication != Authentication::Renewing || !self.is_connected() {
            return;
        }
        self.client.authentication = Authentication::Token;
        match result {
            Ok(expires_at_us) => {
                let auth = Auth {
                    user_properties: self.expiry_annotation(expires_at_us),
                    authentication_method: self.client.authentication.method(),
                    ..Auth::default()
                };
                self.send(Packet::Auth(auth), out);
            }
            Err(detail) => self.disconnect(ReasonCode::NotAuthorized, detail, out),
        }
    }
}
