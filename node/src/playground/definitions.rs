//! `--apply`: lets `banyanctl` give the cluster the definitions of a file.

use std::path::Path;
use std::process::Stdio;

use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use super::PlaygroundError;
use super::child::status_of;
use super::plan::PlaygroundPlan;
use super::secure::{ADMIN, authorization_header, kept_password, password_file};

/// Returns whether the rules apply afterwards. If the file has replaced the password of the administrator, that is no longer kept.
/// `banyanctl` prints the changes, or the mistakes of the file.
pub(super) async fn apply(program: &Path, plan: &PlaygroundPlan, file: &Path) -> Result<bool, PlaygroundError> {
    let port = plan.nodes.first().ok_or(PlaygroundError::AllEnded)?.http_port;
    let password = kept_password(&plan.dir);
    let mut command = banyanctl(program);
    command.args(["apply", "--yes", &format!("--endpoint=http://127.0.0.1:{port}")]);
    command.args(password.iter().map(|_| format!("--login={ADMIN}")));
    command.arg("--").arg(file).env_remove("BANYAN_TOKEN");
    let spawned = command.stdin(Stdio::piped()).kill_on_drop(true).spawn();
    let mut child = spawned.map_err(|error| {
        PlaygroundError::Usage(format!(
            "--apply needs banyanctl beside this program or in PATH: {error}"
        ))
    })?;
    if let Some((mut input, password)) = child.stdin.take().zip(password.as_ref()) {
        // If it has ended already, its status says why.
        let _ = input.write_all(format!("{password}\n").as_bytes()).await;
    }
    if !child.wait().await?.success() {
        return Err(PlaygroundError::Usage(format!("{} was not applied", file.display())));
    }
    let is_refused = async |login: &str| {
        let request = format!("GET /v1/histories HTTP/1.0\r\nHost: 127.0.0.1\r\n{login}\r\n");
        matches!(status_of(port, &request).await, Ok(401))
    };
    if let Some(password) = password
        && is_refused(&authorization_header(&password)).await
    {
        std::fs::remove_file(password_file(&plan.dir))?;
    }
    Ok(plan.tls.is_some() || is_refused("").await)
}

fn banyanctl(program: &Path) -> Command {
    let beside = program.with_file_name("banyanctl");
    let profile = program
        .parent()
        .and_then(Path::file_name)
        .and_then(|name| name.to_str());
    match (std::env::var_os("CARGO"), profile) {
        // `cargo run` builds only the program that it runs, and sets this variable.
        (Some(cargo), Some(profile @ ("debug" | "release"))) => {
            let mut command = Command::new(cargo);
            command.arg("run").args((profile == "release").then_some("--release"));
            command.args(["--bin", "banyanctl", "--"]);
            command
        }
        _ if beside.exists() => Command::new(beside),
        _ => Command::new("banyanctl"),
    }
}
