//! `GET /v1/cluster`, `/v1/cluster/members` and `/v1/cluster/history`: the members and their progress.

use axum::Json;
use axum::http::HeaderMap;
use banyan_api::cluster::{Alarm, ClusterStatus, Member, Members, OpenToken};
use banyan_core::command::MemberGoal;
use banyan_service::cluster::status::ClusterAlarm;
use banyan_service::{MemberRole, MemberStatus};

use crate::http::access::Caller;
use crate::http::respond::problem::Answer;
use crate::http::respond::{gzip, render};

/// The cluster as this node sees it. Works without a quorum too.
pub(crate) async fn get_status(http: Caller) -> Json<ClusterStatus> {
    Json(render(http.service.status().of_cluster().await))
}

/// Only the members.
pub(crate) async fn get_members(http: Caller) -> Json<Members> {
    let status = http.service.status().of_cluster().await;
    let tokens = status.tokens.iter().map(|(expires_at, voter)| OpenToken {
        expires_at: *expires_at,
        voter: *voter,
    });
    let tokens = tokens.collect();
    let voters = status.members.iter().filter(|member| member.role.is_voter()).count();
    let ClusterStatus {
        quorum, members: items, ..
    } = render(status);
    Json(Members {
        tokens,
        voters,
        quorum,
        items,
    })
}

/// The recent load of all members. Works without a quorum too.
pub(crate) async fn get_history(http: Caller, headers: HeaderMap) -> Answer {
    let history = http.service.load_statistics().samples();
    let count = history.members.iter().map(|member| member.samples.len()).sum();
    let response = render::respond(count, move || history).await?;
    Ok(gzip::if_accepted(&headers, response))
}

fn render(status: banyan_service::ClusterStatus) -> ClusterStatus {
    let voters = status.members.iter().filter(|member| member.role.is_voter()).count();
    let (notices, alarms): (Vec<_>, _) = status
        .alarms
        .into_iter()
        .partition(|raised| raised.alarm.kind.is_notice());
    let alarms = Vec::from_iter(alarms.into_iter().map(alarm));
    let listed_twice = alarms.iter().filter(|alarm| alarm.is_also_notice()).cloned();
    let notices = listed_twice.chain(notices.into_iter().map(alarm)).collect();
    ClusterStatus {
        cluster_id: format!("{:016x}", status.cluster_id),
        node_id: status.node_id,
        term: status.term,
        leader: status.leader,
        quorum: voters / 2 + 1,
        last_backup_at: status
            .members
            .iter()
            .filter_map(|member| member.node.as_ref()?.last_backup_us)
            .max(),
        members: status.members.into_iter().map(member).collect(),
        alarms,
        notices,
    }
}

fn alarm(ClusterAlarm { alarm, raised_by }: ClusterAlarm) -> Alarm {
    Alarm {
        kind: alarm.kind.name().to_owned(),
        node_id: alarm.node_id,
        since: alarm.since_us,
        detail: alarm.detail,
        meaning: alarm.kind.meaning().to_owned(),
        action: alarm.kind.action().to_owned(),
        raised_by: raised_by.into_iter().collect(),
    }
}

fn member(member: MemberStatus) -> Member {
    let role = match member.role {
        MemberRole::Leader => "leader",
        MemberRole::Voter => "voter",
        MemberRole::Learner => "learner",
        MemberRole::Entering => "entering",
    };
    let vitals = member.vitals.as_ref();
    let disk = vitals.and_then(|vitals| vitals.disk);
    let goal = member.goal.map(|goal| match goal {
        MemberGoal::Learner => "learner",
        MemberGoal::Voter => "voter",
        MemberGoal::Leaves | MemberGoal::Gone => "leaves",
    });
    let base = Member {
        id: member.node_id,
        role: role.to_owned(),
        goal: goal.map(str::to_owned),
        replaces: member.replaces,
        reachable: member.node.is_some(),
        peer_address: member.peer_address,
        disk_free_bytes: disk.map(|disk| disk.free_bytes),
        disk_floor_bytes: disk.map(|disk| disk.floor_bytes),
        log_sync_median_us: vitals.and_then(|vitals| vitals.sync).map(|sync| sync.median_us),
        round_trip_us: member
            .round_trip
            .and_then(|round_trip| u64::try_from(round_trip.as_micros()).ok()),
        ..Member::default()
    };
    let Some(node) = member.node else { return base };
    Member {
        version: Some(node.version),
        feature_level: Some(node.feature_level),
        feature_level_max: Some(node.feature_level_max),
        mqtt_address: [node.mqtt_address, node.mqtts_address]
            .into_iter()
            .find(|address| !address.is_empty()),
        http_address: Some(node.http_address),
        http_origin: node.http_origin,
        term: Some(node.term),
        last_log_index: Some(node.last_log_index),
        committed_index: Some(node.committed_index),
        applied_index: Some(node.applied_index),
        purged_index: Some(node.purged_index),
        snapshot_index: Some(node.snapshot_index),
        revision: Some(node.revision),
        digest: Some(node.digest),
        topic_count: Some(node.topic_count),
        client_count: Some(node.client_count),
        session_count: Some(node.session_count),
        message_count: Some(node.message_count),
        message_bytes: Some(node.message_bytes),
        delivered_count: Some(node.delivered_count),
        dropped_count: Some(node.dropped_count),
        fallen_behind_count: Some(node.fallen_behind_count),
        gap_count: Some(node.gap_count),
        log_appends: Some(node.log_appends),
        log_fsyncs: Some(node.log_fsyncs),
        write_count: Some(node.write_count),
        write_p99_us: node.write_p99_us,
        log_fsync_p99_us: node.log_fsync_p99_us,
        memory_bytes: node.memory_bytes,
        memory: node.memory.clone(),
        uptime_s: Some(node.uptime_s),
        not_ready: node.not_ready,
        ..base
    }
}
