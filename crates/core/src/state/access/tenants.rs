//! Suspends, resumes and removes tenants, and ends the tokens of users that leave one.

use std::sync::Arc;

use bytes::Bytes;

use super::SecurityRefusal;
use super::plan::SecurityPlan;
use crate::command::TenantChange;
use crate::feature::FeatureLevel;
use crate::keyspace::security::SecurityRow;
use crate::limits::{SECURITY_TENANTS_MAX, TENANT_CHUNK_ACCOUNTS_MAX};
use crate::security::{Directory, Tenant};
use crate::state::StateSnapshot;
use crate::state::former::MANAGES_TENANTS;
use crate::store::SearchKey;
use crate::tenant::{Qualified, qualify};

impl Directory {
    /// The rows that `change` of the tenant `name` writes; `None` if that needs a suspended tenant, and it is not.
    pub(super) fn plan_tenant(
        &self,
        name: &Arc<str>,
        change: TenantChange,
        revision: u64,
        now_us: u64,
    ) -> Result<Option<SecurityPlan>, SecurityRefusal> {
        let former = self.tenant(Some(name));
        let with_suspension = |is_suspended| Tenant { is_suspended, ..former };
        let (mut rows, tenant) = match change {
            TenantChange::Suspend => (Vec::from_iter(self.room_for_tenant(name)?), with_suspension(true)),
            _ if !former.is_suspended => return Ok(None),
            TenantChange::Resume => (Vec::new(), with_suspension(false)),
            TenantChange::Remove => {
                let rows = Vec::from_iter(self.account_deletions(name).take(TENANT_CHUNK_ACCOUNTS_MAX));
                if rows.len() == TENANT_CHUNK_ACCOUNTS_MAX {
                    // The suspension has ended their rights already, so no client is concerned.
                    return Ok(Some(SecurityPlan {
                        rows,
                        revokes: false,
                        is_new: true,
                    }));
                }
                let removed = Tenant {
                    is_suspended: false,
                    removed: revision,
                    removed_at_us: now_us,
                };
                (rows, removed)
            }
        };
        let stored = Some(tenant).filter(|tenant| *tenant != Tenant::default());
        rows.push(SecurityRow::Tenant(Arc::clone(name), stored));
        Ok(Some(SecurityPlan {
            rows,
            revokes: change != TenantChange::Resume,
            is_new: false,
        }))
    }

    /// The deletions of the users of `tenant`, each after those of its tokens.
    fn account_deletions<'a>(&'a self, tenant: &'a str) -> impl Iterator<Item = SecurityRow> {
        let users = self.users().iter();
        let users = users.filter(move |(_, user)| user.tenant.as_deref() == Some(tenant));
        users.flat_map(|(name, _)| {
            self.token_deletions(name)
                .chain([SecurityRow::User(Arc::clone(name), None)])
        })
    }

    fn token_deletions<'a>(&'a self, user: &'a str) -> impl Iterator<Item = SecurityRow> {
        let tokens = self.tokens_of(user);
        tokens.map(|(id, _)| SecurityRow::Token(Arc::clone(id), None))
    }

    /// If the rows of tenants are at their limit, the deletion of the oldest removal.
    fn room_for_tenant(&self, name: &str) -> Result<Option<SecurityRow>, SecurityRefusal> {
        if self.tenants().len() < SECURITY_TENANTS_MAX || self.tenants().contains_key(name) {
            return Ok(None);
        }
        let removed = self.tenants().iter().filter(|(_, tenant)| !tenant.is_suspended);
        let oldest = removed.min_by_key(|(_, tenant)| tenant.removed);
        let (oldest, _) = oldest.ok_or(SecurityRefusal::TooManySuspended)?;
        Ok(Some(SecurityRow::Tenant(Arc::clone(oldest), None)))
    }

    /// If `planned` takes a user from its tenant, all its tokens end: the former tenant may have copies of them. A user that gets its
    /// first tenant keeps them, so that an existing fleet can be divided into tenants.
    pub(super) fn end_tokens_of_moved(&self, mut planned: SecurityPlan, level: FeatureLevel) -> SecurityPlan {
        if let Some(SecurityRow::User(name, Some(user))) = planned.rows.first()
            && level >= MANAGES_TENANTS
            && self
                .user(name)
                .is_some_and(|former| former.tenant.is_some() && former.tenant != user.tenant)
        {
            let tokens = Vec::from_iter(self.token_deletions(name));
            // Some of them may be planned already, and no row can be deleted twice.
            planned.rows.retain(|row| !matches!(row, SecurityRow::Token(..)));
            planned.rows.extend(tokens);
        }
        planned
    }
}

impl StateSnapshot {
    /// The qualified client identifiers of the sessions of `tenant`; with `None`, of all tenants.
    #[must_use]
    pub fn clients_of_tenant<'a>(&'a self, tenant: Option<&'a str>) -> Vec<&'a Bytes> {
        let first = qualify(Some(tenant.unwrap_or_default()), "");
        // Without its last mark, the prefix is before every tenant.
        let first = &first.as_bytes()[..first.len() - usize::from(tenant.is_none())];
        let sessions = self.sessions.range(SearchKey::new(first)..);
        let client_ids = sessions.map(|(client_id, _)| client_id.as_bytes());
        let client_ids = client_ids.take_while(|client_id| {
            let own = Qualified::of_bytes(client_id).tenant;
            own.is_some() && tenant.is_none_or(|tenant| own == Some(tenant))
        });
        client_ids.collect()
    }
}
