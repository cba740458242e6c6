//! The routes of shared subscriptions.

use banyan_api::counts::Retried;
use banyan_api::group::{GroupPolicy, Groups, NamedGroups, PolicyChanged, Skipped};
use banyan_api::past::SettingChanged;
use banyan_api::problem::ProblemKind::*;

use super::cluster::{CONTAINS, OF_TENANT, ONLY_TENANT};
use super::parameters::{CONSISTENCY, CURSOR, DRY_RUN, LETTERS_SINCE, limit};
use super::{ADMIN, DELETE, GET, OPERATE, POST, PUT, Route, route};
use crate::http::openapi::Values::Text;
use crate::http::openapi::{Parameter, call, path, query};
use crate::http::sessions::{groups, policies};

const NAME: Parameter = path("name", Text, "The GROUP of `$share/GROUP/FILTER`.");
const SCOPE: Parameter = query(
    "filter",
    Text,
    "The policy is only for the groups whose filter this one covers.",
);

pub(super) fn routes() -> [Route; 6] {
    const POLICY: &str = "/v1/groups/{name}/policy";
    let list = call("list_groups", "List shared subscriptions")
        .with(&[CONTAINS, ONLY_TENANT, limit(200), CURSOR])
        .with(CONSISTENCY)
        .fails(&[InvalidCursor])
        .returns::<Groups>();
    let show = call("get_group", "Read a group and its policy")
        .with(&[NAME, OF_TENANT])
        .with(CONSISTENCY)
        .returns::<NamedGroups>()
        .fails(&[GroupNotFound]);
    let change = |id, summary| {
        call(id, summary)
            .with(&[NAME, OF_TENANT])
            .fails(&[UpgradeIncomplete, OutcomeUnknown])
    };
    let put = change("put_group_policy", "Replace the policy of a group")
        .with(&[SCOPE, DRY_RUN])
        .body::<GroupPolicy>(r#"{"key_levels":2,"max_deliveries":5}"#)
        .returns::<PolicyChanged>()
        .fails(&[InvalidTopic, InvalidFilter]);
    let delete = change("delete_group_policy", "Delete the policy of a group")
        .with(&[SCOPE])
        .returns::<SettingChanged>()
        .fails(&[GroupNotFound, InvalidFilter]);
    let skip = change("skip_group_message", "Make a dead letter of a message")
        .explained("A member that has the message is disconnected.")
        .with(&[query(
            "cursor",
            Text,
            "Required: the cursor of a message that was delivered and is not acknowledged.",
        )])
        .returns::<Skipped>()
        .fails(&[MessageNotFound]);
    let retry = change("retry_group_letters", "Send the dead letters of a group to it again")
        .with(&[LETTERS_SINCE])
        .returns::<Retried>()
        .fails(&[GroupNotFound]);
    [
        route(GET, "/v1/groups", OPERATE, groups::list).is(list),
        route(GET, "/v1/groups/{name}", OPERATE, groups::show).is(show),
        route(PUT, POLICY, ADMIN, policies::put)
            .leaving_query_to_handler()
            .is(put),
        route(DELETE, POLICY, ADMIN, policies::delete)
            .leaving_query_to_handler()
            .is(delete),
        route(POST, "/v1/groups/{name}/skip", OPERATE, policies::skip).is(skip),
        route(POST, "/v1/groups/{name}/retry", OPERATE, policies::retry).is(retry),
    ]
}
