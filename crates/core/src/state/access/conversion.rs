//! Converts the stored rules in the entry that raises the level to [`HAS_EXPLICIT_RULES`](crate::feature::HAS_EXPLICIT_RULES).

use std::sync::Arc;

use super::Access;
use crate::keyspace::security::SecurityRow;
use crate::security::former_rules::converted;
use crate::security::{Directory, Role, Token};
use crate::state::rows::Rows;

impl Access {
    /// No right changes, so roles and tokens keep their revisions, and no connection notices it.
    pub(in crate::state) fn convert_rules(&mut self, rows: &mut Rows) {
        let former = Arc::clone(&self.directory);
        let roles = former.roles().iter().filter_map(|(name, role)| {
            let rules = Some(converted(&role.rules)).filter(|rules| *rules != role.rules)?;
            let role = Arc::new(Role {
                rules,
                ..Role::clone(role)
            });
            Some(SecurityRow::Role(Arc::clone(name), Some(role)))
        });
        let tokens = former.tokens().iter().filter_map(|(id, token)| {
            let rules = Some(converted(&token.rules)).filter(|rules| *rules != token.rules)?;
            let token = Arc::new(Token {
                rules,
                ..Token::clone(token)
            });
            Some(SecurityRow::Token(Arc::clone(id), Some(token)))
        });
        let mut next = Directory::clone(&former);
        next.set_level(rows.level());
        for row in roles.chain(tokens) {
            rows.replace_row(row.key(), former.row(&row), row.value());
            next.set_row(&row);
        }
        self.directory = Arc::new(next);
    }
}
