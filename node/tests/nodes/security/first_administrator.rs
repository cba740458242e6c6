//! The first administrator of a node that admits no client without credentials.

use super::program::Shell;
use super::{Node, PASSWORD};

#[test]
fn the_refusal_names_the_command_that_works() {
    let node = Node::start_with(|settings| settings.requires_credentials = true);
    let refused = Shell::of(&node).run(&["user", "set", "admin", "--ask-password", "--role", "admin"], PASSWORD);
    assert!(
        refused.stderr.contains("banyanctl user recover admin --data-dir"),
        "{refused:?}"
    );
}
